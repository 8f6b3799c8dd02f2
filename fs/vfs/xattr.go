package vfs

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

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

// XattrImportPrefix begins the names of the unlisted attributes in which imports keep their records
// of a directory. These are true only for that directory, so programs must not copy them.
const XattrImportPrefix = "trusted.dfs.import."

// Listxattr returns the names of the extended attributes, sorted.
func (f *FS) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	lost := f.writer.HasLostCapabilities(ino) // first, because the flush may overtake the reply
	names, err := f.client.Listxattr(ctx, ino)
	return slices.DeleteFunc(names, func(name string) bool {
		return lost && name == fs.CapabilityXattr || strings.HasPrefix(name, XattrImportPrefix)
	}), err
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

// ChangeXattrIf changes an extended attribute in the namespace "user." of the inode that g names.
// ErrConflict: g does not hold.
func (f *FS) ChangeXattrIf(ctx context.Context, g Guard, x Xattr) error {
	r, err := writeback.Last(f.writer.Do(f.client.Begin(ctx), Guards{g}.before(x.op(g.Ino, f.now()))...))
	if err == nil {
		f.writer.ObserveChange(r.Attr)
	}
	return err
}
