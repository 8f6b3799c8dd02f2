package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Readlink returns the target of the symlink at a path. ErrInvalid: the file there is no symlink.
func (t *Tree) Readlink(ctx context.Context, p Path) (string, error) {
	x, err := t.Resolve(ctx, p, false)
	switch {
	case err != nil:
		return "", err
	case !x.Exists():
		return "", fs.ErrNotExist
	case x.Attr.Type != fs.TypeSymlink:
		return "", fmt.Errorf("this is no symlink: %w", fs.ErrInvalid)
	}
	return t.Files().Readlink(ctx, x.Attr.Ino)
}

// Symlink creates a symlink at a free path.
//
// Programs on a mount follow it with their own rights, also to the local files of their machine. So
// an account may only create one that leads downward, wherever it is moved later.
func (t *Tree) Symlink(ctx context.Context, p Path, pre Condition, target string) error {
	if target == "" || strings.ContainsRune(target, 0) {
		return fmt.Errorf("the target of the symlink is empty, or contains NUL: %w", fs.ErrInvalid)
	}
	if isAccount := t.valid != nil; isAccount && (target[0] == '/' || slices.Contains(strings.Split(target, "/"), "..")) {
		return fmt.Errorf(`an account cannot create a symlink whose target is absolute or contains ".."; `+
			"create it on a mount: %w", fs.ErrPermission)
	}
	x, err := t.Resolve(ctx, p, false)
	if err == nil {
		err = pre.check(&x.Attr)
	}
	if err == nil && x.Exists() {
		err = fs.ErrExist
	}
	if err == nil {
		err = t.MayAdd(ctx, &x.Dir)
	}
	if err != nil {
		return err
	}
	_, _, err = t.FS.CreateWith(ctx, vfs.NewName{Parent: x.Dir.Ino, Name: x.Name, Maker: t.Maker()},
		fs.Create{Type: fs.TypeSymlink, Mode: fs.ModePerm, Target: target}, vfs.Metadata{})
	return err
}
