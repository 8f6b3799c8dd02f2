package cache

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Each use of a lease reads the clock, and CLOCK_BOOTTIME costs a system call, because Go's runtime
// reads only the wall clock and the monotonic clock without one. The monotonic clock lacks the time
// for which the machine has slept. That time is added to the wall clock, too. So it is enough to
// read CLOCK_BOOTTIME when the wall clock has jumped: after a sleep, or because it was set.

const (
	clockJumpMin = time.Millisecond       // shorter jumps count when they add up to this
	clockErrMax  = 100 * time.Microsecond // how exact bootClock is
)

// bootClock reads CLOCK_BOOTTIME, mostly without a system call.
type bootClock struct {
	began time.Time
	known atomic.Pointer[clockOffsets]
}

// clockOffsets are the differences of two clocks to the monotonic time since bootClock.began.
type clockOffsets struct{ wall, boot time.Duration }

var bootTime = bootClock{began: time.Now()}

func (c *bootClock) now() time.Duration {
	t := time.Now()
	mono := t.Sub(c.began)
	wall := time.Duration(t.UnixNano()) - mono
	if o := c.known.Load(); o != nil && (wall-o.wall).Abs() < clockJumpMin {
		return mono + o.boot
	}
	boot := readBoottime()
	if time.Since(c.began)-mono < clockErrMax { // otherwise this thread was interrupted
		c.known.Store(&clockOffsets{wall, boot - mono})
	}
	return boot
}

// Boottime reads Config.Boottime.
func (c *Cache) Boottime() time.Duration { return c.cfg.Boottime() }

// readBoottime reads CLOCK_BOOTTIME, which every supported system has.
func readBoottime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}
