package access

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// Xattr returns an extended attribute in the namespace "user.", or nil if there is none. As on a
// mount, that needs read permission.
func (t *Tree) Xattr(ctx context.Context, a *fs.Attr, name string) ([]byte, error) {
	if err := t.May(ctx, a, state.PermRead); err != nil {
		return nil, err
	}
	value, err := t.Files().Getxattr(ctx, a.Ino, name)
	if errors.Is(err, fs.ErrNoXattr) {
		return nil, nil
	}
	return value, err
}

// UpdateXattr replaces an extended attribute in the namespace "user." by what update makes of it;
// nil stands for none. No concurrent update is lost: update is called again if the inode has
// changed. ErrNotExist: it was removed, or replaced by another inode.
func (t *Tree) UpdateXattr(ctx context.Context, ino fs.Ino, name string, pre Condition,
	update func(old []byte) ([]byte, error)) error {
	for range changeTries {
		a, err := t.Files().Getattr(ctx, ino)
		if err == nil && a.Nlink == 0 {
			err = fs.ErrNotExist
		}
		if err != nil {
			return err
		}
		if err := t.May(ctx, &a, state.PermWrite); err != nil {
			return err
		}
		if a.IsDir() && a.Mode&fs.ModeSticky != 0 && !t.owns(&a) { // see xattr(7)
			return fmt.Errorf("the directory is sticky, and user %d does not own it: %w", t.User.UID, fs.ErrPermission)
		}
		if err := pre.check(&a); err != nil {
			return err
		}
		old, err := t.Xattr(ctx, &a, name)
		if err != nil {
			return err
		}
		value, err := update(old)
		if err != nil || value == nil && old == nil {
			return err
		}
		err = t.FS.ChangeXattrIf(ctx, guard(&a), vfs.Xattr{Name: name, Value: value, Remove: value == nil})
		if !errors.Is(err, fs.ErrConflict) {
			return err
		}
	}
	return errChanging
}
