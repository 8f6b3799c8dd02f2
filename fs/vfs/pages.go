package vfs

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/retry"
)

// This file reads data that the kernel keeps as pages of a file. Memory mappings read these pages
// without asking, so they must be covered: the mount holds a lease when the kernel gets them, or
// the kernel drops all pages of the file later, before the lease is released. The kernel locks a
// page before it requests it, until it has the answer, and dropping pages waits for locked ones. So
// a drop removes all pages whose requests came before it began. See DESIGN.md, "Pages".

const (
	// releaseWait is how long a read that began during a drop waits until the lease is released.
	// The drop may wait for this very read.
	releaseWait = 2 * time.Millisecond
	// dropsBeforeReleaseMax bounds how often the kernel drops the pages of a file before a lease is
	// released.
	dropsBeforeReleaseMax = 8
	// coverTries and coverTime bound the attempts to read under a lease.
	coverTries = 8
	coverTime  = time.Second
)

// release is the release of a lease that is in progress.
type release struct {
	k        *cacheEntry // the entry, after its records were forgotten
	attr     fs.Attr     // the last known attributes
	drop     uint64      // the number of the present or last drop; 0: none has begun
	dropping bool        // the drop is in progress
	again    bool        // the kernel may have got a page behind that drop, so another one is needed
	mayWait  bool        // the lease is not revoked, and its release needs no keepalive of its own
}

// readCovered reads data that the kernel keeps as pages. entered is the number of drops that had
// begun when the request came. See ReadPages.
func (h *Handle) readCovered(ctx context.Context, p []byte, off, entered uint64) (data [][]byte, covered bool, err error) {
	l := h.f.leases
	var lent lender
	began := time.Now()
	for try := 1; ; try++ {
		lease, err := h.f.refreshHeld(ctx, h.n)
		if err != nil {
			return nil, false, fmt.Errorf("read inode %d: %w", h.n.ino, err)
		}
		ctx, cancel := lazycontext.WithTimeout(ctx, h.f.cfg.OpTimeout)
		defer cancel() // there are few tries
		k, err := h.read(ctx, p, off, &lent)
		if err != nil {
			return nil, false, err
		}
		if lease != nil && l.covers(ctx, h.n.ino, lease, entered) {
			return lent.join(p[:k], off), true, nil
		}
		if try == coverTries || time.Since(began) > coverTime || ctx.Err() != nil || !l.areValid() {
			return lent.join(p[:k], off), false, nil
		}
		_ = retry.Sleep(ctx, time.Duration(try)*time.Millisecond) // the leader may not know yet that the last lease is released
	}
}

// dropsBegun returns how many drops have begun, for covers.
func (l *leases) dropsBegun() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.drops
}

// refreshHeld is refresh that also returns the entry of the lease: data that is read afterwards is
// current while the mount has that lease. The entry is nil if the leader grants no lease.
func (f *FS) refreshHeld(ctx context.Context, n *inode) (lease *cacheEntry, err error) {
	l := f.leases
	l.mu.Lock()
	k, before := l.usable(n.ino), l.held(n.ino)
	a, ok := l.cache.Attr(n.ino)
	l.mu.Unlock()
	if k != nil && ok {
		n.observe(f, a)
		return k, nil
	}
	_, err = leasedCallFor(ctx, f, fs.LeaseCall{Want: fs.LeaseShared, Page: true},
		func(ctx context.Context) (fs.Attr, error) { return f.meta.Getattr(ctx, n.ino) },
		func(answer fs.Attr, err error) {
			a = l.newest(answer)
			if now := l.held(n.ino); now == before || l.granted[n.ino] {
				lease = now
			}
		})
	if err != nil {
		return nil, staleIfGone(err)
	}
	n.observe(f, a)
	return lease, nil
}

// held returns the entry of an inode, also while the lease is being released. mu is held.
func (l *leases) held(ino fs.Ino) *cacheEntry {
	if k := l.entries[ino]; k != nil {
		return k
	}
	if g := l.releasing[ino]; g != nil {
		return g.k
	}
	return nil
}

// covers reports whether the kernel may get a page that was read under a lease, for a request that
// came when some drops had begun. It may not if the lease has been released.
func (l *leases) covers(ctx context.Context, ino fs.Ino, lease *cacheEntry, entered uint64) bool {
	for impatient := false; ; {
		l.mu.Lock()
		g, changed := l.releasing[ino], l.changed.Next()
		switch {
		case l.entries[ino] == lease: // its pages will be dropped
			l.mu.Unlock()
			return true
		case g == nil || g.k != lease:
			l.mu.Unlock()
			return false
		case g.drop > entered:
			l.mu.Unlock()
			return true
		case g.drop == 0 || impatient: // perhaps nothing was dropped
			g.again = true
			l.mu.Unlock()
			return true
		}
		var patience <-chan time.Time // between two drops nothing waits for this page, and the lease is released soon
		if g.dropping {
			patience = time.After(releaseWait)
		}
		l.mu.Unlock()
		select {
		case <-changed:
		case <-patience:
			impatient = true
		case <-ctx.Done():
			impatient = true
		}
	}
}

// beginDrop notes that the kernel is about to drop the pages of some inodes, and returns the number
// of that drop.
func (l *leases) beginDrop(told []kernelEntry) (pass uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drops++
	for _, k := range told {
		g := l.releasing[k.ino]
		g.drop, g.dropping, g.again = l.drops, true, false
	}
	l.changed.Announce()
	return l.drops
}

// endDrop notes that the kernel has dropped the pages as far as it could.
func (l *leases) endDrop(told []kernelEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range told {
		l.releasing[k.ino].dropping = false
	}
	l.changed.Announce()
}
