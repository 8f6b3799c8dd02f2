package client

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

// acquireTries is how often Acquire requests a lease that is revoked before it can be used. After
// that, the leader must decide the change.
const acquireTries = 16

// Acquire gets exclusive leases on inodes that the caller is about to change, and keeps them until
// the caller calls done, after the records contain the change. If held is false, the leader grants
// no leases that can be used. Then the caller may still send the change to the leader, which waits
// for other mounts, but must not keep the change in memory.
//
// The caller must hold neither an operation lock nor other leases in this way: two mounts that
// acquire two inodes in different orders would wait for each other.
func (c *Client) Acquire(ctx context.Context, inos ...fs.Ino) (done func(), held bool, err error) {
	return c.acquire(ctx, journal.Distinct(inos), nil, func(fs.Ino) bool { return false })
}

// AcquireFor is Acquire for the inodes that operations change by number. It keeps the leases on
// those that they change by name only if the mount holds them already. Otherwise the leader revokes
// them, also those of this mount, before it decides.
//
// It does not ask for contended leases. So the caller must take no operation lock, which the release of
// a shared lease of this mount may need.
func (c *Client) AcquireFor(ctx context.Context, ops []fs.Op) (done func(), held bool, err error) {
	return c.acquire(ctx, journal.InosOf(ops...), c.cache.ChangedBy(ops...), c.cache.Contention().IsDirect)
}

// AwaitExclusive is Acquire for one inode and for callers that need the lease. As long as ctx lasts
// it waits for a leader that grants the lease, and tries again if another mount takes the lease
// away before it can be used.
func (c *Client) AwaitExclusive(ctx context.Context, ino fs.Ino) (done func(), err error) {
	for wait := Backoff(); ; {
		done, held, err := c.Acquire(ctx, ino)
		if held || err != nil {
			return done, err
		}
		_ = wait.Sleep(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("no lease on inode %d: %w", ino, fs.Unavailable(ctx.Err()))
		}
	}
}

// acquire gives up if it would have to request the lease on an inode for which avoid returns true.
func (c *Client) acquire(ctx context.Context, inos, also []fs.Ino, avoid func(fs.Ino) bool) (done func(), held bool, err error) {
	var limit <-chan time.Time // nil while nothing has to be waited for
	var needed time.Time
	for try := 0; try < acquireTries; {
		change, obstacle, retry := c.cache.BeginChange(inos, also)
		if change == nil && needed.IsZero() {
			needed = time.Now()
		}
		switch {
		case change != nil:
			return func() { c.cache.EndChange(change) }, true, nil
		case retry != nil:
			if limit == nil {
				limit = time.After(c.cfg.OpTimeout)
			}
			select {
			case <-retry:
				continue
			case <-limit:
				err = context.DeadlineExceeded
			case <-ctx.Done():
				err = ctx.Err()
			}
			return nil, false, fmt.Errorf("inode %d is being given to another mount: %w", obstacle, fs.Unavailable(err))
		}
		if try++; avoid(obstacle) {
			break
		}
		if granted, err := c.requestExclusive(ctx, obstacle, needed); err != nil || !granted {
			return func() {}, false, err
		}
		limit = nil // requestExclusive may have waited long for another mount that flushes
	}
	return func() {}, false, nil
}

// requestExclusive requests the exclusive lease on an inode. It returns false if none can be used:
// the leader does not support leases, or the session is about to end.
func (c *Client) requestExclusive(ctx context.Context, ino fs.Ino, needed time.Time) (bool, error) {
	if err := c.hooks.CommitJournal(ctx, ino); err != nil { // after an outage the leader may not know the inode yet
		return false, err
	}
	call, asked := metacall.Getattr{Ino: ino, Want: fs.LeaseExclusive, Upgrade: c.cache.GuessUpgrades(ino)}, time.Now()
	r := attrRequest(call, func(re cache.Reply, _ fs.Attr) {
		re.BeginTurn(ino, needed, time.Since(asked))
		re.LearnUpgrades(call.Upgrade)
	})
	term, err := retryInSession(ctx, c, func(ctx context.Context, s *session.Session) (uint64, error) {
		_, term, err := r.once(ctx, c, s)
		return term, err
	})
	return term != 0 && c.cache.Valid(), err
}

// readLease returns the lease to ask for with a read of an inode. While the mount changes the inode
// directly it wants none, because each change would have to revoke it.
func (c *Client) readLease(ino fs.Ino) fs.LeaseMode {
	if c.cache.Contention().IsDirect(ino) {
		return fs.LeaseNone
	}
	return fs.LeaseShared
}
