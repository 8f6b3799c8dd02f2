package treecopy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
)

// setAttributes gives the copy of an entry the attributes that it lacks. The owner comes first, because a
// change of it removes capabilities and set-id bits. The times come last, because they say that the copy
// is complete.
func setAttributes(ctx context.Context, f *vfs.FS, e *Entry, has fs.Attr, keeps func(xattr string) bool) (err error) {
	want := &e.Attr
	if has.UID != want.UID || has.GID != want.GID {
		has, err = f.Setattr(ctx, e.made, fs.Setattr{Set: fs.SetUID | fs.SetGID, UID: want.UID, GID: want.GID})
		if err != nil {
			return err
		}
	}
	isChanged, refused := setXattrs(ctx, f, e, keeps)
	set := fs.Setattr{Mode: want.Mode, Atime: want.Atime, Mtime: want.Mtime}
	if want.Type != fs.TypeSymlink && (has.Mode != want.Mode || isChanged) { // an ACL sets the mode, too
		set.Set |= fs.SetMode
	}
	if has.Mtime != want.Mtime {
		set.Set |= fs.SetAtime | fs.SetMtime
	}
	if set.Set != 0 {
		_, err = f.Setattr(ctx, e.made, set)
	}
	return cmp.Or(err, refused)
}

// hasRights reports whether an inode has the owner, mode and extended attributes of an entry.
func hasRights(ctx context.Context, f *vfs.FS, e *Entry, has *fs.Attr, keeps func(xattr string) bool) (bool, error) {
	if want := &e.Attr; has.UID != want.UID || has.GID != want.GID || has.Mode != want.Mode && has.Type != fs.TypeSymlink {
		return false, nil
	}
	return HasXattrs(ctx, f, e, has.Ino, keeps)
}

// HasXattrs reports whether an inode has exactly the extended attributes of an entry, apart from
// those that it keeps.
func HasXattrs(ctx context.Context, f *vfs.FS, e *Entry, ino fs.Ino, keeps func(xattr string) bool) (bool, error) {
	names, err := f.Listxattr(ctx, ino)
	names = slices.DeleteFunc(names, keeps)
	if err != nil || len(names) != len(e.Xattrs) {
		return false, err
	}
	for _, x := range e.Xattrs {
		if !slices.Contains(names, x.Name) {
			return false, nil
		}
		if value, err := f.Getxattr(ctx, ino, x.Name); err != nil || !bytes.Equal(value, x.Value) {
			return false, err
		}
	}
	return true, nil
}

// setXattrs sets as many as it can, and returns the first error.
func setXattrs(ctx context.Context, f *vfs.FS, e *Entry, keeps func(string) bool) (isChanged bool, failure error) {
	names, err := f.Listxattr(ctx, e.made)
	if err != nil {
		return false, err
	}
	note := func(name string, err error) {
		isChanged = true
		if err != nil && failure == nil {
			failure = fmt.Errorf("set the extended attribute %q: %w", name, err)
		}
	}
	for _, name := range names {
		if !keeps(name) && !slices.ContainsFunc(e.Xattrs, func(x vfs.Xattr) bool { return x.Name == name }) {
			note(name, f.Removexattr(ctx, e.made, name))
		}
	}
	for _, x := range e.Xattrs {
		if slices.Contains(names, x.Name) {
			if value, err := f.Getxattr(ctx, e.made, x.Name); err == nil && bytes.Equal(value, x.Value) {
				continue
			}
		}
		note(x.Name, f.Setxattr(ctx, e.made, x.Name, x.Value, 0))
	}
	return isChanged, failure
}
