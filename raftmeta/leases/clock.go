package leases

import (
	"sync"
	"time"
)

// Clock is the leader's clock for everything that mounts must acknowledge in time. It stands still while
// the leader does not run: after SIGSTOP, in a suspended virtual machine, or during a long stall.
// In that time the leader hears nobody, so it must not count it as silence of the mounts.
//
// The leader calls Tick regularly, and between two ticks the clock advances by at most a fixed
// time. So it is never fast: nothing expires earlier than by a real clock.
type Clock struct {
	longest time.Duration // the most that the clock advances between two ticks

	mu     sync.Mutex
	ticked time.Time     // the last tick
	at     time.Duration // what the clock showed then
}

// NewClock starts a clock at 0. longest is a small multiple of the time between two ticks.
func NewClock(longest time.Duration) *Clock { return &Clock{longest: longest, ticked: time.Now()} }

// Tick says that the leader runs.
func (c *Clock) Tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.ticked = c.now(), time.Now()
}

// Now returns the time for which the leader has run.
func (c *Clock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now()
}

func (c *Clock) now() time.Duration { return c.at + min(time.Since(c.ticked), c.longest) }
