package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/session"
)

// repinsMax is how many inodes a new session pins at the same time. That must not take long,
// because no keepalives are sent for the session yet.
const repinsMax = 64

// keepSession keeps the session alive until ctx ends, and opens the next one when it is fenced.
func (c *Client) keepSession(ctx context.Context) {
	wait := Backoff()
	for ctx.Err() == nil {
		// Wait while Fenced copies the unsynced files for the rescue. A new session pins all open files
		// at the leader. It would get ErrNotExist for uncommitted files, and drop their data uncopied.
		c.turnover.Lock()
		s := c.Session()
		c.turnover.Unlock()
		if s == nil {
			if err := c.openNextSession(ctx); err != nil {
				c.log.Error("this mount cannot go on; all calls fail until it is mounted again", "err", err)
				c.sessions.Fail(err)
				return
			}
			wait, c.suspension = Backoff(), 0
			continue
		}
		replied, err := c.serveStream(ctx, s)
		if errors.Is(err, errSuspended) {
			c.log.Info("others have gone on while this mount was away; it keeps its work unless they have changed that",
				"session", s.ID)
			c.hooks.ReleaseClean(ctx)
			continue
		}
		// After the certificate was replaced by one with another name, the session is not ours any more.
		if errors.Is(err, fs.ErrFenced) || fs.CodeOf(err) == fs.CodePermission {
			c.Fenced(s)
			continue
		}
		if ctx.Err() != nil {
			return
		}
		level := slog.LevelDebug
		if replied || wait == Backoff() { // log the first failure, not each repetition
			wait, level = Backoff(), slog.LevelWarn
		}
		c.log.Log(ctx, level, "the connection to the leader broke; attaching again", "session", s.ID, "err", err)
		_ = wait.SleepOr(ctx, s.Over())
	}
}

// Fenced must be called when a call has shown that a session is over. What was not flushed under it
// is lost. The client opens the next session.
func (c *Client) Fenced(s *session.Session) {
	c.turnover.Lock()
	defer c.turnover.Unlock()
	c.hooks.EndSession(func() bool {
		if !c.sessions.Drop(s) {
			return false
		}
		// The handles fail first, so that no request of the next session gets through one of them.
		hadLocks := c.cfg.Locks.EndSession(s)
		c.Origins.End(hadLocks, c.hooks.Drain())
		if !c.cfg.Mount.ReadOnly {
			c.log.Error("the session was fenced; if it had unsynced changes, they are lost; a new session is opened",
				"session", s.ID, "epoch", s.Epoch)
		}
		if hadLocks {
			c.log.Error("file locks are lost: all files that are open for writing, or locked, " +
				"fail with EIO until programs open them again")
		}
		return true
	})
}

// openNextSession opens a new session, pins what is open here and makes the session the current
// one. It returns an error if there can be no further session.
func (c *Client) openNextSession(ctx context.Context) error {
	if c.hooks.AwaitLosses != nil {
		c.hooks.AwaitLosses()
	}
	for wait := Backoff(); ctx.Err() == nil; _ = wait.Sleep(ctx) {
		s, err := c.openSession(ctx)
		if errors.Is(err, fs.ErrWrongCluster) || errors.Is(err, errOtherSquash) {
			return err
		}
		if err == nil {
			err = c.prepareSession(ctx, s)
		}
		if err == nil {
			c.sessions.Set(s)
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
		return errOtherSquash
	}
	return nil
}

// errOtherSquash ends a mount whose certificate was replaced by one for other users. The mount may have
// told its kernel to check no permissions, and every local user would get those of the new certificate.
var errOtherSquash = fmt.Errorf("the new certificate is for other users than the one before: %w", fs.ErrAccess)

// Squash returns the users that the mount's certificate may act as. It never changes.
func (c *Client) Squash() fs.Squash { return c.latest.Load().Squash }

// prepareSession pins what is open under a new session. If that fails, the next session ends this one.
func (c *Client) prepareSession(ctx context.Context, s *session.Session) error {
	err := c.endAbandoned(ctx, s)
	if err == nil {
		err = c.repinAll(ctx, s)
	}
	if err != nil {
		c.abandoned = append(c.abandoned, s.Session)
	}
	return err
}

// repinAll pins everything that is open under a new session.
func (c *Client) repinAll(ctx context.Context, s *session.Session) error {
	var greeting sync.WaitGroup
	defer greeting.Wait()
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	greeting.Go(func() {
		for retry.Sleep(waiting, s.Timeout()/4) == nil {
			c.greet(waiting, s)
		}
	})
	pinning, ctx := errgroup.WithContext(ctx)
	pinning.SetLimit(repinsMax)
	for _, ino := range c.Pins.All() {
		pinning.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return c.repin(ctx, s, ino)
		})
	}
	return pinning.Wait()
}

// greet sends one keepalive for a session that is not in use yet. After a change of leader, the calls
// of all mounts wait for it, and so do the session's own pins. After an error the caller tries again.
func (c *Client) greet(ctx context.Context, s *session.Session) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout()/2)
	defer cancel()
	stream, err := c.meta.Attach(ctx, s.Session, fs.Held{Pins: c.Pins.All()})
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = stream.Close() }) // the pins stay
	err = stream.Send(fs.Keepalive{Seq: 1, Courteous: c.cfg.Mount.Courteous})
	for event := (fs.Event{}); err == nil && event.Ack == 0; {
		event, err = stream.Recv()
	}
}

func (c *Client) repin(ctx context.Context, s *session.Session, ino fs.Ino) error {
	defer c.Pins.Requested(ino)
	ctx, cancel := context.WithTimeout(ctx, 2*s.Timeout()) // after an outage, it may be suspended by then
	defer cancel()
	_, err := Bounded(ctx, c, func(ctx context.Context) (fs.Attr, error) { return c.meta.Pin(ctx, s.Session, ino) })
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
		c.hooks.Gone(ino) // deleted, or moved to a place that the session may not see
		return nil
	}
	if err != nil {
		return fmt.Errorf("pin inode %d again: %w", ino, err)
	}
	return nil
}
