package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"dfs/test/dice"
)

// The tests of this package run in fake time, so they never wait, and a busy machine cannot make a
// time-out pass. The exceptions need timers that fire while other goroutines work. They run in
// parallel.

var started = time.Now()

// uptime is a clock for Config.Boottime that follows fake time, too. Fake time begins in the year
// 2000, so the offset keeps the result positive.
func uptime() time.Duration { return time.Duration(started.UnixNano()) + time.Since(started) }

// runInFakeTime is t.Run in fake time.
func runInFakeTime(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// checkInFakeTime is rapid.Check in fake time.
func checkInFakeTime(t *testing.T, property func(testing.TB, *rapid.T)) {
	dice.Check(t, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) { property(rapidCase{t, rt}, rt) })
	})
}

// rapidCase lets helpers clean up after each case of a property, and fail that case.
type rapidCase struct {
	testing.TB
	rt *rapid.T
}

func (c rapidCase) Cleanup(fn func())                 { c.rt.Cleanup(fn) }
func (c rapidCase) Error(args ...any)                 { c.rt.Error(args...) }
func (c rapidCase) Errorf(format string, args ...any) { c.rt.Errorf(format, args...) }
func (c rapidCase) Fatal(args ...any)                 { c.rt.Fatal(args...) }
func (c rapidCase) Fatalf(format string, args ...any) { c.rt.Fatalf(format, args...) }
