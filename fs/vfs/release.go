package vfs

import (
	"dfs/fs"
)

// A lease is released in steps; see package fs/lease. First, no change may be in progress under it,
// and an exclusive lease needs a flush. Then the records are forgotten, here and in the kernel. The
// next keepalive tells the leader.

// revoked takes in revocations from the leader. It does not wait.
func (f *FS) revoked(list []fs.Revocation) {
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	var begun []fs.Ino
	for _, r := range list {
		if a, now := l.holder.Recalled(r); now {
			l.queueRelease(a, false)
			continue
		}
		if g := l.releasing[r.Ino]; g != nil {
			g.mayWait = false
		}
		if f.mappings.Has(r.Ino) { // programs may store to the pages that the kernel has, so none may stay
			l.holder.Unwanted(r.Ino, fs.LeaseNone)
		}
		begun = l.beginRelease(begun, r.Ino)
	}
	f.releaseSoon(begun)
}

// releaseSurplus releases the least recently used leases if there are too many.
func (f *FS) releaseSurplus() {
	f.leases.mu.Lock()
	defer f.leases.mu.Unlock()
	f.releaseLeases(f.leases.surplus())
}

// releaseLeases releases leases that were not revoked, and returns those whose release begins with
// this call. leases.mu is held.
func (f *FS) releaseLeases(inos []fs.Ino) (begun []fs.Ino) {
	l := f.leases
	for _, ino := range inos {
		l.holder.Unwanted(ino, fs.LeaseNone)
		begun = l.beginRelease(begun, ino)
	}
	f.releaseSoon(begun)
	return begun
}

// beginRelease adds an inode to a list if its lease has to be released, and is not being released
// already. mu is held.
func (l *leases) beginRelease(list []fs.Ino, ino fs.Ino) []fs.Ino {
	if _, leaving := l.holder.Leaving(ino); !leaving || l.releasing[ino] != nil {
		return list
	}
	l.releasing[ino] = &release{}
	l.changed.Announce()
	return append(list, ino)
}

// releaseSoon releases leases in the background.
func (f *FS) releaseSoon(inos []fs.Ino) {
	if len(inos) == 0 {
		return
	}
	ok := f.spawn(func() {
		left := f.releaseReady(inos)
		f.offloadForOthers(left)
		if len(left) > 0 && f.commitJournal(f.life, left...) == nil { // one transaction for all
			left = f.releaseReady(left)
		}
		for _, ino := range left {
			if !f.spawn(func() { f.releaseOne(ino) }) {
				return
			}
		}
	})
	if !ok {
		return // the mount is being closed, and all leases end with its session
	}
}

// releaseReady releases the leases that nobody uses and that need no flush. It returns the others.
func (f *FS) releaseReady(inos []fs.Ino) (left []fs.Ino) {
	var now []fs.Ino
	for _, ino := range inos {
		if _, ready := f.leases.isUnused(ino); ready && f.leases.tryClose(ino, f.isClean(ino)) {
			now = append(now, ino)
		} else {
			left = append(left, ino)
		}
	}
	if len(now) > 0 {
		f.dropAndRelease(now)
	}
	return left
}

// isClean reports whether no data of an inode has to be flushed or moved out of the metadata.
func (f *FS) isClean(ino fs.Ino) bool {
	if f.offloads.has(ino) {
		return false
	}
	n := f.unflushed(ino)
	if n != nil {
		f.table.release(n)
	}
	return n == nil
}

// tryClose prevents further use of a lease before it is released. It returns false if a change is
// in progress, or if an exclusive lease still needs a flush. The caller has determined clean after
// it saw that the lease is not in use: a change may leave something to flush.
func (l *leases) tryClose(ino fs.Ino, clean bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	clean = clean && l.journal.pending[ino] == nil
	if to, leaving := l.holder.Leaving(ino); leaving && !l.holder.Closable(ino) || leaving && to < fs.LeaseExclusive && !clean {
		return false
	}
	l.holder.Close(ino)
	return true
}

// releaseOne releases a lease after waiting for changes in progress and for a flush.
func (f *FS) releaseOne(ino fs.Ino) {
	wait := callBackoff
	for f.life.Err() == nil {
		changed, ready := f.leases.isUnused(ino)
		if !ready {
			select {
			case <-changed:
			case <-f.life.Done():
			}
			continue
		}
		if f.offloads.has(ino) {
			n := f.table.get(ino)
			f.reload(f.life, n)
			f.table.release(n)
		}
		var err error
		if n := f.table.peek(ino); n != nil {
			_, err = n.flush(f.life, f)
			f.table.release(n)
		} else {
			err = f.commitJournal(f.life, ino)
		}
		if err != nil {
			f.log.Warn("what another mount waits for cannot be flushed yet", "ino", ino, "err", err)
			_ = wait.Sleep(f.life)
			continue
		}
		if f.leases.tryClose(ino, f.isClean(ino)) {
			f.dropAndRelease([]fs.Ino{ino})
			return
		}
	}
}

// flushProgress returns a number for keepalives that grows while data is flushed for other mounts,
// and 0 if no lease is being released. It counts all flushes, because older data uses the same link
// and goes first.
func (f *FS) flushProgress() uint64 {
	f.leases.mu.Lock()
	giving := len(f.leases.releasing)
	f.leases.mu.Unlock()
	if giving == 0 {
		return 0
	}
	return f.flow.Progress()
}

// isUnused reports whether no change is in progress under a lease that has to be released. If there
// is one, changed is closed when it is worth looking again.
func (l *leases) isUnused(ino fs.Ino) (changed <-chan struct{}, ready bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, leaving := l.holder.Leaving(ino)
	return l.changed.Next(), !leaving || l.holder.Closable(ino)
}

// dropAndRelease has the kernel drop what it has cached under some leases, and then releases them.
// They are closed (tryClose).
func (f *FS) dropAndRelease(inos []fs.Ino) {
	told, lowered := f.leases.forgetReleased(inos, f.openAmong(inos))
	// Answers to this mount's own changes may be on their way to the kernel. They were given under
	// the exclusive leases, so the kernel drops names and attributes also of inodes that the mount
	// keeps in a weaker mode.
	dropFrom(f.leases.front(), lowered, false)
	for passes := 1; ; passes++ {
		pass := f.leases.beginDrop(told)
		kept := dropFrom(f.leases.front(), told, true)
		f.leases.endDrop(told)
		f.droppedPages(told, kept, pass)
		f.flushStores(told)
		if inos, told = f.finishRelease(inos, passes == dropsBeforeReleaseMax); len(inos) == 0 {
			return
		}
	}
}

// forgetReleased forgets the records under leases that are being released. It returns what the
// kernel may have cached of inodes whose leases end (told), and of those that the mount keeps in a
// weaker mode (lowered).
func (l *leases) forgetReleased(inos []fs.Ino, open map[fs.Ino]bool) (told, lowered []kernelEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ino := range inos {
		k := l.entries[ino]
		to, leaving := l.holder.Leaving(ino)
		if k == nil || !leaving { // the session has ended, and this may be a lease of the next one
			continue
		}
		if k.inKernel || open[ino] {
			if to > fs.LeaseNone {
				lowered = append(lowered, l.kernelEntry(k))
			} else {
				told = append(told, l.kernelEntry(k))
			}
		}
		k.inKernel = false // until the next answer
		if to == fs.LeaseNone {
			l.releasing[ino].k, l.releasing[ino].attr = k, l.kernelEntry(k).attr
			l.forget(ino)
		}
	}
	return told, lowered
}

func (l *leases) front() Kernel {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.kernel
}

// finishRelease releases the leases whose pages the kernel has dropped completely. It returns the
// others, unless this was the last attempt.
func (f *FS) finishRelease(inos []fs.Ino, last bool) (left []fs.Ino, told []kernelEntry) {
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	var again []fs.Ino // revoked once more meanwhile, to a weaker mode
	for _, ino := range inos {
		g := l.releasing[ino]
		if g.again && !last {
			left, told = append(left, ino), append(told, kernelEntry{ino, g.attr})
			continue
		} else if g.again {
			f.log.Warn("a program reads a mapped file faster than the kernel drops it; giving its lease back nevertheless", "ino", ino)
		}
		delete(l.releasing, ino)
		f.offloads.take(ino) // others may write to the file now, so data that was written since tryClose stays in the metadata
		if a, ok := l.holder.GiveBack(ino); ok {
			l.queueRelease(a, g.mayWait)
		}
		again = l.beginRelease(again, ino)
	}
	l.changed.Announce()
	f.releaseSoon(again)
	return left, told
}

// openAmong reports which inodes are open. The kernel may have pages of these even if no answer was
// valid for any time, because they are mapped.
func (f *FS) openAmong(inos []fs.Ino) map[fs.Ino]bool {
	open := make(map[fs.Ino]bool)
	for _, ino := range inos {
		n := f.table.peek(ino)
		if n == nil {
			open[ino] = false
			continue
		}
		n.mu.Lock()
		open[ino] = n.handles > 0
		n.mu.Unlock()
		f.table.release(n)
	}
	return open
}

// releasesWaitingMax is how many releases may wait for the next regular keepalive.
const releasesWaitingMax = 1024

// queueRelease has the next keepalive tell the leader that a lease is released. That keepalive is
// sent at once, unless mayWait is true. mu is held.
func (l *leases) queueRelease(a fs.LeaseRelease, mayWait bool) {
	if l.releases = append(l.releases, a); mayWait && len(l.releases) < releasesWaitingMax {
		return
	}
	select {
	case l.due <- struct{}{}:
	default:
	}
}

// releasesMax bounds the released leases in one keepalive.
const releasesMax = 16384

// takeReleases returns the released leases for the next keepalive.
func (l *leases) takeReleases() []fs.LeaseRelease {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := min(len(l.releases), releasesMax)
	list := l.releases[:k:k]
	l.releases = l.releases[k:]
	if len(l.releases) > 0 {
		select {
		case l.due <- struct{}{}:
		default:
		}
	}
	return list
}
