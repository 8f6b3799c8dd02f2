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
	// TryClose and FinishReleaseAndEvict.
	Release func(inos []fs.Ino)
	// IsOpen reports whether a program has an inode open.
	IsOpen func(fs.Ino) bool
	// IsClean reports whether the lease on an inode can be released without a flush of data. It may
	// be nil.
	IsClean func(fs.Ino) bool
	// FlushStores flushes what the kernel has written back of a file's mappings, and waits for
	// that.
	FlushStores func(fs.Ino)
	// Released is called just before a lease is released. It must neither block nor call the cache.
	// It may be nil.
	Released func(fs.Ino)
}

// releaser takes leases through the steps of their release.
type releaser struct {
	*table
	kernel     *kernelCache
	keepalives *keepalives
	hooks      Hooks
	releasing  map[fs.Ino]*release
	yields     yields
	drops      uint64   // how often the kernel has been told to drop pages
	frozen     []fs.Ino // see Freeze

	unflushedGuesses []fs.Revocation // see TakeUnflushedGuesses
}

// SetHooks sets all hooks, once, before other goroutines use the cache.
func (rl *releaser) SetHooks(h Hooks) { rl.hooks = h }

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
func (rl *releaser) Release(inos []fs.Ino, lazy bool) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	for _, ino := range rl.release(inos) {
		rl.releasing[ino].lazy = lazy
	}
}

// ReleaseLapsed must be called in a courteous session before its leases are renewed or reclaimed; see
// lease.Holder.Lapse. It begins to release the leases that the leader may have taken, and reports
// whether there are any. The leader takes no leases on files: the kernel may have pages of these.
func (rl *releaser) ReleaseLapsed() bool {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	void := rl.holder.Lapse(rl.cfg.Boottime(), func(ino fs.Ino) bool {
		a, known := rl.records.Attr(ino)
		return !known || a.IsDir()
	})
	rl.beginRelease(void)
	return len(void) > 0
}

// ReleaseIfCommitted begins to release a lease, unless the journal has operations on the inode.
func (rl *releaser) ReleaseIfCommitted(ino fs.Ino) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if rl.pending[ino] == nil {
		rl.release([]fs.Ino{ino})
	}
}

// release returns the leases whose release begins with this call.
func (rl *releaser) release(inos []fs.Ino) (begun []fs.Ino) {
	for _, ino := range inos {
		rl.holder.Unwanted(ino, fs.LeaseNone)
	}
	return rl.beginRelease(inos)
}

// revoke begins to release leases. The optional ones come first: the leader grants those that are
// free at the moment when it gets the others.
func (rl *releaser) revoke(binding, optional []fs.Revocation) {
	held := rl.yield(optional)
	for _, r := range binding {
		if ack, notHeld := rl.holder.Recalled(r); notHeld {
			rl.keepalives.awaitConfirmation()
			rl.keepalives.queueRelease(ack, false)
			continue
		}
		rl.noteRevoked(r)
		if running := rl.releasing[r.Ino]; running != nil {
			running.lazy = false
		}
		if rl.cfg.Mappings.Has(r.Ino) { // programs may store to the pages that the kernel has, so none may stay
			rl.holder.Unwanted(r.Ino, fs.LeaseNone)
		}
		held = append(held, r.Ino)
	}
	rl.beginRelease(held)
}

// beginRelease begins to release those of some leases that have to be released, and are not being
// released already. It returns these.
func (rl *releaser) beginRelease(inos []fs.Ino) (begun []fs.Ino) {
	begun = rl.markReleasing(inos)
	if len(begun) > 0 {
		rl.hooks.Release(begun)
	}
	return begun
}

// markReleasing is beginRelease for a caller that does the work of Hooks.Release itself.
func (rl *releaser) markReleasing(inos []fs.Ino) (begun []fs.Ino) {
	for _, ino := range inos {
		if rl.isLeaving(ino) && rl.releasing[ino] == nil {
			rl.releasing[ino] = &release{}
			if e := rl.entries[ino]; e != nil {
				e.releases++
				e.isOpenOnlyHere = false
			}
			begun = append(begun, ino)
		}
	}
	if len(begun) > 0 {
		rl.changed.Announce()
	}
	return begun
}

// IsReleasing reports whether the lease on an inode is being released.
func (rl *releaser) IsReleasing(ino fs.Ino) bool {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return rl.releasing[ino] != nil
}

// AnyReleasing reports whether any lease is being released.
func (rl *releaser) AnyReleasing() bool {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return len(rl.releasing) > 0
}

// IsUnused reports whether no change is in progress under a lease that has to be released. If there
// is one, retry is closed when it is worth looking again.
func (rl *releaser) IsUnused(ino fs.Ino) (unused bool, retry <-chan struct{}) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return !rl.isLeaving(ino) || rl.isClosable(ino), rl.changed.Next()
}

// IsClosed reports whether a lease is in the last step of its release: all changes are flushed, and
// the kernel only has to drop its cache.
func (rl *releaser) IsClosed(ino fs.Ino) bool {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	return rl.holder.Idle(ino)
}

// TryClose prevents further use of a lease before it is released. It returns false if a change is
// in progress, or if the inode still needs a flush. isClean reports whether no data is unflushed.
// It is called without the cache's lock, and only when no change can leave further data.
func (rl *releaser) TryClose(ino fs.Ino, isClean func(fs.Ino) bool) bool {
	if unused, _ := rl.IsUnused(ino); !unused {
		return false
	}
	clean := isClean(ino)
	rl.mu.Lock()
	defer rl.mu.Unlock()
	clean = clean && rl.pending[ino] == nil
	if keep, leaving := rl.holder.Leaving(ino); leaving && (!rl.isClosable(ino) || keep < fs.LeaseExclusive && !clean) {
		return false
	}
	rl.holder.Close(ino)
	return true
}

// FinishRelease has the kernel drop what it has cached under closed leases, and then releases them.
// mu is not held.
func (rl *releaser) FinishRelease(inos []fs.Ino) {
	ended, lowered := rl.forgetReleased(inos, rl.openAmong(inos))
	// Replies to this mount's own changes may be on their way to the kernel. They were given under
	// the exclusive leases, so the kernel drops names and attributes also of inodes that the mount
	// keeps in a weaker mode.
	rl.kernel.dropAttrs(lowered)
	for try := 1; len(inos) > 0; try++ {
		rl.kernel.dropWithPages(ended, rl.beginDrop(ended))
		rl.endDrop(ended)
		for _, k := range ended {
			rl.hooks.FlushStores(k.ino)
		}
		inos, ended = rl.releaseDropped(inos, try == dropsMax)
	}
}

// openAmong reports which inodes are open. The kernel may have pages of these even if no reply was
// valid for any time, because they are mapped. mu is not held.
func (rl *releaser) openAmong(inos []fs.Ino) map[fs.Ino]bool {
	open := make(map[fs.Ino]bool, len(inos))
	for _, ino := range inos {
		open[ino] = rl.hooks.IsOpen(ino)
	}
	return open
}

// forgetReleased forgets the records under leases that are being released. It returns what the
// kernel may have cached of inodes whose leases end, and of those that the mount keeps in a weaker
// mode. It takes mu.
func (rl *releaser) forgetReleased(inos []fs.Ino, open map[fs.Ino]bool) (ended, lowered []kernelInode) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	for _, ino := range inos {
		e := rl.entries[ino]
		keep, leaving := rl.holder.Leaving(ino)
		if e == nil || !leaving { // the session has ended, and this may be a lease of the next one
			continue
		}
		k, cached := rl.kernel.kernelInode(e), e.inKernel || open[ino]
		e.inKernel = false // until the next reply
		if keep > fs.LeaseNone {
			if cached {
				lowered = append(lowered, k)
			}
			continue
		}
		if cached {
			ended = append(ended, k)
		}
		rl.releasing[ino].entry, rl.releasing[ino].attr = e, k.attr
		rl.removeEntry(e)
	}
	return ended, lowered
}

// releaseDropped releases the leases whose pages the kernel has dropped completely. It returns the
// others, unless this was the last attempt. It takes mu.
func (rl *releaser) releaseDropped(inos []fs.Ino, last bool) (left []fs.Ino, cached []kernelInode) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	for _, ino := range inos {
		r := rl.releasing[ino]
		if r.again && !last {
			left, cached = append(left, ino), append(cached, kernelInode{ino, r.attr})
			continue
		}
		if r.again {
			rl.cfg.Logger.Warn("a file is read faster than the kernel drops its pages; releasing its lease nevertheless",
				"ino", ino)
		}
		if r.entry != nil {
			rl.cfg.Ledger.Leases.Remove(r.entry.record)
		}
		delete(rl.releasing, ino)
		if rl.hooks.Released != nil {
			rl.hooks.Released(ino)
		}
		if !r.lazy {
			rl.keepalives.awaitConfirmation()
		}
		if ack, ok := rl.holder.GiveBack(ino); ok {
			rl.keepalives.queueRelease(ack, r.lazy)
		}
	}
	rl.changed.Announce()
	rl.beginRelease(inos) // some may have been revoked once more meanwhile, to a weaker mode
	return left, cached
}

// Invalidate stops using the records of inodes, because they may be wrong, and releases their
// leases.
func (rl *releaser) Invalidate(inos []fs.Ino) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	rl.invalidate(inos)
}

func (rl *releaser) invalidate(inos []fs.Ino) {
	for _, ino := range inos {
		rl.markChanged(ino)
		if e := rl.entries[ino]; e != nil {
			e.stale = true
		}
		rl.records.Forget(ino)
	}
	rl.release(inos)
}
