package client

import (
	"context"
	"fmt"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs/cache"
)

// Under a lease the mount has the extents of a file among its records, and keeps them up to date
// itself. Without a lease it asks the leader for each read.

// Layout returns the layout of an open file from an offset on, as far as it is known or the leader
// says at once: More tells where to continue.
func (c *Client) Layout(ctx context.Context, ino fs.Ino, from uint64) (*fs.Layout, error) {
	for {
		layout, unknown, _ := c.cache.Layout(ino, fs.Range{From: from, To: fs.SizeMax})
		if layout == nil && unknown > from { // a part is known
			if layout, _, _ = c.cache.Layout(ino, fs.Range{From: from, To: unknown}); layout != nil && layout.More == 0 {
				layout.More = unknown
			}
		}
		if layout != nil {
			return layout, nil
		}
		if layout, err := c.FetchLayout(ctx, ino, from); layout != nil || err != nil {
			return layout, err
		}
	}
}

// FetchLayout asks the leader for the layout of an open file from an offset on, and for a lease.
// With a lease the reply goes into the cache. The layout is nil if another caller has fetched it
// meanwhile.
func (c *Client) FetchLayout(ctx context.Context, ino fs.Ino, from uint64) (*fs.Layout, error) {
	done, err := c.layouts.take(ctx, ino)
	if err != nil {
		return nil, err
	}
	defer done()
	if layout, _, _ := c.cache.Layout(ino, fs.Range{From: from, To: from + 1}); layout != nil && !c.cache.IsLayoutOld(ino) {
		return nil, nil
	}
	at, committed := c.cache.IsCommitted(ino)
	for ; !committed; at, committed = c.cache.IsCommitted(ino) {
		if err := c.hooks.CommitJournal(ctx, ino); err != nil {
			return nil, err
		}
	}
	layout, err := request[*fs.Layout]{
		leases: fs.LeaseCall{Want: c.readLease(ino), Also: c.cache.SmallNeighbours(ino, c.cfg.InlineMax)},
		send: func(ctx context.Context) (*fs.Layout, error) {
			return c.meta.Layout(ctx, ino, from, fs.SizeMax-min(from, fs.SizeMax))
		},
		learn: func(a cache.Reply, layout *fs.Layout, err error) {
			if err == nil {
				a.LearnLayout(ino, from, layout, at)
			}
		},
	}.do(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("layout of inode %d: %w", ino, fs.StaleIfGone(err))
	}
	return layout, nil
}

// inodeLocks is one lock for each inode. Callers get it in the order in which they have asked.
type inodeLocks struct {
	mu    sync.Mutex
	locks map[fs.Ino]*inodeLock // those that are held or waited for
}

type inodeLock struct {
	token chan struct{}
	users int
}

// take waits for the lock of an inode. The caller must call done.
func (t *inodeLocks) take(ctx context.Context, ino fs.Ino) (done func(), err error) {
	lock := t.count(ino, +1)
	select {
	case lock.token <- struct{}{}:
		return func() { <-lock.token; t.count(ino, -1) }, nil
	case <-ctx.Done():
		t.count(ino, -1)
		return nil, ctx.Err()
	}
}

// count changes the number of users of a lock.
func (t *inodeLocks) count(ino fs.Ino, change int) *inodeLock {
	t.mu.Lock()
	defer t.mu.Unlock()
	lock := t.locks[ino]
	if lock == nil {
		lock = &inodeLock{token: make(chan struct{}, 1)}
		t.locks[ino] = lock
	}
	if lock.users += change; lock.users == 0 {
		delete(t.locks, ino)
	}
	return lock
}
