package cache

import "dfs/fs"

// A lease is released in steps; see package fs/lease. First, no change may be in progress under it,
// and an exclusive lease needs a flush. Then the records are forgotten, here and in the kernel. The
// next keepalive tells the leader.

const (
	// dropsMax bounds how often the kernel drops the pages of a file before a lease is released.
	dropsMax = 8
	// releasedMax is how many released leases may wait for the next regular keepalive.
	releasedMax = 1024
)

// Hooks are what the cache needs from the owner of the mount's unflushed data.
type Hooks struct {
	// Release is called when leases have to be released. The cache is locked during the call, so
	// Release must only start a goroutine. That goroutine flushes the inodes, and then calls
	// TryClose and FinishRelease.
	Release func(inos []fs.Ino)
	// IsOpen reports whether a program has an inode open.
	IsOpen func(fs.Ino) bool
	// FlushStores flushes what the kernel has written back of a file's mappings, and waits for
	// that.
	FlushStores func(fs.Ino)
	// Released is called just before a lease is released. It must neither block nor call the cache.
	Released func(fs.Ino)
}

// SetHooks sets all hooks, once, before other goroutines use the cache.
func (c *Cache) SetHooks(h Hooks) { c.hooks = h }

// release is the release of a lease that is in progress.
type release struct {
	entry    *entry  // after its records were forgotten
	attr     fs.Attr // the last known attributes
	drop     uint64  // the number of the present or last drop; 0: none has begun
	dropping bool    // the drop is in progress
	again    bool    // the kernel may have got a page behind that drop, so another one is needed
	lazy     bool    // the lease is not revoked, and its release needs no keepalive of its own
}

// Release begins to release leases that were not revoked. If lazy is true, the leader learns of it
// with the next regular keepalive, unless it revokes one of them before.
func (c *Cache) Release(inos []fs.Ino, lazy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ino := range c.release(inos) {
		c.releasing[ino].lazy = lazy
	}
}

// ReleaseIfCommitted begins to release a lease, unless the journal has operations on the inode.
func (c *Cache) ReleaseIfCommitted(ino fs.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[ino] == nil {
		c.release([]fs.Ino{ino})
	}
}

// release returns the leases whose release begins with this call.
func (c *Cache) release(inos []fs.Ino) (begun []fs.Ino) {
	for _, ino := range inos {
		c.holder.Unwanted(ino, fs.LeaseNone)
	}
	return c.beginRelease(inos)
}

// revoke takes in revocations from the leader.
func (c *Cache) revoke(list []fs.Revocation) {
	var held []fs.Ino
	for _, r := range list {
		if answer, notHeld := c.holder.Recalled(r); notHeld {
			c.queueRelease(answer, false)
			continue
		}
		if running := c.releasing[r.Ino]; running != nil {
			running.lazy = false
		}
		if c.cfg.Mappings.Has(r.Ino) { // programs may store to the pages that the kernel has, so none may stay
			c.holder.Unwanted(r.Ino, fs.LeaseNone)
		}
		held = append(held, r.Ino)
	}
	c.beginRelease(held)
}

// beginRelease begins to release those of some leases that have to be released, and are not being
// released already. It returns these.
func (c *Cache) beginRelease(inos []fs.Ino) (begun []fs.Ino) {
	for _, ino := range inos {
		if c.isLeaving(ino) && c.releasing[ino] == nil {
			c.releasing[ino] = &release{}
			begun = append(begun, ino)
		}
	}
	if len(begun) > 0 {
		c.changed.Announce()
		c.hooks.Release(begun)
	}
	return begun
}

// IsReleasing reports whether the lease on an inode is being released.
func (c *Cache) IsReleasing(ino fs.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.releasing[ino] != nil
}

// AnyReleasing reports whether any lease is being released.
func (c *Cache) AnyReleasing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.releasing) > 0
}

// IsUnused reports whether no change is in progress under a lease that has to be released. If there
// is one, retry is closed when it is worth looking again.
func (c *Cache) IsUnused(ino fs.Ino) (unused bool, retry <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.isLeaving(ino) || c.holder.Closable(ino), c.changed.Next()
}

// TryClose prevents further use of a lease before it is released. It returns false if a change is
// in progress, or if the inode still needs a flush. isClean reports whether no data is unflushed.
// It is called without the cache's lock, and only when no change can leave further data.
func (c *Cache) TryClose(ino fs.Ino, isClean func(fs.Ino) bool) bool {
	if unused, _ := c.IsUnused(ino); !unused {
		return false
	}
	clean := isClean(ino)
	c.mu.Lock()
	defer c.mu.Unlock()
	clean = clean && c.pending[ino] == nil
	if keep, leaving := c.holder.Leaving(ino); leaving && (!c.holder.Closable(ino) || keep < fs.LeaseExclusive && !clean) {
		return false
	}
	c.holder.Close(ino)
	return true
}

// FinishRelease has the kernel drop what it has cached under closed leases, and then releases them.
func (c *Cache) FinishRelease(inos []fs.Ino) {
	ended, lowered := c.forgetReleased(inos, c.openAmong(inos))
	// Answers to this mount's own changes may be on their way to the kernel. They were given under
	// the exclusive leases, so the kernel drops names and attributes also of inodes that the mount
	// keeps in a weaker mode.
	c.dropAttrs(lowered)
	for try := 1; len(inos) > 0; try++ {
		c.dropWithPages(ended, c.beginDrop(ended))
		c.endDrop(ended)
		for _, k := range ended {
			c.hooks.FlushStores(k.ino)
		}
		inos, ended = c.releaseDropped(inos, try == dropsMax)
	}
}

// openAmong reports which inodes are open. The kernel may have pages of these even if no answer was
// valid for any time, because they are mapped. mu is not held.
func (c *Cache) openAmong(inos []fs.Ino) map[fs.Ino]bool {
	open := make(map[fs.Ino]bool, len(inos))
	for _, ino := range inos {
		open[ino] = c.hooks.IsOpen(ino)
	}
	return open
}

// forgetReleased forgets the records under leases that are being released. It returns what the
// kernel may have cached of inodes whose leases end, and of those that the mount keeps in a weaker
// mode. It takes mu.
func (c *Cache) forgetReleased(inos []fs.Ino, open map[fs.Ino]bool) (ended, lowered []kernelInode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ino := range inos {
		e := c.entries[ino]
		keep, leaving := c.holder.Leaving(ino)
		if e == nil || !leaving { // the session has ended, and this may be a lease of the next one
			continue
		}
		k, cached := c.kernelInode(e), e.inKernel || open[ino]
		e.inKernel = false // until the next answer
		if keep > fs.LeaseNone {
			if cached {
				lowered = append(lowered, k)
			}
			continue
		}
		if cached {
			ended = append(ended, k)
		}
		c.releasing[ino].entry, c.releasing[ino].attr = e, k.attr
		c.removeEntry(e)
	}
	return ended, lowered
}

// releaseDropped releases the leases whose pages the kernel has dropped completely. It returns the
// others, unless this was the last attempt. It takes mu.
func (c *Cache) releaseDropped(inos []fs.Ino, last bool) (left []fs.Ino, cached []kernelInode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ino := range inos {
		r := c.releasing[ino]
		if r.again && !last {
			left, cached = append(left, ino), append(cached, kernelInode{ino, r.attr})
			continue
		}
		if r.again {
			c.cfg.Logger.Warn("a program reads a mapped file faster than the kernel drops it; releasing its lease nevertheless", "ino", ino)
		}
		delete(c.releasing, ino)
		c.hooks.Released(ino)
		if answer, ok := c.holder.GiveBack(ino); ok {
			c.queueRelease(answer, r.lazy)
		}
	}
	c.changed.Announce()
	c.beginRelease(inos) // some may have been revoked once more meanwhile, to a weaker mode
	return left, cached
}

// queueRelease has the next keepalive tell the leader that a lease is released. That keepalive is
// sent at once, unless lazy is true.
func (c *Cache) queueRelease(r fs.LeaseRelease, lazy bool) {
	if c.released = append(c.released, r); !lazy || len(c.released) >= releasedMax {
		signal(c.due)
	}
}
