package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Getxattr returns an extended attribute; ErrNoXattr if there is none.
func (f *FS) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	if name == fs.CapabilityXattr && f.writer.HasLostCapabilities(ino) {
		return nil, fs.ErrNoXattr
	}
	return f.client.Getxattr(ctx, ino, name)
}

// Listxattr returns the names of the extended attributes, sorted.
func (f *FS) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	names, err := f.client.Listxattr(ctx, ino)
	if f.writer.HasLostCapabilities(ino) {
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
	f.writer.Offload(ctx, ino)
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
