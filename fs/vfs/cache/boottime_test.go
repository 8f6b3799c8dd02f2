package cache

import (
	"testing"
	"time"
)

// exact reports whether the clock shows a time between two readings of CLOCK_BOOTTIME.
func (c *bootClock) exact() bool {
	before := readBoottime()
	now := c.now()
	return before-clockErrMax <= now && now <= readBoottime()+clockErrMax
}

func TestBootClock_FollowsTheSystemClock(t *testing.T) {
	c := bootClock{began: time.Now()}
	for range 1000 {
		if !c.exact() {
			t.Fatal("it shows another time")
		}
	}
	known := c.known.Load()
	if known == nil {
		t.Fatal("it reads the system clock each time")
	}
	// As if the machine had slept for an hour since the last reading: both clocks have jumped.
	c.known.Store(&clockOffsets{known.wall - time.Hour, known.boot - time.Hour})
	if !c.exact() {
		t.Error("it lacks the time for which the machine has slept")
	}
}
