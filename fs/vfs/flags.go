package vfs

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
)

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
