// Package lockchecks lets calls wait for a mount to release the locks of closed files.
//
// close(2) returns before the mount has released the locks of the open file description. So before
// the leader refuses a request because of a lock, it asks the holder's mount to release the locks
// of closed files. That is a lock check.
package lockchecks

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// Checks are the unanswered lock checks of one term. The zero value has none. Any goroutine
// may call the methods.
type Checks struct {
	mu      sync.Mutex
	last    uint64 // the highest Number so far
	waiting []*Check
}

// Check is a lock check that one call waits for.
type Check struct {
	Holder fs.SessionID
	Number uint64

	of   *Checks
	ino  fs.Ino
	done chan struct{}
}

// Begin adds a check. The caller sends it to the mount, and must call Wait.
func (c *Checks) Begin(term uint64, holder fs.SessionID, ino fs.Ino) *Check {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The term is a part of the number, so that a reply for an earlier leader counts for nothing.
	c.last = max(c.last, term<<40) + 1
	check := &Check{Holder: holder, Number: c.last, of: c, ino: ino, done: make(chan struct{})}
	c.waiting = append(c.waiting, check)
	return check
}

// Wait reports whether the mount has replied, or its session has ended, before the deadline.
func (check *Check) Wait(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	select {
	case <-check.done:
		return true
	case <-ctx.Done():
		check.of.end(func(other *Check) bool { return other == check })
		return false
	}
}

// Replied ends a session's checks of an inode up to a number.
func (c *Checks) Replied(holder fs.SessionID, ino fs.Ino, number uint64) {
	c.end(func(check *Check) bool { return check.Holder == holder && check.ino == ino && check.Number <= number })
}

// Drop ends all checks of a session.
func (c *Checks) Drop(holder fs.SessionID) {
	c.end(func(check *Check) bool { return check.Holder == holder })
}

func (c *Checks) end(test func(*Check) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = slices.DeleteFunc(c.waiting, func(check *Check) bool {
		ends := test(check)
		if ends {
			close(check.done)
		}
		return ends
	})
}
