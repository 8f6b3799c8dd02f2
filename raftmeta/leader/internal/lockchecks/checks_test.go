package lockchecks

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCheck_EndsOnlyWithItsOwnReplyOrSession(t *testing.T) {
	for name, c := range map[string]struct {
		event func(c *Checks, number uint64)
		done  bool
	}{
		"its reply":                 {func(c *Checks, n uint64) { c.Replied(1, 7, n) }, true},
		"reply to a later check":    {func(c *Checks, n uint64) { c.Replied(1, 7, n+1) }, true},
		"reply to an earlier check": {func(c *Checks, n uint64) { c.Replied(1, 7, n-1) }, false},
		"its session ends":          {func(c *Checks, _ uint64) { c.Drop(1) }, true},
		"another session ends":      {func(c *Checks, _ uint64) { c.Drop(2) }, false},
		"reply of another session":  {func(c *Checks, n uint64) { c.Replied(2, 7, n) }, false},
		"reply about another inode": {func(c *Checks, n uint64) { c.Replied(1, 8, n) }, false},
		"reply to an earlier leader": {func(c *Checks, _ uint64) {
			c.Replied(1, 7, new(Checks).Begin(4, 1, 7).Number)
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var checks Checks
			check := checks.Begin(5, 1, 7)
			c.event(&checks, check.Number)
			if done := check.Wait(t.Context(), time.Now().Add(time.Second)); done != c.done || len(checks.waiting) > 0 {
				t.Errorf("%s: done is %v, and %d checks are left", name, done, len(checks.waiting))
			}
		})
	}
}
