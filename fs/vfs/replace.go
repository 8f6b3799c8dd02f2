package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Replace flushes what was written through h and makes it the whole content of the file that g
// names. That file keeps its number, names, mode, owner and extended attributes, but not its set-id
// bits. It is one transaction, so others see the old content or the new one. Errors: ErrConflict if
// g does not hold, ErrTooManyExtents if the two files have too many extents for one transaction,
// and ErrStale and lost data as for LinkNew.
func (h *Handle) Replace(ctx context.Context, g Guard) (fs.Attr, error) {
	return h.ReplaceWith(ctx, g, Metadata{})
}

// ReplaceWith is Replace that also sets metadata, in the same transaction.
func (h *Handle) ReplaceWith(ctx context.Context, g Guard, m Metadata) (fs.Attr, error) {
	return h.replaceContent(ctx, g, nil, m, false)
}

// MoveInto is ReplaceWith for a caller that needs h's file no more. If a quota has no room for the
// content twice, and that file has no name, it is left with a hole.
func (h *Handle) MoveInto(ctx context.Context, g Guard, m Metadata) (fs.Attr, error) {
	return h.replaceContent(ctx, g, nil, m, true)
}

func (h *Handle) replaceContent(ctx context.Context, g Guard, keep *fs.KeepContent, m Metadata, mayMove bool) (fs.Attr, error) {
	if g.Ino == h.Ino() {
		return fs.Attr{}, fmt.Errorf("replace inode %d by itself: %w", g.Ino, fs.ErrInvalid)
	}
	ctx, cancel := context.WithTimeout(h.f.client.Begin(ctx), h.f.cfg.OpTimeout)
	defer cancel()
	done, _, err := h.f.client.Acquire(ctx, g.Ino, h.Ino()) // both, or two mounts could wait for each other's source
	if err = h.orLost(ctx, err); fs.CodeOf(err) == fs.CodeNotExist {
		return fs.Attr{}, fmt.Errorf("%v: %w", err, fs.ErrConflict)
	}
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	dst := h.f.writer.Use(g.Ino)
	defer dst.Release()
	unlock, err := writeback.LockBoth(ctx, h.n, dst)
	if err != nil {
		return fs.Attr{}, err
	}
	defer unlock()
	if err := h.complete(ctx); err != nil {
		return fs.Attr{}, err
	}
	// What this mount has written to dst comes before its replacement. If some of that is lost, its
	// writer is told.
	if _, err := dst.Drain(ctx); err != nil {
		return fs.Attr{}, err
	}
	src, err := h.n.Refresh(ctx) // other mounts may have changed a source that has a name
	if err != nil {
		return fs.Attr{}, err
	}
	r, err := withBestCut(keep, func(cut cutter) (fs.Result, error) {
		r, err := h.f.replace(ctx, g, &src, m, false, cut)
		if mayMove && errors.Is(err, fs.ErrQuota) && src.Nlink == 0 {
			return h.f.replace(ctx, g, &src, m, true, cut)
		}
		return r, err
	})
	if err != nil {
		return fs.Attr{}, fs.StaleIfGone(err) // if dst is gone that is a conflict, so this error is about the source
	}
	return dst.Observe(r.Attr), nil
}

// replaceSteps are the numbers of operations that the cut of the old content and the clone of the
// new one are each divided into. They are tried in order, because one operation may touch only so
// many extents.
var replaceSteps = [...]uint64{1, 8, 64, 512}

func (f *FS) replace(ctx context.Context, g Guard, src *fs.Attr, m Metadata, moves bool, cut cutter) (fs.Result, error) {
	var err error
	old := uint64(0)
	for _, steps := range replaceSteps {
		if steps > 1 {
			a, err := f.client.CommittedAttr(ctx, g.Ino)
			if errors.Is(err, fs.ErrNotExist) {
				return fs.Result{}, fmt.Errorf("%v: %w", err, fs.ErrConflict)
			}
			if err != nil {
				return fs.Result{}, err
			}
			old = a.Size
		}
		var results []fs.Result
		now := f.now()
		ops := cut(g.Ino, old, src.Size, steps, now)
		if moves {
			ops = append(ops, moveOps(fs.Clone{Src: src.Ino, Dst: g.Ino, Len: src.Size, Time: now}, steps)...)
		} else {
			ops = append(ops, cloneOps(g.Ino, src.Ino, src.Size, steps, now)...)
		}
		results, err = f.writer.DoAcquired(ctx, Guards{g}.before(append(ops, m.ops(g.Ino, now)...)...)...)
		for _, r := range slices.Backward(results) {
			if err == nil && r.Attr.Ino == g.Ino {
				return r, nil
			}
		}
		if !forExtents.after(err) || !moves && errors.Is(err, fs.ErrQuota) {
			break
		}
	}
	return fs.Result{}, err
}

// cutter returns the operations that empty dst in so many steps. It has about old bytes, and will get
// size bytes.
type cutter func(dst fs.Ino, old, size, steps uint64, now fs.Time) []fs.Op

// keepOp returns the operation that puts the content of a file into the trash. It returns nil for an
// empty file: many clients upload one before the new content, and it would hide the old content.
func (f *FS) keepOp(ctx context.Context, file *Entry) (*fs.KeepContent, error) {
	if file.Attr.Size == 0 {
		return nil, nil
	}
	ino, err := f.client.NewIno(ctx)
	return &fs.KeepContent{Ino: file.Attr.Ino, Parent: file.Parent, Name: file.Name, Copy: ino}, err
}

// keepAndCut returns cutWithTail with keep as its first operation.
func keepAndCut(keep *fs.KeepContent) cutter {
	return func(dst fs.Ino, old, size, steps uint64, now fs.Time) []fs.Op {
		op := *keep
		op.Time, op.Large = now, steps > 1
		return append([]fs.Op{&op}, cutWithTail(dst, old, size, steps, now)...)
	}
}

// withBestCut calls replace with the first cutter that the feature level allows: keepAndCut unless keep
// is nil, cutWithTail, or cutAll.
func withBestCut[T fs.Result | fs.Attr](keep *fs.KeepContent, replace func(cutter) (T, error)) (T, error) {
	if keep != nil {
		result, err := replace(keepAndCut(keep))
		if !errors.Is(err, fs.ErrNotSupported) && !errors.Is(err, fs.ErrInvalid) {
			return result, err
		}
	}
	result, err := replace(cutWithTail)
	if errors.Is(err, fs.ErrInvalid) {
		return replace(cutAll)
	}
	return result, err
}

// cutWithTail leaves the old data beyond the new size to the leader, if one step was not enough.
func cutWithTail(dst fs.Ino, old, size, steps uint64, now fs.Time) []fs.Op {
	if steps == 1 || old <= size {
		return cutAll(dst, old, size, steps, now)
	}
	first := &fs.Setattr{Ino: dst, Set: fs.SetSize | fs.SetTail, Size: size, Time: now, KillPriv: true}
	return append([]fs.Op{first}, cutAll(dst, size, size, steps, now)...)
}

func cutAll(dst fs.Ino, old, _, steps uint64, now fs.Time) (ops []fs.Op) {
	for left := steps; left > 0; left-- {
		ops = append(ops, &fs.Setattr{Ino: dst, Set: fs.SetSize, Size: old / steps * (left - 1), Time: now, KillPriv: true})
	}
	return ops
}

// cloneOps returns the operations that fill dst with the size bytes of src, in so many steps.
func cloneOps(dst, src fs.Ino, size, steps uint64, now fs.Time) (ops []fs.Op) {
	step := (size + steps - 1) / steps
	for off := uint64(0); off < size; off += step {
		n := min(step, size-off)
		ops = append(ops, &fs.Clone{Src: src, SrcOff: off, Dst: dst, DstOff: off, Len: n, Time: now, KillPriv: true})
	}
	return ops
}

// ReplaceFrom is ReplaceWith for the content of a file that has a name. The content moves as in
// MoveRange, and the emptied file gets the name aside, in its directory. dst is the Version of the
// file whose content is replaced.
func (f *FS) ReplaceFrom(ctx context.Context, dst *fs.Attr, from Entry, aside string, m Metadata) (fs.Attr, error) {
	return f.replaceFrom(ctx, dst, nil, from, aside, m)
}

func (f *FS) replaceFrom(ctx context.Context, dst *fs.Attr, keep *fs.KeepContent, from Entry, aside string,
	m Metadata) (fs.Attr, error) {
	if dst.Ino == from.Attr.Ino {
		return fs.Attr{}, fmt.Errorf("replace inode %d by itself: %w", dst.Ino, fs.ErrInvalid)
	}
	g := Guards{{Ino: dst.Ino, Version: dst.Version}, from.guard()}
	return withBestCut(keep, func(cut cutter) (fs.Attr, error) {
		return f.commitMove(ctx, g, dst.Ino, forExtents, func(steps uint64, now fs.Time) []fs.Op {
			return slices.Concat(
				cut(dst.Ino, dst.Size, from.Attr.Size, steps, now),
				moveOps(fs.Clone{Src: from.Attr.Ino, Dst: dst.Ino, Len: from.Attr.Size, Time: now}, steps),
				m.ops(dst.Ino, now),
				[]fs.Op{&fs.Rename{Parent: from.Parent, Name: from.Name, NewParent: from.Parent, NewName: aside, Time: now}})
		})
	})
}

// MoveOver replaces dst with the temporary file of h, in one transaction. It renames the file if it can,
// so that programs which have dst open keep reading the old content. Otherwise it overwrites dst; see
// DESIGN.md, "Publishing". temp must be an unused name in the directory of dst. The old content goes to
// the trash. The errors are those of Replace.
func (h *Handle) MoveOver(ctx context.Context, dst Entry, temp string, m Metadata) (fs.Attr, error) {
	ctx = h.f.client.Begin(ctx)
	if !staysInPlace(&dst.Attr) {
		a, err := h.renameOver(ctx, dst, temp, m)
		if !h.f.mayOverwriteAfter(ctx, err, dst.Attr.Ino) {
			return a, h.orLost(ctx, err)
		}
	}
	keep, err := h.f.keepOp(ctx, &dst)
	if err != nil {
		return fs.Attr{}, err
	}
	a, err := h.replaceContent(ctx, dst.guard(), keep, m, true)
	return a, explainTooLarge(err)
}

// renameOver is FS.renameOver for h's file, unless some of its data is lost.
func (h *Handle) renameOver(ctx context.Context, dst Entry, temp string, m Metadata) (fs.Attr, error) {
	ctx, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	if err := h.n.Lock(ctx); err != nil {
		return fs.Attr{}, err
	}
	err := h.complete(ctx)
	h.n.Unlock()
	if err == nil {
		err = h.n.BeginLink()
	}
	if err != nil {
		return fs.Attr{}, err
	}
	from, err := h.n.Refresh(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	return h.f.renameOver(ctx, Entry{Parent: dst.Parent, Name: temp, Attr: from}, dst, m)
}

// MoveOverFrom is like MoveOver, but the new file already has a name. If dst must be overwritten in
// place, the new file is left empty, and is renamed to aside.
func (f *FS) MoveOverFrom(ctx context.Context, dst, from Entry, aside string, m Metadata) (fs.Attr, error) {
	ctx = f.client.Begin(ctx)
	if !staysInPlace(&dst.Attr) && from.Attr.Nlink == 1 && from.Attr.Ino != dst.Attr.Ino {
		a, err := f.renameOver(ctx, from, dst, m)
		if !f.mayOverwriteAfter(ctx, err, dst.Attr.Ino) {
			return a, err
		}
	}
	keep, err := f.keepOp(ctx, &dst)
	if err != nil {
		return fs.Attr{}, err
	}
	a, err := f.replaceFrom(ctx, &dst.Attr, keep, from, aside, m)
	return a, explainTooLarge(err)
}

// staysInPlace reports whether an upload must overwrite a file instead of renaming another one over it.
// If the file has several hard links, a rename would leave the old content under the other names. If it
// is empty, a rename would put it into the trash, where it would hide the last version with content.
func staysInPlace(file *fs.Attr) bool { return file.Nlink > 1 || file.Size == 0 }

// explainTooLarge adds advice to the error of the last way to replace a file.
func explainTooLarge(err error) error {
	if errors.Is(err, fs.ErrTooManyExtents) {
		return fmt.Errorf("the file is too large to be replaced in place; delete it, and upload again: %w", err)
	}
	return err
}

// mayOverwriteAfter reports whether the content of a file may be replaced in place after an error of
// renameOver. A quota counts a replaced file while it is open, and that is no reason to tear its
// readers' content.
func (f *FS) mayOverwriteAfter(ctx context.Context, err error, ino fs.Ino) bool {
	switch fs.CodeOf(err) {
	case fs.CodeAccess, fs.CodePermission, fs.CodeCrossDevice:
		return true
	case fs.CodeQuota:
		isOpen, err := f.isOpenElsewhere(ctx, ino)
		return err == nil && !isOpen
	}
	return false
}

// renameOver gives a file the name of dst, and all attributes that dst would keep if its content were
// replaced, in one transaction. A file without a name gets that of from first.
func (f *FS) renameOver(ctx context.Context, from, dst Entry, m Metadata) (fs.Attr, error) {
	ino := from.Attr.Ino
	kept, err := f.imitate(ctx, &from.Attr, &dst.Attr)
	if err != nil {
		return fs.Attr{}, err
	}
	return f.commitMove(ctx, Guards{dst.guard(), from.guard()}, ino, nil, func(_ uint64, now fs.Time) []fs.Op {
		ops := slices.Concat(kept, m.ops(ino, now))
		if from.Attr.Nlink == 0 { // unlike an unlink of dst, a rename keeps the name's place in listings
			ops = append(ops, &fs.Link{Ino: ino, Parent: from.Parent, Name: from.Name, Time: now})
		}
		return append(ops, &fs.Rename{Parent: from.Parent, Name: from.Name, NewParent: dst.Parent, NewName: dst.Name, Time: now})
	})
}

// imitate returns the operations after which a file has the attributes that old would have after a write.
func (f *FS) imitate(ctx context.Context, file, old *fs.Attr) (ops []fs.Op, err error) {
	own, err1 := f.Listxattr(ctx, file.Ino)
	wanted, err2 := f.Listxattr(ctx, old.Ino)
	flags, err3 := f.Flags(ctx, old.Ino)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	now := f.now()
	for _, name := range own {
		ops = append(ops, &fs.Removexattr{Ino: file.Ino, Name: name, Time: now})
	}
	for _, name := range wanted {
		value, err := f.Getxattr(ctx, old.Ino, name)
		if err != nil && !errors.Is(err, fs.ErrNoXattr) { // else the guard fails
			return nil, err
		}
		if err == nil && name != fs.CapabilityXattr {
			ops = append(ops, &fs.Setxattr{Ino: file.Ino, Name: name, Value: value, Time: now})
		}
	}
	if flags != 0 {
		ops = append(ops,
			&fs.Setxattr{Ino: file.Ino, Name: fs.XattrInodeFlags, Value: flags.Encode(), Flags: fs.XattrSetFlags, Time: now})
	}
	written := *old
	written.KillPriv()
	set := &fs.Setattr{Ino: file.Ino, Set: fs.SetMode | fs.SetAtime | fs.SetMtime, Mode: written.Mode,
		UID: old.UID, GID: old.GID, Atime: old.Atime, Mtime: now, Time: now}
	if file.UID != old.UID || file.GID != old.GID {
		set.Set |= fs.SetUID | fs.SetGID
	}
	return append(ops, set), nil
}
