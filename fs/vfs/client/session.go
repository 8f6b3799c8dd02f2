package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"dfs/fs"
	"dfs/fs/vfs/session"
)

// keepSession keeps the session alive until ctx ends, and opens the next one when it is fenced.
func (c *Client) keepSession(ctx context.Context) {
	for ctx.Err() == nil {
		// Wait while Fenced copies the unsynced files for the rescue. A new session pins all open files
		// at the leader. It would get ErrNotExist for uncommitted files, and drop their data uncopied.
		c.turnover.Lock()
		s := c.Session()
		c.turnover.Unlock()
		if s != nil {
			if c.keepAttached(ctx, s, nil) {
				c.Fenced(s)
			}
		} else if err := c.openNextSession(ctx); err != nil {
			c.log.Error("this mount cannot go on; all calls fail until it is mounted again", "err", err)
			if c.hooks.DropBacklog != nil {
				c.hooks.DropBacklog(err)
			}
			c.sessions.Fail(err)
			return
		}
	}
}

// keepAttached serves streams for a session until that is over, or until ctx ends. onAck may be nil.
func (c *Client) keepAttached(ctx context.Context, s *session.Session, onAck func()) (isOver bool) {
	c.suspension = 0
	for wait := Backoff(); ctx.Err() == nil; {
		replied, err := c.serveStream(ctx, s, onAck)
		if errors.Is(err, errSuspended) {
			c.log.Info("others have gone on while this mount was away; it goes on unless they have changed its work",
				"session", s.ID)
			c.hooks.ReleaseClean(ctx)
			continue
		}
		if errors.Is(err, errConflict) {
			c.leaveWithLocks(s)
			return true
		}
		// After the certificate was replaced by one with another name, the session is not ours any more.
		if errors.Is(err, fs.ErrFenced) || fs.CodeOf(err) == fs.CodePermission {
			return true
		}
		if ctx.Err() != nil {
			break
		}
		level := slog.LevelDebug
		if replied || wait == Backoff() { // log the first failure, not each repetition
			wait, level = Backoff(), slog.LevelWarn
		}
		c.log.Log(ctx, level, "the connection to the leader broke; attaching again", "session", s.ID, "err", err)
		_ = wait.SleepOr(ctx, s.Over())
	}
	return false
}

// Fenced must be called when a call has shown that a session is over. The client opens the next one.
func (c *Client) Fenced(s *session.Session) {
	c.writeBack(s)
	c.end(s, c.sessions.Drop)
}

func (c *Client) writeBack(s *session.Session) {
	if c.hooks.WriteBack != nil && c.Session() == s {
		c.hooks.WriteBack()
	}
}

// end drops all that belongs to a session, if drop returns true.
func (c *Client) end(s *session.Session, drop func(*session.Session) bool) {
	c.turnover.Lock()
	defer c.turnover.Unlock()
	c.hooks.EndSession(func() bool {
		if !drop(s) {
			return false
		}
		if !c.cfg.Mount.ReadOnly {
			c.log.Error("the session was fenced; a new session is opened", "session", s.ID, "epoch", s.Epoch)
		}
		c.loseLocks(s)
		return true
	})
}

// loseLocks ends the locks of a session, and the requests that began under it; turnover is held.
func (c *Client) loseLocks(s *session.Session) {
	if c.hooks.LosingLocks != nil {
		c.hooks.LosingLocks(c.cfg.Locks.Locked())
	}
	// The handles fail first, so that no request of the next session gets through one of them.
	hadLocks := c.cfg.Locks.EndSession(s)
	c.Origins.End(hadLocks, c.hooks.Drain())
	if hadLocks {
		c.log.Error("file locks are lost: all files that are open for writing, or locked, " +
			"fail with EIO until programs open them again")
	}
}

// openNextSession opens a new session, pins what is open here and makes the session the current
// one. It returns an error if there can be no further session.
func (c *Client) openNextSession(ctx context.Context) error {
	if s := c.starting.Load(); s != nil && c.resumeInherited(ctx, s) {
		return nil
	}
	if c.hooks.AwaitLosses != nil {
		c.hooks.AwaitLosses()
	}
	for wait := Backoff(); ctx.Err() == nil; _ = wait.Sleep(ctx) {
		s, err := c.openSession(ctx)
		if errors.Is(err, fs.ErrWrongCluster) || errors.Is(err, ErrOtherSquash) {
			return err
		}
		if err == nil {
			err = c.prepareSession(ctx, s)
		}
		if err == nil {
			c.log.Info("a new session is open", "session", s.ID, "epoch", s.Epoch)
			return nil
		}
		if ctx.Err() == nil {
			c.log.Warn("cannot open a new session yet", "err", err)
		}
	}
	return nil
}

func (c *Client) openSession(ctx context.Context) (*session.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	who := c.cfg.Mount
	who.Opened = fs.TimeOf(c.cfg.Now())
	s, err := c.meta.OpenSession(ctx, who)
	if err != nil {
		return nil, fmt.Errorf("open a session: %w", err)
	}
	if err := c.checkSuccessor(&s); err != nil {
		_ = c.meta.CloseSession(ctx, s) // otherwise it expires
		return nil, err
	}
	c.latest.Store(&s)
	c.cache.SetSquash(s.Squash)
	c.recordSessions()
	return session.New(s), nil
}

// checkSuccessor returns ErrWrongCluster if the inode numbers that this mount and its programs know
// mean something else under a new session. Nodes of older versions serve the mounts of any cluster.
func (c *Client) checkSuccessor(s *fs.Session) error {
	want, last := c.cfg.Cluster, c.latest.Load()
	if last != nil {
		want = last.Cluster
	}
	if want != "" && s.Cluster != want {
		return fmt.Errorf("this mount belongs to cluster %s, but cluster %s answers at its addresses: %w",
			want, s.Cluster, fs.ErrWrongCluster)
	}
	if last != nil && s.ID <= last.ID {
		return fmt.Errorf("the cluster was reset to an earlier state: it has opened session %d after session %d: %w",
			s.ID, last.ID, fs.ErrWrongCluster)
	}
	if last != nil && s.Squash != last.Squash {
		return ErrOtherSquash
	}
	return nil
}

// ErrOtherSquash ends a mount whose certificate was replaced by one for other users. The mount may have
// told its kernel to check no permissions, and every local user would get those of the new certificate.
var ErrOtherSquash = fmt.Errorf("the new certificate is for other users than the one before: %w", fs.ErrAccess)

// Squash returns the users that the mount's certificate may act as. It never changes.
func (c *Client) Squash() fs.Squash { return c.latest.Load().Squash }
