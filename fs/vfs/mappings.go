package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/session"
)

// Stores through writable mappings reach this mount only when the kernel writes pages back. This
// file decides when the kernel must do so: before a lease on the file is released, and before a
// write lock is released. See DESIGN.md, "Stores through mappings".

// ReadPages is Read for a front end that keeps the answer as cached pages. data has the bytes in
// order: some are in p, and the others in memory that the caller must not change. covered reports that
// the front end will be told to drop the pages before anybody changes the file. If it is false, the
// front end must drop them soon by itself.
func (h *Handle) ReadPages(ctx context.Context, p []byte, off uint64) (data [][]byte, covered bool, err error) {
	if err := h.usable(); err != nil {
		return nil, false, err
	}
	f, n, entered := h.f, h.n, h.f.leases.dropsBegun()
	if !n.hasWriters() {
		return h.readCovered(ctx, p, off, entered)
	}
	defer f.mappings.BeginRead(n.ino, entered)() // before the lease counts, so that an event that arrives then finds the read
	data, covered, session, err := h.readCoveredInSession(ctx, p, off, entered)
	if err != nil {
		return nil, false, err
	}
	if f.mappings.Given(n.ino, &mapped.Read{Session: session, Moment: entered, Off: off, Length: len(p), Data: data,
		Alone: covered && f.leases.isAlone(n.ino), Covered: covered}) {
		f.writeBackSoon(n.ino)
	}
	return data, covered, nil
}

// readCoveredInSession is readCovered that returns the session under which everything was read. If
// the session ends meanwhile, it reads again under the next.
func (h *Handle) readCoveredInSession(ctx context.Context, p []byte, off, entered uint64) (data [][]byte, covered bool, session *session.Session, err error) {
	for {
		if session, err = h.session(ctx); err != nil {
			return nil, false, nil, fmt.Errorf("read inode %d: %w", h.n.ino, err)
		}
		if data, covered, err = h.readCovered(ctx, p, off, entered); err != nil || !session.Ended() {
			return data, covered, session, err
		}
	}
}

// session waits for a session, but not for ever. Calls under the session have their own time
// limits.
func (h *Handle) session(ctx context.Context) (*session.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	return h.f.sessions.Wait(ctx)
}

// hasWriters reports whether programs can store to mappings of the file.
func (n *inode) hasWriters() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writers > 0
}

// forgetMappings is called when a handle has been released and its locks are unlocked. If no handle
// is left, the kernel has written all mappings back.
func (n *inode) forgetMappings(f *FS) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.handles == 0 {
		f.mappings.Forget(n.ino)
	}
}

// isAlone reports whether the mount has an exclusive lease on an inode and has not been asked to
// release it.
func (l *leases) isAlone(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, leaving := l.holder.Leaving(ino)
	return !leaving && l.holder.Held(ino).Mode == fs.LeaseExclusive
}

// WritePages is Write for pages of a shared mapping that the front end's kernel writes back. Only
// the bytes that programs have changed are written. It waits for no other mount's lease: the kernel
// holds the pages locked, and others may wait for them. Without an exclusive lease, one is acquired
// afterwards, in the background; Fsync and Unlock wait for that. It does not wait for free space
// either; Fsync reports if there was none.
func (h *Handle) WritePages(ctx context.Context, p []byte, off uint64) (int, error) {
	if err := h.canWrite(); err != nil {
		return 0, err
	}
	f, n := h.f, h.n
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	uses, _, _ := f.leases.beginChange([]fs.Ino{n.ino}, nil)
	defer func() { f.leases.endChange(uses) }()
	if err := h.writeChanged(ctx, p, off, uses != nil); err != nil {
		return 0, err
	}
	switch {
	case f.nodes.limited():
		n.setUnreserved(true)
		f.launch([]*inode{n}, (*dirty.Segments).TakeAll)
	case uses == nil && !f.leases.isExclusive(n.ino) && !f.leases.isReleasing(n.ino): // otherwise the data is flushed before the lease is released
		f.writeBackSoon(n.ino)
	}
	return len(p), nil
}

// scatteredMin is from how many changed parts on one WRITE is written as a whole. Written one by
// one, they would make as many extents.
const scatteredMin = 8

// writeChanged takes into memory what programs have stored in pages that the kernel writes back.
// alone reports an exclusive lease on the file.
func (h *Handle) writeChanged(ctx context.Context, p []byte, off uint64, alone bool) error {
	n := h.n
	if err := n.lock(ctx); err != nil {
		return err
	}
	defer n.unlock()
	changed, err := h.f.mappings.Changed(n.ino, off, p)
	if err != nil {
		return fmt.Errorf("write back a mapping of inode %d: %w", n.ino, err)
	}
	if alone && len(changed) > scatteredMin {
		if p, err = h.merged(ctx, p, off, changed); err != nil {
			return err
		}
		changed = []fs.Range{{From: changed[0].From, To: changed[len(changed)-1].To}}
	}
	for _, s := range changed {
		if _, err := n.write(ctx, h.f, p[s.From-off:s.To-off], s.From, 0, nil); err != nil {
			return err
		}
	}
	return nil
}

// merged returns the file's bytes at off with the changed parts of p put over them. Nobody else
// changes the file meanwhile.
func (h *Handle) merged(ctx context.Context, p []byte, off uint64, changed []fs.Range) ([]byte, error) {
	whole := make([]byte, len(p))
	_, err := h.f.refresh(ctx, h.n)
	if err == nil {
		_, err = h.n.read(ctx, h.f, whole, off, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("write back a mapping of inode %d: %w", h.n.ino, err)
	}
	for _, s := range changed {
		copy(whole[s.From-off:s.To-off], p[s.From-off:s.To-off])
	}
	return whole, nil
}

func (l *leases) isExclusive(ino fs.Ino) bool { return l.allExclusive([]fs.Ino{ino}) }

// isReleasing reports whether the lease on an inode is being released.
func (l *leases) isReleasing(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.releasing[ino] != nil
}

// writeBack has the kernel write back and drop its pages of a file while the mount has an exclusive
// lease on it. So other mounts see all of the stores or none, and have dropped their own pages
// before they see any.
func (f *FS) writeBack(ctx context.Context, ino fs.Ino) error {
	for {
		done, err := f.acquireOne(ctx, ino)
		if err != nil {
			return fmt.Errorf("write back mappings of inode %d: %w", ino, err)
		}
		dropped := f.dropPages(ino)
		done()
		if dropped {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("write back mappings of inode %d: %w", ino, fs.Unavailable(ctx.Err()))
		}
	}
}

// dropPages has the front end drop its pages of one file, and reports whether they are all gone.
func (f *FS) dropPages(ino fs.Ino) bool {
	pass := f.leases.beginDrop(nil)
	if kernel := f.leases.front(); kernel != nil && !kernel.DropPages(ino) {
		return false
	}
	f.mappings.Dropped(ino, pass)
	return true
}

// writeBackSoon is writeBack in the background.
func (f *FS) writeBackSoon(ino fs.Ino) {
	if !f.mappings.BeginWriteBack(ino) {
		return
	}
	if !f.spawn(func() {
		defer f.mappings.EndWriteBack(ino)
		ctx, cancel := context.WithTimeout(f.life, f.cfg.OpTimeout)
		defer cancel()
		if err := f.writeBack(ctx, ino); err != nil {
			f.log.Warn("stores through a mapping are not visible to other mounts yet", "ino", ino, "err", err)
		}
	}) {
		f.mappings.EndWriteBack(ino)
	}
}

// droppedPages records which files' pages the front end has dropped: all of told except kept.
func (f *FS) droppedPages(told []kernelEntry, kept map[fs.Ino]bool, pass uint64) {
	for _, k := range told {
		if !kept[k.ino] {
			f.mappings.Dropped(k.ino, pass)
		}
	}
}

// flushStores flushes what the kernel wrote back of mappings while their leases were being
// released. Whoever gets the leases next must find it.
func (f *FS) flushStores(told []kernelEntry) {
	for _, k := range told {
		n := f.table.peek(k.ino)
		if n == nil {
			continue
		}
		wait := callBackoff
		for n.isUnflushed() && f.life.Err() == nil {
			err := f.flushInOrder(f.life, n)
			if err == nil {
				break
			}
			f.log.Warn("what programs have stored in a mapping cannot be flushed yet, and another mount waits for it", "ino", k.ino, "err", err)
			_ = wait.Sleep(f.life)
		}
		f.table.release(n)
	}
}

// flushInOrder flushes first what this mount has written to other files, and then n. Programs use a
// mapping to tell others what they have written elsewhere: SQLite's says how much of the log is
// valid. If this mount dies in between, others must not find the second without the first. Lost
// data is reported by fsync.
func (f *FS) flushInOrder(ctx context.Context, n *inode) error {
	others := slices.DeleteFunc(f.dirty.all(), func(other *inode) bool { return other == n })
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	if _, err := await(ctx, f.launchFor(ctx, others, (*dirty.Segments).TakeAll)); err != nil {
		return err
	}
	_, err := n.flush(ctx, f)
	return err
}

// shareWritten makes visible to other mounts what o has written to n, and stored in mappings of n,
// before o unlocks l's range. If other mounts have the file open, stores are durable then, too:
// SQLite there would write over committed rows if it saw an older index. After an error o must keep
// a write lock, and the call may be repeated. Lost data is no error here: fsync and close report
// it.
func (f *FS) shareWritten(n *inode, o *locktable.Owner, l *fs.Lock) error {
	guards, shared := f.locks.HoldsWrite(o, l.Start, l.End)
	ctx, cancel := context.WithTimeout(f.life, f.cfg.OpTimeout)
	defer cancel()
	var err error
	if guards && f.othersNeedStores(n, shared) {
		err = f.flushMappings(ctx, n)
	}
	if err == nil {
		err = n.flushed(ctx, f)
	}
	if err == nil && guards {
		err = f.awaitStrayPages(ctx, n)
	}
	if err == nil || errors.Is(err, fs.ErrStale) { // nobody else uses a file that is removed
		return nil
	}
	if guards && fs.MayRetry(err) {
		return fmt.Errorf("other mounts cannot see yet what was written to inode %d under a lock: %w", n.ino, err)
	}
	f.log.Warn("a lock is given up, but other mounts do not see all that was written under it", "ino", n.ino, "err", err)
	return nil
}

// hasSharedAll reports whether shareWritten has nothing to do. It never waits.
func (f *FS) hasSharedAll(n *inode, o *locktable.Owner, l *fs.Lock) bool {
	guards, shared := f.locks.HoldsWrite(o, l.Start, l.End)
	if guards && f.othersNeedStores(n, shared) || f.leases.isPending(n.ino) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.unflushed() && !n.strayPages
}

// othersNeedStores reports whether the kernel may have stores to mappings of n that other mounts must
// see after an unlock. openElsewhere says that another mount has the file open.
func (f *FS) othersNeedStores(n *inode, openElsewhere bool) bool {
	return f.mappings.HasTwins(n.ino) || openElsewhere && f.mappings.Has(n.ino)
}

// flushMappings makes durable what programs have stored in mappings of n.
func (f *FS) flushMappings(ctx context.Context, n *inode) error {
	if err := f.writeBack(ctx, n.ino); err != nil {
		return err
	}
	return f.flushInOrder(ctx, n)
}

// shareStores is called before the leader can let another mount lock a file that was delegated to
// this one. Until now, unlocking has left in the kernel what was stored in mappings of the file.
// After an error the call may be repeated. Lost data is no error here, as in shareWritten.
func (f *FS) shareStores(ctx context.Context, ino fs.Ino) error {
	n := f.table.peek(ino)
	if n == nil {
		return nil
	}
	defer f.table.release(n)
	if !f.mappings.Has(ino) {
		return nil
	}
	if err := f.flushMappings(ctx, n); err != nil && fs.MayRetry(err) {
		return fmt.Errorf("other mounts cannot see yet what was stored in a mapping of inode %d: %w", ino, err)
	}
	return nil
}

// dropUncovered has the kernel drop pages that it got without a lease. A program that has just been
// granted a lock must see what was stored before. A page that is on its way to the kernel may be
// such a page, too. A signal does not end the call, because the program has the lock already.
func (f *FS) dropUncovered(ino fs.Ino) error {
	reads, cancel := context.WithTimeout(f.life, waitsMax*f.cfg.OpTimeout) // no read takes longer than this
	defer cancel()
	if err := f.mappings.AwaitReads(reads, ino); err != nil {
		return fmt.Errorf("a page of inode %d is still being read: %w", ino, err)
	}
	ctx, cancel := context.WithTimeout(f.life, f.cfg.OpTimeout)
	defer cancel()
	for f.mappings.MayBeStale(ino) && !f.dropPages(ino) {
		if ctx.Err() != nil || f.life.Err() != nil {
			return fmt.Errorf("the kernel does not drop old pages of inode %d: %w", ino, fs.ErrUnavailable)
		}
	}
	return nil
}
