package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/session"
)

// This file prepares a session before it becomes the current one. All calls of programs wait
// meanwhile.

// repinsMax is how many inodes a new session pins at the same time.
const repinsMax = 64

// resumeInherited delivers the work of a process that has died, under its session and its leases.
// It reports whether the session goes on.
func (c *Client) resumeInherited(ctx context.Context, s *session.Session) bool {
	if c.hooks.AwaitDrops != nil { // the first Attach releases the leases on what the kernel has cached
		c.hooks.AwaitDrops()
	}
	err := error(fs.ErrFenced)
	if !s.Ended() { // otherwise Recover has given it up
		err = c.endAbandoned(ctx, s)
	}
	if err == nil {
		err = c.start(ctx, s, func(context.Context) error { return nil })
	}
	if err == nil {
		return true
	}
	c.starting.Store(nil)
	c.abandoned = append(c.abandoned, s.Session)
	if ctx.Err() == nil {
		c.log.Warn("the session of the process before does not go on", "session", s.ID, "err", err)
		c.end(s, func(s *session.Session) bool {
			s.Abandon()
			return true
		})
	}
	return false
}

// prepareSession makes a new session the current one. If that fails, the next session ends this one.
func (c *Client) prepareSession(ctx context.Context, s *session.Session) error {
	c.claimLocks(s)
	err := c.endAbandoned(ctx, s)
	if err == nil {
		err = c.start(ctx, s, func(ctx context.Context) error { return c.repinAll(ctx, s) })
	}
	if err != nil {
		c.loseMovedLocks(s)
		c.abandoned = append(c.abandoned, s.Session)
	}
	return err
}

// start keeps a session attached while it delivers the backlog and calls finish. It then makes it
// the current one, whose first Attach releases the leases of the backlog.
func (c *Client) start(ctx context.Context, s *session.Session, finish func(context.Context) error) error {
	c.starting.Store(s)
	defer c.starting.Store(nil)
	defer c.attached.Store(nil)
	ctx, cancel := context.WithCancelCause(ctx)
	acked, delay := make(chan struct{}), s.Timeout()/4 // a few pins need no stream
	if c.owesDelivery() {
		delay = 0
	}
	onAck := sync.OnceFunc(func() {
		c.attached.Store(s)
		close(acked)
	})
	var attending sync.WaitGroup
	attending.Go(func() {
		if retry.Sleep(ctx, delay) == nil && c.keepAttached(ctx, s, onAck) {
			cancel(fs.ErrFenced)
		}
	})
	err := c.deliver(ctx, s, acked)
	if err == nil {
		err = finish(ctx)
	}
	cancel(nil)
	attending.Wait()
	if err == nil {
		c.sessions.Set(s)
	}
	return err
}

// deliver waits until the leader has the locks and pins, and has named the storage nodes. It then
// calls Hooks.Deliver.
func (c *Client) deliver(ctx context.Context, s *session.Session, acked <-chan struct{}) error {
	if !c.owesDelivery() {
		return nil
	}
	select {
	case <-acked:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := c.endDonor(ctx); err != nil {
		return err
	}
	return c.hooks.Deliver(ctx, s)
}

func (c *Client) owesDelivery() bool { return c.hooks.OwesDelivery != nil && c.hooks.OwesDelivery() }

// backlogLeases returns the leases that the backlog needs, by rising inode number.
func (c *Client) backlogLeases() []fs.Base {
	if !c.owesDelivery() {
		return nil
	}
	return c.hooks.BacklogLeases()
}

// withoutBacklog returns the revocations that the cache may answer. It would release a lease that
// it does not know.
func (st *stream) withoutBacklog(all []fs.Revocation) []fs.Revocation {
	if len(st.backlog) == 0 {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(r fs.Revocation) bool { return st.backlog[r.Ino] })
}

// repinAll pins everything that is open under a new session.
func (c *Client) repinAll(ctx context.Context, s *session.Session) error {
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
