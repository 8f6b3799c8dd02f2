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

// attributes has the calls that read and change attributes, extended attributes and flags.
type attributes struct{ *engine }

// Getattr reads the cache, or else asks the leader, and merges in what this mount
// has not flushed yet.
func (at attributes) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	a, _, err := at.GetattrFor(ctx, ino)
	return a, err
}

// GetattrFor is Getattr that also returns for how long the reply may be cached. An inode that has
// no name and is not open here is asked for each time: the leader may delete it, and no event tells
// of that.
func (at attributes) GetattrFor(ctx context.Context, ino fs.Ino) (fs.Attr, time.Duration, error) {
	if a, valid, ok := at.Known(ino); ok {
		return a, valid, nil
	}
	defer at.writer.Use(ino).Release() // keeps the result of a flush that overtakes the reply
	atimes := at.atimes.View()
	a, valid, err := at.client.FetchAttr(ctx, ino)
	if err != nil {
		return fs.Attr{}, 0, err
	}
	if at.client.IsOrphan(&a) {
		at.cache.ReleaseIfCommitted(ino)
		valid = 0
	}
	return at.view(a, atimes), valid, nil
}

// Known is GetattrFor for attributes that need no request to the cluster.
func (at attributes) Known(ino fs.Ino) (a fs.Attr, valid time.Duration, ok bool) {
	for {
		flushes, atimes := at.writer.Flushes(), at.atimes.View()
		if a, valid, ok = at.cache.Attr(ino); !ok || at.client.IsOrphan(&a) {
			return fs.Attr{}, 0, false
		}
		if a = at.view(a, atimes); flushes == at.writer.Flushes() {
			return a, valid, true
		}
	}
}

// Setattr changes attributes; Ino and Time of s are set here. A truncation that cuts very many
// extents is done in several transactions. If the file has unflushed data, the other changes are
// committed with that data or after it (writeback/DESIGN.md, invariant 5).
func (at attributes) Setattr(ctx context.Context, ino fs.Ino, s fs.Setattr) (fs.Attr, error) {
	ctx, err := at.writer.BeginChange(ctx)
	if err != nil {
		return fs.Attr{}, err
	}
	if s.Set&fs.SetSize != 0 && s.Size > fs.SizeMax {
		return fs.Attr{}, fs.ErrFileTooBig
	}
	if s.Set&fs.SetAtime != 0 {
		if err := at.atimes.Forget(ctx, ino); err != nil {
			return fs.Attr{}, err
		}
	}
	s.Ino = ino
	if at.changesDirRights(ctx, &s) {
		s.Time = at.now()
		return at.setDirRights(ctx, ino, &s)
	}
	a, err := at.setattr(ctx, ino, &s)
	if errors.Is(err, fs.ErrTooManyExtents) && s.Set&fs.SetSize != 0 {
		return at.truncateInSteps(writeback.Urgent(ctx), s)
	}
	return a, err
}

// truncateInSteps truncates a file that loses too many extents for one operation; see DESIGN.md,
// "Huge files".
func (at attributes) truncateInSteps(ctx context.Context, s fs.Setattr) (a fs.Attr, err error) {
	t := truncation{engine: at.engine, n: at.writer.Use(s.Ino), goal: s}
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
	atimes := at.atimes.View()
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
func (at attributes) setattr(ctx context.Context, ino fs.Ino, s *fs.Setattr) (fs.Attr, error) {
	done, held, err := at.client.Acquire(ctx, ino)
	if err != nil {
		return fs.Attr{}, err
	}
	defer done()
	if at.cache.Flags(ino)&s.ForbiddenBy() != 0 {
		return fs.Attr{}, fmt.Errorf("inode %d is immutable or append-only: %w", ino, fs.ErrPermission)
	}
	s.Ino, s.Time = ino, at.now()
	s.KillPriv = s.KillPriv || s.Set&fs.SetSize != 0 && at.client.Squash().On()
	if err := at.keepSetID(ctx, s); err != nil {
		return fs.Attr{}, err
	}
	if err := at.writer.PermitSetattr(ctx, *s); err != nil {
		return fs.Attr{}, err
	}
	atimes := at.atimes.View()
	a, err := at.writer.Setattr(ctx, *s, held)
	if s.Set&fs.SetSize != 0 && !errors.Is(err, fs.ErrTooManyExtents) {
		at.mappings.Zeroed(ino, s.Size, fs.SizeMax)
	}
	atimes.Show(&a)
	return a, err
}

// keepSetID makes a change of owner keep the set-id bits of a root-owned file without a name.
// Overlayfs copies a program that way: first the mode, then the owner, then the name. Another
// user's file loses the bits as usual: he could still run it through a descriptor, and would run
// his own program as its new owner.
func (at attributes) keepSetID(ctx context.Context, s *fs.Setattr) error {
	if s.Set&(fs.SetUID|fs.SetGID) == 0 || s.Set&fs.SetMode != 0 {
		return nil
	}
	a, err := at.Getattr(ctx, s.Ino)
	if err == nil && a.Nlink == 0 && a.UID == 0 && a.Type == fs.TypeRegular {
		s.Set, s.Mode = s.Set|fs.SetMode, a.Mode
	}
	return err
}

// Getxattr returns an extended attribute; ErrNoXattr if there is none.
func (at attributes) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	if name == fs.CapabilityXattr && at.writer.HasLostCapabilities(ino) {
		return nil, fs.ErrNoXattr
	}
	if name == XattrIdentity {
		return at.identity(ctx, ino)
	}
	return at.client.Getxattr(ctx, ino, name)
}

// XattrIdentity is an unlisted attribute of each inode: its Identity as JSON.
const XattrIdentity = "system.dfs_identity"

// identity flushes first, because a Version counts only committed changes.
func (at attributes) identity(ctx context.Context, ino fs.Ino) ([]byte, error) {
	n := at.writer.Use(ino)
	defer n.Release()
	if err := n.Flush(ctx); err != nil {
		return nil, err
	}
	a, err := at.client.CommittedAttr(ctx, ino)
	if err != nil {
		return nil, err
	}
	return json.Marshal(Identity{Cluster: at.client.Cluster(), Ino: ino, Version: a.Version})
}

// Listxattr returns the names of the extended attributes, sorted.
func (at attributes) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	lost := at.writer.HasLostCapabilities(ino) // first, because the flush may overtake the reply
	names, err := at.client.Listxattr(ctx, ino)
	if lost {
		names = slices.DeleteFunc(names, func(name string) bool { return name == fs.CapabilityXattr })
	}
	return names, err
}

// Setxattr sets an extended attribute.
func (at attributes) Setxattr(ctx context.Context, ino fs.Ino, name string, value []byte, flags fs.XattrFlags) error {
	return at.SetxattrOp(ctx, fs.Setxattr{Ino: ino, Name: name, Value: value, Flags: flags})
}

// SetxattrOp is Setxattr with all fields of the operation. Time is set here.
func (at attributes) SetxattrOp(ctx context.Context, op fs.Setxattr) error {
	op.Time = at.now()
	op.Value = bytes.Clone(op.Value) // the journal keeps it
	return at.changeXattr(ctx, op.Ino, op.Name, &op)
}

// Removexattr removes an extended attribute; ErrNoXattr if there is none.
func (at attributes) Removexattr(ctx context.Context, ino fs.Ino, name string) error {
	return at.changeXattr(ctx, ino, name, &fs.Removexattr{Ino: ino, Name: name, Time: at.now()})
}

func (at attributes) changeXattr(ctx context.Context, ino fs.Ino, name string, op fs.Op) (err error) {
	if err := at.writer.Permit(ctx, op); err != nil {
		return err
	}
	if at.changesDirRights(ctx, op) {
		_, err = at.setDirRights(ctx, ino, op)
		return err
	}
	var r fs.Result
	switch name {
	case fs.CapabilityXattr: // a later flush would remove the capabilities that the file has then
		r, err = at.writer.DoFlushed(ctx, ino, op)
	case fs.XattrACLAccess:
		r, err = at.writer.ChangeACL(ctx, ino, op)
	default:
		r, err = writeback.Last(at.writer.Do(ctx, op))
	}
	if err == nil {
		at.writer.ObserveChange(r.Attr)
	}
	return err
}

// Flags returns the flags of a file or directory that chattr(1) has set.
func (at attributes) Flags(ctx context.Context, ino fs.Ino) (fs.InodeFlags, error) {
	value, err := at.Getxattr(ctx, ino, fs.XattrInodeFlags)
	if errors.Is(err, fs.ErrNoXattr) {
		return 0, nil
	}
	flags, _ := fs.DecodeInodeFlags(value)
	return flags, err
}

// SetFlags replaces the flags. What was written before is flushed first, because the cluster would
// refuse it afterwards. ErrNotSupported: not all nodes run a version that enforces flags.
func (at attributes) SetFlags(ctx context.Context, ino fs.Ino, flags fs.InodeFlags) error {
	ctx = at.client.Begin(ctx)
	op := &fs.Setxattr{Ino: ino, Name: fs.XattrInodeFlags, Value: flags.Encode(), Flags: fs.XattrSetFlags, Time: at.now()}
	r, err := at.writer.DoFlushed(ctx, ino, op)
	if errors.Is(err, fs.ErrInvalid) {
		err = fs.ErrNotSupported
	}
	if err != nil {
		return fmt.Errorf("set the flags of inode %d: %w", ino, err)
	}
	at.writer.ObserveChange(r.Attr)
	return nil
}

// ChangeXattrIf changes an extended attribute in the namespace "user." of the inode that g names.
// ErrConflict: g does not hold.
func (at attributes) ChangeXattrIf(ctx context.Context, g Guard, x Xattr) error {
	r, err := writeback.Last(at.writer.Do(at.client.Begin(ctx), Guards{g}.before(x.op(g.Ino, at.now()))...))
	if err == nil {
		at.writer.ObserveChange(r.Attr)
	}
	return err
}
