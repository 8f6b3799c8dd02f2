package leader

import (
	"context"
	"slices"
	"time"

	"dfs/fs"
)

// close(2) returns before the mount has released the locks of the open file description. So before
// the leader refuses a request because of a lock, it asks the holder's mount to release the locks
// of closed files. That is a lock check.

// checkMax bounds how long a call waits for lock checks. After that, the caller gets LockLater and
// repeats the call.
const checkMax = 2 * time.Second

// lockCheck is a lock check that a call waits for.
type lockCheck struct {
	holder *session
	ino    fs.Ino
	number uint64
	done   chan struct{} // closed when the mount has replied, or the session has ended
}

// checkLocks starts a lock check if another session's lock is in the way of a call of s, and that
// session is not among those that have been checked for the call. Otherwise it returns nil. mu is
// held.
func (t *sessionTable) checkLocks(s *session, c *fs.LockCall, checked []*session) *lockCheck {
	if _, pinned := s.pins[c.Lock.Ino]; !pinned || c.Action != fs.LockTry && c.Action != fs.LockTest {
		return nil
	}
	holder := t.sessions[t.locks.Blocker(s.ID, &c.Lock)]
	if holder == nil || holder == s || !holder.checksLocks && holder.presence != away || slices.Contains(checked, holder) {
		return nil
	}
	// The term is a part of the number, so that a reply for an earlier leader counts for nothing.
	t.lastCheck = max(t.lastCheck, t.l.term<<40) + 1
	check := &lockCheck{holder: holder, ino: c.Lock.Ino, number: t.lastCheck, done: make(chan struct{})}
	holder.checks = append(holder.checks, check)
	if holder.stream != nil {
		holder.stream.checkLocks(check.ino, check.number)
	}
	return check
}

// awaitCheck reports whether a lock check was done before the deadline.
func (t *sessionTable) awaitCheck(ctx context.Context, check *lockCheck, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	select {
	case <-check.done:
		return true
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	check.holder.endChecks(func(other *lockCheck) bool { return other == check })
	return false
}

// locksChecked takes a mount's reply to the lock checks of an inode up to a number.
func (t *sessionTable) locksChecked(ctx context.Context, s fs.Session, ino fs.Ino, number uint64) error {
	return t.withSession(ctx, s, func(e *session) error {
		e.endChecks(func(check *lockCheck) bool { return check.ino == ino && check.number <= number })
		return nil
	})
}

// endChecks ends the session's lock checks that pass a test. sessionTable.mu is held.
func (e *session) endChecks(test func(*lockCheck) bool) {
	e.checks = slices.DeleteFunc(e.checks, func(check *lockCheck) bool {
		ends := test(check)
		if ends {
			close(check.done)
		}
		return ends
	})
}
