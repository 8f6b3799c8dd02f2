package client

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// If others have changed the work of a suspended session, that work must be delivered under a new one.
// The mount's locks move there, so that a conflict costs only its file. See DESIGN.md, "Suspension".

// leaveWithLocks is Fenced for a session that the leader keeps until the next one has its locks.
func (c *Client) leaveWithLocks(s *session.Session) {
	c.writeBack(s)
	c.turnover.Lock()
	defer c.turnover.Unlock()
	c.hooks.EndSession(func() bool {
		if !c.sessions.Drop(s) {
			return false
		}
		c.log.Warn("others have changed unsynced work of this mount; a new session delivers it, and takes over the locks",
			"session", s.ID)
		c.donor.Store(s)
		c.recordSessions()
		c.cfg.Locks.Suspend()
		c.Origins.End(false, c.hooks.Drain())
		return true
	})
}

// claimLocks gives the locks of the donor, if there is one, to a new session. Its first keepalive
// claims them.
func (c *Client) claimLocks(next *session.Session) {
	if donor := c.donor.Load(); donor != nil {
		c.cfg.Locks.Move(donor, next)
	}
}

// endDonor closes the old session, once the leader has confirmed that the new one has its locks. It
// tries until ctx ends, because the mount would give up the new session and the locks after an error.
func (c *Client) endDonor(ctx context.Context) error {
	if c.donor.Load() == nil {
		return nil
	}
	c.abandonDonor()
	for wait := Backoff(); c.closeAbandoned(ctx) != nil; {
		if err := wait.Sleep(ctx); err != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (c *Client) abandonDonor() {
	c.abandoned = c.formerSessions()
	c.donor.Store(nil)
}

// loseMovedLocks is called when a new session has failed before it became the current one.
func (c *Client) loseMovedLocks(failed *session.Session) {
	c.turnover.Lock()
	defer c.turnover.Unlock()
	if len(c.cfg.Locks.Locked()) > 0 {
		c.loseLocks(failed)
	}
	c.abandonDonor()
}

// formerSessions returns the sessions that the mount has given up, and not closed.
func (c *Client) formerSessions() []fs.Session {
	if donor := c.donor.Load(); donor != nil {
		return append(slices.Clip(c.abandoned), donor.Session)
	}
	return c.abandoned
}
