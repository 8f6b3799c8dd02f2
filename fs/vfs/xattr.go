package vfs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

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
