package vfs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/internal/stride"
	"dfs/fs/vfs/writeback"
)

// Getattr reads the cache, or else asks the leader, and merges in what this mount
// has not flushed yet.
func (f *FS) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, _, err := f.GetattrFor(ctx, ino)
	return a, err
}

// GetattrFor is Getattr that also returns for how long the reply may be cached. An inode that has
// no name and is not open here is asked for each time: the leader may delete it, and no event tells
// of that.
func (f *FS) GetattrFor(ctx context.Context, ino fs.Ino) (fs.Attr, time.Duration, error) {
	if a, valid, ok := f.Known(ino); ok {
		return a, valid, nil
	}
	defer f.writer.Use(ino).Release() // keeps the result of a flush that overtakes the reply
	atimes := f.atimes.View()
	a, valid, err := f.client.FetchAttr(ctx, ino)
	if err != nil {
		return fs.Attr{}, 0, err
	}
	if f.client.IsOrphan(&a) {
		f.cache.ReleaseIfCommitted(ino)
		valid = 0
	}
	return f.view(a, atimes), valid, nil
}

// Known is GetattrFor for attributes that need no request to the cluster.
func (f *FS) Known(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	for {
		flushes, atimes := f.writer.Flushes(), f.atimes.View()
		if a, valid, ok = f.cache.Attr(ino); !ok || f.client.IsOrphan(&a) {
			return fs.Attr{}, 0, false
		}
		if a = f.view(a, atimes); flushes == f.writer.Flushes() {
			return a, valid, true
		}
	}
}

// Setattr changes attributes; Ino and Time of s are set here. A truncation that cuts very many
// extents is done in several transactions. If the file has unflushed data, the other changes are
// committed with that data or after it (writeback/DESIGN.md, invariant 5).
func (f *FS) Setattr(ctx context.Context, ino fs.Ino, s fs.Setattr) (fs.Attr, error) {
	ctx, err := f.writer.BeginChange(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	if s.Set&fs.SetSize != 0 && s.Size > fs.SizeMax {
		return fs.Attr{}, fs.ErrFileTooBig
	}
	if s.Set&fs.SetAtime != 0 {
		if err := f.atimes.Forget(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
	}
	s.Ino = ino
	if f.changesDirRights(ctx, &s) {
		s.Time = f.now()
		return f.setDirRights(ctx, ino, &s)
	}
	a, err := f.setattr(ctx, ino, &s)
	if errors.Is(err, fs.ErrTooManyExtents) && s.Set&fs.SetSize != 0 {
		return f.truncateInSteps(writeback.Urgent(ctx), s)
	}
	return a, err
}

// truncateInSteps truncates a file that loses too many extents for one operation; see DESIGN.md,
// "Huge files".
func (f *FS) truncateInSteps(ctx context.Context, s fs.Setattr) (a fs.Attr, err error) {
	t := truncation{engine: f.engine, n: f.writer.Use(s.Ino), goal: s}
	defer t.n.Release()
	steps := t.n.Steps()
	defer steps.End()
	for !t.done && err == nil {
		err = steps.Do(ctx, t.shorten)
		err = t.lengths.Note(t.step, err)
	}
	if err != nil {
		return fs.Attr{}, fmt.Errorf("truncate inode %d: %w", s.Ino, err)
	}
	// The call has succeeded, and the leader frees what this loop leaves. But the caller waits
	// here, where no time-out applies, so that its next write need not.
	for t.hasTail && err == nil && ctx.Err() == nil {
		err = steps.Do(ctx, func(ctx context.Context) error { return t.commit(ctx, fs.Setattr{Set: fs.SetTail}) })
	}
	atimes := f.atimes.View()
	a = t.n.Attr()
	atimes.Show(&a)
	return a, nil
}

// truncation is the state of truncateInSteps.
type truncation struct {
	*engine
	n          *writeback.Inode
	goal       fs.Setattr
	lengths    stride.Stride
	step       uint64 // bytes that the last step has tried to remove
	done       bool   // the file has had the size of goal
	hasTail    bool
	isOldLevel bool // the cluster does not know fs.SetTail
}

// shorten reads the size under the lease of its own change. So only the goal can extend the file.
func (t *truncation) shorten(ctx context.Context) error {
	if _, err := t.n.Drain(ctx); err != nil { // fsync reports lost data
		return err
	}
	a, err := t.n.Refresh(ctx)
	if err != nil {
		return err
	}
	s, left := t.goal, a.Size-min(a.Size, t.goal.Size)
	t.step = t.lengths.Next(left)
	if t.step < left && t.isOldLevel {
		s = fs.Setattr{Set: fs.SetSize, Size: a.Size - t.step, KillPriv: s.KillPriv}
	} else if t.step < left {
		s.Set |= fs.SetTail
	}
	err = t.commit(ctx, s)
	if errors.Is(err, fs.ErrInvalid) && s.Set&fs.SetTail != 0 && !t.isOldLevel {
		t.isOldLevel = true
		return nil
	}
	if !errors.Is(err, fs.ErrTooManyExtents) {
		t.mappings.Zeroed(t.goal.Ino, s.Size, fs.SizeMax)
	}
	t.done = err == nil && s.Size == t.goal.Size
	return err
}

func (t *truncation) commit(ctx context.Context, s fs.Setattr) error {
	s.Ino, s.Time = t.goal.Ino, t.now()
	r, err := writeback.Last(t.writer.DoAcquired(ctx, &s))
	if err == nil {
		t.n.Observe(r.Attr)
		t.hasTail = r.N > 0
	}
	return err
}

// setattr is Setattr in one operation. It completes s.
func (f *FS) setattr(ctx context.Context, ino fs.Ino, s *fs.Setattr) (fs.Attr, error) {
	done, held, err := f.client.Acquire(ctx, ino)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	if f.cache.Flags(ino)&s.ForbiddenBy() != 0 {
		return fs.Attr{}, fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	s.Ino, s.Time = ino, f.now()
	s.KillPriv = s.KillPriv || s.Set&fs.SetSize != 0 && f.client.Squash().On()
	if err := f.keepSetID(ctx, s); err != nil {
		return fs.Attr{}, err
	}
	if err := f.writer.PermitSetattr(ctx, *s); err != nil {
		return fs.Attr{}, err
	}
	atimes := f.atimes.View()
	a, err := f.writer.Setattr(ctx, *s, held)
	if s.Set&fs.SetSize != 0 && !errors.Is(err, fs.ErrTooManyExtents) {
		f.mappings.Zeroed(ino, s.Size, fs.SizeMax)
	}
	atimes.Show(&a)
	return a, err
}

// keepSetID makes a change of owner keep the set-id bits of a root-owned file without a name.
// Overlayfs copies a program that way: first the mode, then the owner, then the name. Another
// user's file loses the bits as usual: he could still run it through a descriptor, and would run
// his own program as its new owner.
func (f *FS) keepSetID(ctx context.Context, s *fs.Setattr) error {
	if s.Set&(fs.SetUID|fs.SetGID) == 0 || s.Set&fs.SetMode != 0 {
		return nil
	}
	a, err := f.Getattr(ctx, s.Ino)
	if err == nil && a.Nlink == 0 && a.UID == 0 && a.Type == fs.TypeRegular {
		s.Set, s.Mode = s.Set|fs.SetMode, a.Mode
	}
	return err
}

// Getxattr returns an extended attribute; ErrNoXattr if there is none.
func (f *FS) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	if name == fs.CapabilityXattr && f.writer.HasLostCapabilities(ino) {
		return nil, fs.ErrNoXattr
	}
	if name == XattrIdentity {
		return f.identity(ctx, ino)
	}
	return f.client.Getxattr(ctx, ino, name)
}

// XattrIdentity is an unlisted attribute of each inode: its Identity as JSON.
const XattrIdentity = "system.dfs_identity"

// identity flushes first, because a Version counts only committed changes.
func (f *FS) identity(ctx context.Context, ino fs.Ino) ([]byte, error) {
	n := f.writer.Use(ino)
	defer n.Release()
	if err := n.Flush(ctx); err != nil {
		return nil, err
	}
	a, err := f.client.CommittedAttr(ctx, ino)
	if err != nil {
		return nil, err
	}
	return json.Marshal(Identity{Cluster: f.client.Cluster(), Ino: ino, Version: a.Version})
}

// Listxattr returns the names of the extended attributes, sorted.
func (f *FS) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	lost := f.writer.HasLostCapabilities(ino) // first, because the flush may overtake the reply
	names, err := f.client.Listxattr(ctx, ino)
	if lost {
		names = slices.DeleteFunc(names, func(name string) bool { return name == fs.CapabilityXattr })
	}
	return names, err
}

// Setxattr sets an extended attribute.
func (f *FS) Setxattr(ctx context.Context, ino fs.Ino, name string, value []byte, flags fs.XattrFlags) error {
	return f.SetxattrOp(ctx, fs.Setxattr{Ino: ino, Name: name, Value: value, Flags: flags})
}

// SetxattrOp is Setxattr with all fields of the operation. Time is set here.
func (f *FS) SetxattrOp(ctx context.Context, op fs.Setxattr) error {
	op.Time = f.now()
	op.Value = bytes.Clone(op.Value) // the journal keeps it
	return f.changeXattr(ctx, op.Ino, op.Name, &op)
}

// Removexattr removes an extended attribute; ErrNoXattr if there is none.
func (f *FS) Removexattr(ctx context.Context, ino fs.Ino, name string) error {
	return f.changeXattr(ctx, ino, name, &fs.Removexattr{Ino: ino, Name: name, Time: f.now()})
}

func (f *FS) changeXattr(ctx context.Context, ino fs.Ino, name string, op fs.Op) (err error) {
	if err := f.writer.Permit(ctx, op); err != nil {
		return err
	}
	if f.changesDirRights(ctx, op) {
		_, err = f.setDirRights(ctx, ino, op)
		return err
	}
	var r fs.Result
	switch name {
	case fs.CapabilityXattr: // a later flush would remove the capabilities that the file has then
		r, err = f.writer.DoFlushed(ctx, ino, op)
	case fs.XattrACLAccess:
		r, err = f.writer.ChangeACL(ctx, ino, op)
	default:
		r, err = writeback.Last(f.writer.Do(ctx, op))
	}
	if err == nil {
		f.writer.ObserveChange(r.Attr)
	}
	return err
}

// Flags returns the flags of a file or directory that chattr(1) has set.
func (f *FS) Flags(ctx context.Context, ino fs.Ino) (fs.InodeFlags, error) {
	value, err := f.Getxattr(ctx, ino, fs.XattrInodeFlags)
	if errors.Is(err, fs.ErrNoXattr) {
		return 0, nil
	}
	flags, _ := fs.DecodeInodeFlags(value)
	return flags, err
}

// SetFlags replaces the flags. What was written before is flushed first, because the cluster would
// refuse it afterwards. ErrNotSupported: not all nodes run a version that enforces flags.
func (f *FS) SetFlags(ctx context.Context, ino fs.Ino, flags fs.InodeFlags) error {
	ctx = f.client.Begin(ctx)
	op := &fs.Setxattr{Ino: ino, Name: fs.XattrInodeFlags, Value: flags.Encode(), Flags: fs.XattrSetFlags, Time: f.now()}
	r, err := f.writer.DoFlushed(ctx, ino, op)
	if errors.Is(err, fs.ErrInvalid) {
		err = fs.ErrNotSupported
	}
	if err != nil {
		return fmt.Errorf("set the flags of inode %d: %w", ino, err)
	}
	f.writer.ObserveChange(r.Attr)
	return nil
}

// ChangeXattrIf changes an extended attribute in the namespace "user." of the inode that g names.
// ErrConflict: g does not hold.
func (f *FS) ChangeXattrIf(ctx context.Context, g Guard, x Xattr) error {
	r, err := writeback.Last(f.writer.Do(f.client.Begin(ctx), Guards{g}.before(x.op(g.Ino, f.now()))...))
	if err == nil {
		f.writer.ObserveChange(r.Attr)
	}
	return err
}
