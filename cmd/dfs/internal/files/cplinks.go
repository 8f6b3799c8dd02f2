package files

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"

	"dfs/cmd/dfs/internal/remote"
)

// copyLink copies a symlink. It replaces only another symlink, in one step. A file could be the one
// that the link leads to, through a mount.
func (c *copier) copyLink(ctx context.Context, src, dst string) error {
	target, err := c.from.readlink(ctx, src)
	if err != nil {
		return err
	}
	err = c.to.symlink(ctx, target, dst)
	if errors.Is(err, os.ErrExist) || remote.HasCode(err, "already_exists") {
		err = c.replaceByLink(ctx, target, dst)
	}
	if err == nil {
		c.files.Add(1)
	}
	return err
}

func (c *copier) replaceByLink(ctx context.Context, target, dst string) error {
	switch old, err := c.to.readlink(ctx, dst); {
	case isTemporary(err):
		return err
	case err != nil:
		return fmt.Errorf("%s exists and is not a symlink, so a symlink does not replace it", c.to.show(dst))
	case old == target:
		return nil
	}
	draft := path.Join(path.Dir(dst), fmt.Sprintf("%s%016x", tempPrefix, rand.Uint64()))
	if err := c.to.symlink(ctx, target, draft); err != nil {
		return err
	}
	if err := c.to.rename(ctx, draft, dst); err != nil {
		return errors.Join(err, c.to.remove(ctx, draft))
	}
	return nil
}

// checkNoLink refuses a name in an existing tree that is a symlink. An earlier copy may have made
// it, and then the owner of that source could direct this copy to any file.
func (c *copier) checkNoLink(ctx context.Context, dst string) error {
	target, err := c.to.readlink(ctx, dst)
	if err == nil {
		return fmt.Errorf("%s is a symlink to %s; remove it first", c.to.show(dst), target)
	}
	if isTemporary(err) {
		return err
	}
	return nil // it is missing or no symlink, or the copy meets the same error
}
