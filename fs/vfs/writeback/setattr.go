package writeback

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/session"
)

// Setattr changes attributes, in order with the file's unflushed data. The caller has called
// client.Acquire, and held is its result. Only if held is true may the change wait in memory for
// the data. ErrTooManyExtents: the caller must truncate in steps.
func (w *Writer) Setattr(ctx context.Context, s fs.Setattr, held bool) (fs.Attr, error) {
	n := w.Use(s.Ino)
	defer n.Release()
	if n.isShortenedBy(&s) {
		ctx = Urgent(ctx)
	}
	unlimited := ctx
	ctx, cancel := lazycontext.WithTimeout(ctx, w.cfg.OpTimeout)
	defer cancel()
	if err := n.Lock(ctx); err != nil {
		return fs.Attr{}, err
	}
	defer n.Unlock()
	if n.Attr().Ino == 0 && !n.IsUnflushed() { // the file is closed
		r, err := Last(w.DoAcquired(unlimited, new(s))) // a copy, so that s stays on the stack
		return r.Attr, err
	}
	if _, cached := w.cache.Cached(s.Ino); !cached && held && n.IsUnflushed() { // the result has all attributes
		if _, err := n.Refresh(ctx); err != nil {
			return fs.Attr{}, err
		}
	}
	if err := session.OriginOf(ctx).MayChange(); err != nil { // unflushed data may be that of the next session
		return fs.Attr{}, err
	}
	n.observeCached()
	if a, done, err := n.setattrInMemory(ctx, s, held); done || err != nil {
		return a, err
	}
	// fsync reports lost data. It does not prevent this change.
	if _, err := n.Drain(ctx); err != nil {
		return fs.Attr{}, err
	}
	r, err := Last(w.DoAcquired(ctx, new(s)))
	if err != nil {
		return fs.Attr{}, err
	}
	return n.Observe(r.Attr), nil
}

func (n *Inode) isShortenedBy(s *fs.Setattr) bool {
	if s.Set&fs.SetSize == 0 {
		return false
	}
	cached, _ := n.w.cache.Cached(n.ino)
	return s.Size < max(cached.Size, n.Attr().Size)
}

// setattrInMemory changes attributes without a flush before the change; the operation lock is held.
// done is false if the file's data must be flushed first, or if nothing is unflushed.
func (n *Inode) setattrInMemory(ctx context.Context, s fs.Setattr, held bool) (a fs.Attr, done bool, err error) {
	w := n.w
	switch {
	case s.Set == fs.SetSize:
		if a, done = n.truncateDirty(ctx, s); done {
			return a, true, nil
		}
		n.fetchExtents(ctx, s.Size)
		defer w.startClosed()
		return n.truncateInJournal(ctx, s)
	case s.Set&fs.SetSize != 0, s.KillPriv && s.Set&^times == 0: // a pending change keeps KillPriv only in its mode
		return fs.Attr{}, false, nil
	case held && (onlyTimes(&s) || w.mayJournal() && !w.cache.MayHaveXattrs(s.Ino) && n.reserveForChown(ctx, &s)):
		// An inode with extended attributes may have an ACL, which chmod changes, too.
		a, done = n.deferSetattr(ctx, s)
		return a, done, nil
	}
	return fs.Attr{}, false, nil
}

// truncateDirty handles a truncation that removes only dirty data and leaves dirty data at the end
// of the file, as when a linker has written too much. Dropping that data is enough. done is false
// for any other truncation.
func (n *Inode) truncateDirty(ctx context.Context, s fs.Setattr) (a fs.Attr, done bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := n.w
	flushed, _, ok := w.cache.Attr(n.ino)
	if !ok || !w.cache.Holds(n.ino, fs.LeaseExclusive) || !w.mayJournal() || len(n.inFlight) > 0 ||
		max(flushed.Size, n.attr.Size) > s.Size || s.Size == 0 || !n.dirty.Has(s.Size-1) {
		return fs.Attr{}, false
	}
	cut, removed := n.dirty.Cut(s.Size), n.removes
	w.budget.Give(cut)
	if n.removePrivileges(Capabilities); s.KillPriv {
		n.removePrivileges(SetID)
	}
	n.noteModified(s.Time)
	if cut > 0 || n.removes != removed {
		n.logCut(requestOf(ctx), s)
	}
	w.redo.Touch(n.ino, n.mtime)
	n.logPending(0)
	return n.mergedAttr(), true
}

// fetchExtents fetches the extents from an offset on, unless they are cached. With them the mount
// can truncate the file in the journal, which is much faster than a commit at the leader.
func (n *Inode) fetchExtents(ctx context.Context, from uint64) {
	w := n.w
	layout, unknown, _ := w.cache.Layout(n.ino, fs.Range{From: from, To: fs.SizeMax})
	if layout == nil && w.cache.Holds(n.ino, fs.LeaseShared) { // the reply also brings a missing record
		if _, err := w.client.FetchLayoutAround(ctx, n.ino, fs.Range{From: unknown, To: unknown + 1}); err != nil {
			w.log.Debug("the layout of a file to be truncated is not known", "ino", n.ino, "err", err)
		}
	}
}

// truncateInJournal journals a truncation that removes all of the file's unflushed data, and drops
// that data. done is false if there is no such data, if the leader must decide, or if some data
// remains: that data must be flushed first, because a crash must not leave the truncation without
// it.
func (n *Inode) truncateInJournal(ctx context.Context, s fs.Setattr) (a fs.Attr, done bool, err error) {
	w := n.w
	w.packMu.Lock()
	defer w.packMu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.inFlight) > 0 || len(n.dirty) == 0 || n.dirty[0].Off < s.Size || !w.mayJournal() {
		return fs.Attr{}, false, nil
	}
	op := s
	op.KillPriv = s.KillPriv || n.removes&SetID != 0 // the write that would clear the bits is dropped
	results, obstacle, err := w.tryApply(ctx, []fs.Op{&op}, nil)
	if obstacle != nil || err != nil {
		return fs.Attr{}, false, err
	}
	n.keepIfNewest(results[0].Attr)
	if s.KillPriv {
		n.clearPendingSetID()
	}
	w.budget.Give(n.dirty.Cut(s.Size))
	w.redo.Remove(n.takeEntries(nil)...)
	n.resetRemovesIfClean()
	n.noteModified(s.Time) // pending times must not set the mtime back
	n.updateTracked()
	return n.mergedAttr(), true, nil
}

// ChangeACL is Do for an operation that changes the access ACL of an inode. If possible it leaves
// the file's data unflushed.
func (w *Writer) ChangeACL(ctx context.Context, ino fs.Ino, op fs.Op) (fs.Result, error) {
	ctx = w.client.Begin(ctx)
	n := w.Use(ino)
	defer n.Release()
	if _, inFlight, _ := n.backlog(); inFlight > 0 { // on a slow link this takes longer than withInode allows
		if _, err := n.flushWithLoss(ctx); err != nil {
			return fs.Result{}, err
		}
	}
	if err := w.awaitJournal(ctx); err != nil {
		return fs.Result{}, err
	}
	return w.withInode(ctx, ino, func(ctx context.Context, n *Inode) (fs.Result, error) {
		if r, done, err := n.changeACLInJournal(ctx, op); done {
			w.startClosed()
			return r, err
		}
		return n.doDrained(ctx, op)
	})
}

// changeACLInJournal changes the ACL of a file without flushing its data. An ACL changes the mode,
// too. So a pending mode and owner go into the journal before the ACL, because they would overwrite
// the new mode later. done is false if the file must be flushed first: the reply to an in-flight
// flush would restore the old mode, and data that clears set-id bits must be committed before a new
// mode.
func (n *Inode) changeACLInJournal(ctx context.Context, op fs.Op) (r fs.Result, done bool, err error) {
	n.mu.Lock() // no flush of the file can begin
	defer n.mu.Unlock()
	ops, rest := []fs.Op{op}, n.pending
	if p := n.pending; p != nil && p.Set&^times != 0 {
		mode, later := *p, *p
		mode.Ino, mode.Set, later.Set = n.ino, p.Set&^times, p.Set&times
		ops, rest = []fs.Op{&mode, op}, &later
	}
	if len(n.inFlight) > 0 || len(ops) > 1 && n.removes&SetID != 0 || !n.w.mayJournal(ops...) ||
		n.hasRightsOfOthers(session.ActorOf(ctx)) {
		return fs.Result{}, false, nil
	}
	results, obstacle, err := n.w.tryApply(ctx, ops, nil)
	if obstacle != nil || err != nil {
		return fs.Result{}, obstacle == nil, err
	}
	r = results[len(results)-1]
	n.keepIfNewest(r.Attr)
	n.pending = rest
	n.keepCtime(&r.Attr)
	n.logPending(0)
	return r, true, nil
}

const owners = fs.SetUID | fs.SetGID

// flushPendingChown is called before space is reserved for a write; the operation lock is held. A pending
// change of the owner or group is committed after all dirty data. So the old ones would pay for the write.
func (n *Inode) flushPendingChown(ctx context.Context) error {
	n.mu.Lock()
	changes := n.isChown(n.pending)
	n.mu.Unlock()
	if !changes {
		return nil
	}
	_, err := n.Drain(ctx) // fsync reports lost data
	return err
}

// hasUnflushedChown reports whether a change of the owner or group is buffered or in flight.
func (n *Inode) hasUnflushedChown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isChown(n.pending) || slices.ContainsFunc(n.inFlight, func(p *part) bool { return n.isChown(p.set) })
}

// isChown reports whether s changes the owner or group. s may be nil.
func (c *changes) isChown(s *fs.Setattr) bool {
	return s != nil && s.Set&owners != 0 && (s.UID != c.attr.UID || s.GID != c.attr.GID)
}

// onlyTimes reports whether s changes nothing but times, as utimes(2) does. tar and rsync do that
// to every file that they write.
func onlyTimes(s *fs.Setattr) bool { return s.Set != 0 && s.Set&^times == 0 && !s.KillPriv }

// deferSetattr makes s pending, so that it is committed with the file's data. s must not set the
// size. ok is false if nothing is unflushed, or if the request's session has ended.
func (n *Inode) deferSetattr(ctx context.Context, s fs.Setattr) (a fs.Attr, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gone || !n.unflushed() || session.OriginOf(ctx).MayChange() != nil {
		return fs.Attr{}, false
	}
	if by := session.ActorOf(ctx); s.Set&^times != 0 {
		if n.hasRightsOfOthers(by) {
			return fs.Attr{}, false
		}
		n.rightsBy = by
	}
	n.addPending(s, requestOf(ctx))
	return n.mergedAttr(), true
}

// addPending is deferSetattr without its checks; mu is held.
func (n *Inode) addPending(s fs.Setattr, request redo.Request) {
	if !n.isDirty() {
		n.dirtiedAt = n.w.cfg.Now()
	}
	n.setPending(s)
	n.logPending(request)
}

// keepCtime makes the ctime in a result pending, so that the flush of older data does not set it back;
// mu is held.
func (n *Inode) keepCtime(a *fs.Attr) {
	if a.Ino == n.ino && !n.gone && n.unflushed() {
		n.addPending(fs.Setattr{Ino: n.ino, Time: a.Ctime}, 0)
	}
}

// applyAfterData is tryApply and keepCtime in one step, so that no flush ends between them. It locks
// the inodes in ascending order.
func (w *Writer) applyAfterData(ctx context.Context, ops []fs.Op, needs Data) ([]fs.Result, *cache.Obstacle, error) {
	var files []*Inode
	if _, creates := ops[0].(*fs.Create); (!creates || len(ops) > 1) && w.AnyUnflushed() {
		for _, ino := range w.cache.ChangedBy(ops...) {
			if n := w.useIfPresent(ino); n != nil {
				defer n.Release()
				n.mu.Lock()
				defer n.mu.Unlock()
				files = append(files, n)
			}
		}
	}
	results, obstacle, err := w.tryApply(ctx, ops, needs)
	for _, n := range files {
		for i := range results {
			for _, a := range [...]*fs.Attr{&results[i].Attr, &results[i].Replaced} {
				if a.Nlink > 0 {
					n.keepCtime(a)
				}
			}
		}
	}
	return results, obstacle, err
}

// flushOlderData flushes the files whose ctime the leader is about to set, unless they lose their last
// name. keepCtime would come too late if a flush ended before the reply. fsync reports lost data.
func (w *Writer) flushOlderData(ctx context.Context, ops []fs.Op) error {
	inos := journal.InosOf(ops...)
	isLinked := func(n *Inode) bool { return n.Attr().Nlink > 1 }
	for i, op := range ops {
		// In a transaction with two renames, the first moves an existing file out of the way. That
		// file needs a flush here: the caller waits only for the data of the second rename's file.
		if aside, ok := op.(*fs.Rename); ok && slices.ContainsFunc(ops[i+1:], isRename) && w.AnyUnflushed() {
			a, _, _ := w.client.Lookup(ctx, aside.Parent, aside.Name) // the operation itself reports an error
			inos = append(inos, a.Ino)
		}
		if e := op.Effects(); len(e.Names) > 0 && !e.NewNames && slices.ContainsFunc(w.dirty.all(), isLinked) {
			removed := e.Names[len(e.Names)-1]                         // of a rename, the target
			a, _, _ := w.client.Lookup(ctx, removed.Dir, removed.Name) // the operation itself reports an error
			if a.Nlink > 1 {
				inos = append(inos, a.Ino)
			}
		}
	}
	for _, ino := range slices.DeleteFunc(inos, w.isClean) {
		var err error
		w.ifInUse(ino, func(n *Inode) { err = n.flushCtime(ctx) })
		if err != nil {
			return err
		}
	}
	return nil
}

// flushCtime commits the file's buffered changes, so that they cannot overwrite a newer ctime later.
// The first flush does not block writers. If keepCtime buffers an old ctime during that flush,
// a second flush follows under the operation lock.
func (n *Inode) flushCtime(ctx context.Context) error {
	ctime := max(n.Attr().Ctime, fs.TimeOf(n.w.cfg.Now())) // the reply to an earlier change may be on its way
	if _, err := n.flushWithLoss(ctx); err != nil || !n.IsUnflushed() || n.Attr().Ctime > ctime {
		return err
	}
	if err := n.w.waitWithProgress(ctx, n.op.LockUrgently); err != nil {
		return err
	}
	defer n.Unlock()
	_, err := n.Drain(ctx)
	return err
}
