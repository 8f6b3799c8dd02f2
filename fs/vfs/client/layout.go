package client

import (
	"context"
	"fmt"
	"sync"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
)

// Under a lease the mount has the extents of a file among its records, and keeps them up to date
// itself. Without a lease it asks the leader for each read.

// Layout returns the layout of an open file from an offset on, as far as it is known or the leader
// says at once: More tells where to continue.
func (c *Client) Layout(ctx context.Context, ino fs.Ino, from uint64) (*fs.Layout, error) {
	return c.LayoutAround(ctx, ino, fs.Range{From: from, To: fs.SizeMax})
}

// LayoutAround is Layout for a caller that probably needs only a range.
func (c *Client) LayoutAround(ctx context.Context, ino fs.Ino, needed fs.Range) (*fs.Layout, error) {
	for from := needed.From; ; {
		layout, unknown, _ := c.cache.Layout(ino, fs.Range{From: from, To: fs.SizeMax})
		if layout == nil && unknown > from { // a part is known
			if layout, _, _ = c.cache.Layout(ino, fs.Range{From: from, To: unknown}); layout != nil && layout.More == 0 {
				layout.More = unknown
			}
		}
		if layout != nil {
			return layout, nil
		}
		if layout, err := c.FetchLayoutAround(ctx, ino, needed); layout != nil || err != nil {
			return layout, err
		}
	}
}

// FetchLayout asks the leader for the layout of an open file from an offset on, and for a lease.
// With a lease the reply goes into the cache. The layout is nil if another caller has fetched it
// meanwhile.
//
// Deprecated: Use FetchLayoutAround.
func (c *Client) FetchLayout(ctx context.Context, ino fs.Ino, from uint64) (*fs.Layout, error) {
	return c.FetchLayoutAround(ctx, ino, fs.Range{From: from, To: fs.SizeMax})
}

// rescuedSizeMax is twice what a rescue copies from the cluster, bytes.
const rescuedSizeMax = 2 << 30

// FetchLayoutAround is FetchLayout for a range and a few following extents. For a range near the
// start of a file of at most rescuedSizeMax, it asks for the rest of the file, too. A rescue of
// unsynced data needs those extents if another mount changes the file.
func (c *Client) FetchLayoutAround(ctx context.Context, ino fs.Ino, needed fs.Range) (*fs.Layout, error) {
	from := needed.From
	if a, _ := c.cache.Cached(ino); from < fs.BlobMax && a.Size <= rescuedSizeMax {
		needed.To = fs.SizeMax
	}
	done, err := c.layouts.take(ctx, region{ino, from / regionBytes})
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
		call: metacall.Layout{Ino: ino, Off: from, Length: fs.SizeMax - min(from, fs.SizeMax), NeededUntil: needed.To,
			Want: c.readLease(ino), Also: c.cache.SmallNeighbours(ino, c.cfg.InlineMax)},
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

// region is a part of a file. Callers that miss extents in one region take turns, because one reply
// probably serves them all.
type region struct {
	ino    fs.Ino
	number uint64
}

const regionBytes = 64 << 20

// regionLocks is one lock for each region. Callers get it in the order in which they have asked.
type regionLocks struct {
	mu    sync.Mutex
	locks map[region]*regionLock // those that are held or waited for
}

type regionLock struct {
	token chan struct{}
	users int
}

// take waits for the lock of a region. The caller must call done.
func (t *regionLocks) take(ctx context.Context, r region) (done func(), err error) {
	lock := t.count(r, +1)
	select {
	case lock.token <- struct{}{}:
		return func() { <-lock.token; t.count(r, -1) }, nil
	case <-ctx.Done():
		t.count(r, -1)
		return nil, ctx.Err()
	}
}

// count changes the number of users of a lock.
func (t *regionLocks) count(r region, change int) *regionLock {
	t.mu.Lock()
	defer t.mu.Unlock()
	lock := t.locks[r]
	if lock == nil {
		lock = &regionLock{token: make(chan struct{}, 1)}
		t.locks[r] = lock
	}
	if lock.users += change; lock.users == 0 {
		delete(t.locks, r)
	}
	return lock
}
