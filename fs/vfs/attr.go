package vfs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
)

// Getattr answers from what a lease covers, or else asks the leader, and merges in what this mount
// has not flushed yet.
func (f *FS) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, _, err := f.GetattrFor(ctx, ino)
	return a, err
}

// GetattrFor is Getattr that also returns for how long the answer may be cached. An inode that has
// no name and is not open here is asked for each time: the leader may delete it, and no event tells
// of that.
func (f *FS) GetattrFor(ctx context.Context, ino fs.Ino) (fs.Attr, time.Duration, error) {
	if a, valid, ok := f.Known(ino); ok {
		return a, valid, nil
	}
	a, valid, err := f.getattrAtLeader(ctx, ino)
	if err != nil {
		return fs.Attr{}, 0, err
	}
	if f.reapable(&a) {
		f.releaseOrphan(&a)
		valid = 0
	}
	return f.localView(a), valid, nil
}

// Known is GetattrFor for attributes that need no request to the cluster.
func (f *FS) Known(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	if a, valid, ok = f.leases.attr(ino); !ok || f.reapable(&a) {
		return fs.Attr{}, 0, false
	}
	return f.localView(a), valid, true
}

// reapable reports whether the leader may delete an inode, as far as this mount knows.
func (f *FS) reapable(a *fs.Attr) bool { return a.Nlink == 0 && !f.pins.IsHeld(a.Ino) }

// getattrAtLeader asks the leader for attributes, and for a lease.
func (f *FS) getattrAtLeader(ctx context.Context, ino fs.Ino) (a fs.Attr, valid time.Duration, err error) {
	if err := f.commitJournal(ctx, ino); err != nil { // the leader may not know the inode yet
		return a, 0, err
	}
	_, err = leasedCall(ctx, f, fs.LeaseShared, func(ctx context.Context) (fs.Attr, error) { return f.meta.Getattr(ctx, ino) },
		func(answer fs.Attr, err error) {
			if _, valid, _ = f.leases.attrLocked(ino); err == nil {
				a = f.leases.newest(answer)
			}
		})
	return a, valid, err
}

// Setattr changes attributes; Ino and Time of s are set here. A truncation that cuts very many
// extents is done in several transactions. If the file has unflushed data, the other changes are
// committed together with that data, and at once. Only times may wait for the next flush
// (DESIGN.md, invariant 5).
func (f *FS) Setattr(ctx context.Context, ino fs.Ino, s fs.Setattr) (fs.Attr, error) {
	if f.ReadOnly() {
		return fs.Attr{}, fs.ErrReadOnly
	}
	if f.tasks.isStopped() {
		return fs.Attr{}, fs.ErrClosed
	}
	if s.Set&fs.SetSize != 0 && s.Size > fs.SizeMax {
		return fs.Attr{}, fs.ErrFileTooBig
	}
	if s.Set&fs.SetAtime != 0 {
		if err := f.atimes.Forget(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
	}
	done, held, err := f.acquire(ctx, []fs.Ino{ino}, nil)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	if f.leases.flags(ino)&s.ForbiddenBy() != 0 {
		return fs.Attr{}, fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	s.Ino, s.Time = ino, f.now()
	if err := f.keepSetID(ctx, &s); err != nil {
		return fs.Attr{}, err
	}
	a, err := f.setHere(ctx, s, held)
	if s.Set&fs.SetSize != 0 {
		f.mappings.Zeroed(ino, s.Size, fs.SizeMax)
	}
	f.atimes.Show(&a)
	return a, err
}

// setHere changes attributes, in order with what this mount has not flushed yet. Times may stay in
// memory only if held is true: the inode is leased to this mount alone.
func (f *FS) setHere(ctx context.Context, s fs.Setattr, held bool) (fs.Attr, error) {
	n := f.table.peek(s.Ino)
	if n == nil {
		return f.setattr(ctx, s)
	}
	defer f.table.release(n)
	ctx, cancel := lazycontext.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	if err := n.lock(ctx); err != nil {
		return fs.Attr{}, err
	}
	defer n.unlock()
	switch {
	case s.Set == fs.SetSize:
		return n.truncate(ctx, f, s)
	case s.Set&fs.SetSize != 0: // drained first, below
	case held && (onlyTimes(&s) || f.mayApply(nil) && !f.leases.mayHaveXattrs(s.Ino) && n.mayChown(ctx, f, &s)): // chmod changes the ACL, too
		if a, ok := n.setLater(f, s); ok {
			return a, nil
		}
	default:
		if a, err := n.setWithData(ctx, f, s); a.Ino != 0 || err != nil {
			return a, err
		}
	}
	// Lost data is reported by fsync. The change asked for here can be made nevertheless.
	if _, err := n.drain(ctx, f); err != nil {
		return fs.Attr{}, err
	}
	a, err := f.setattr(ctx, s)
	if err != nil {
		return fs.Attr{}, err
	}
	return n.observe(f, a), nil
}

// truncate sets the size. The operation lock is held. Earlier writes are flushed first, because a
// crash must not leave the truncation without them. Only if all unflushed data would be cut off, it
// is dropped instead.
func (n *inode) truncate(ctx context.Context, f *FS, s fs.Setattr) (fs.Attr, error) {
	if a, done := n.cutDirty(f, s); done {
		return a, nil
	}
	n.learnExtents(ctx, f, s.Size)
	a, done, err := n.truncateDirty(f, s)
	if done || err != nil {
		f.startClosed()
		return a, err
	}
	// Lost data is reported by fsync. The change asked for here can be made nevertheless.
	if _, err := n.drain(ctx, f); err != nil {
		return fs.Attr{}, err
	}
	if a, err = f.setattr(ctx, s); err != nil {
		return fs.Attr{}, err
	}
	return n.observe(f, a), nil
}

// cutDirty truncates a file to a size at which only unflushed data ends, as a linker does that has
// written too much. Then it is enough to drop the data behind that. done is false if there is more
// to do.
func (n *inode) cutDirty(f *FS, s fs.Setattr) (a fs.Attr, done bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	flushed, _, ok := f.leases.attr(n.ino)
	if !ok || !f.leases.holds(n.ino, fs.LeaseExclusive) || !f.mayApply(nil) || n.durable || len(n.flights) > 0 ||
		max(flushed.Size, n.attr.Size) > s.Size || s.Size == 0 || !n.dirty.Has(s.Size-1) {
		return fs.Attr{}, false
	}
	f.budget.Give(n.dirty.Cut(s.Size))
	if n.removes |= capabilities; s.KillPriv {
		n.removes |= setID
		n.killPending()
	}
	n.changedAt(s.Time)
	return n.view(), true
}

// learnExtents asks the leader for the extents from an offset on, if this mount does not know them.
// With them the mount can truncate the file itself, which is much faster than a commit at the
// leader.
func (n *inode) learnExtents(ctx context.Context, f *FS, from uint64) {
	lay, unknown, _ := f.leases.layout(n.ino, fs.Range{From: from, To: fs.SizeMax})
	if lay == nil && f.leases.holds(n.ino, fs.LeaseShared) { // the answer also brings a missing record
		if _, err := f.layoutAtLeader(ctx, n, unknown); err != nil {
			f.log.Debug("the layout of a file to be truncated is not known", "ino", n.ino, "err", err)
		}
	}
}

// truncateDirty sets the size of a file in the records of this mount, and drops its unflushed data.
// done is false if there is no such data, if some of it lies below the new size, or if the leader
// must truncate the file.
func (n *inode) truncateDirty(f *FS, s fs.Setattr) (a fs.Attr, done bool, err error) {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	r := f.sessions.Get()
	if len(n.flights) > 0 || len(n.dirty) == 0 || n.dirty[0].Off < s.Size || r == nil || !f.mayApply(nil) {
		return fs.Attr{}, false, nil
	}
	s.KillPriv = s.KillPriv || n.removes&setID != 0 // the write that would clear the bits is dropped
	results, o, err := f.leases.applyHere(r, []fs.Op{&s}, nil, f.cfg.Now(), f.nodes.limited())
	if o != nil || err != nil {
		return fs.Attr{}, false, err
	}
	n.newest(results[0].Attr)
	if s.KillPriv {
		n.killPending()
	}
	f.budget.Give(n.dirty.Cut(s.Size))
	n.updateRemoves()
	n.changedAt(s.Time) // times that wait for a flush must not turn mtime back
	n.updateHeld(f)
	return n.view(), true, nil
}

// setattr has the leader change attributes, in several steps if need be. The inode is leased to
// this mount.
func (f *FS) setattr(ctx context.Context, s fs.Setattr) (fs.Attr, error) {
	for {
		r, err := f.do1Acquired(ctx, &s)
		if !errors.Is(err, fs.ErrTooManyExtents) {
			return r.Attr, err
		}
		if err := f.shrink(ctx, s); err != nil {
			return fs.Attr{}, err
		}
	}
}

// shrink makes a file shorter that cannot be truncated in one step. It cuts at most half of what is
// to go.
func (f *FS) shrink(ctx context.Context, s fs.Setattr) error {
	a, err := plainCall(ctx, f, func(ctx context.Context) (fs.Attr, error) { return f.meta.Getattr(ctx, s.Ino) })
	if err != nil {
		return err
	}
	size := a.Size
	for step := (size - min(size, s.Size)) / 2; step > 0; step /= 2 {
		_, err = f.do1Acquired(ctx, &fs.Setattr{Ino: s.Ino, Set: fs.SetSize, Size: size - step, Time: s.Time,
			KillPriv: s.KillPriv})
		if !errors.Is(err, fs.ErrTooManyExtents) {
			return err
		}
	}
	return fmt.Errorf("truncate inode %d: %w", s.Ino, err)
}
