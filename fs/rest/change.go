package rest

import (
	"errors"
	"net/http"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// remove removes a file or an empty directory.
func (c *call) remove() error {
	return c.noContent(c.tree.Remove(c.ctx, c.path, c.pre.Condition()))
}

// removeTree removes a file, or a directory with everything in it. The leader checks a tree only for some
// seconds. Only a client that says so waits longer: the others have time-outs, and walk the tree themselves.
func (c *call) removeTree() error {
	if c.r.URL.Query().Get("recursive") != "wait" {
		return c.noContent(c.tree.RemoveTree(c.ctx, c.path, c.pre.Condition()))
	}
	err := c.tree.Delete(c.ctx, c.path, c.pre.Condition())
	if errors.Is(err, access.ErrLeftover) {
		c.s.cfg.Logger.Warn("a directory was deleted, but not all files in it", "err", err)
		err = nil
	}
	return c.noContent(err)
}

// emptyTrash purges the user's deleted files below a directory. The leader does that in the background.
func (c *call) emptyTrash() error {
	dir, err := c.existing()
	if err == nil {
		err = c.tree.EmptyOwnTrash(c.ctx, &dir.Attr)
	}
	if err == nil {
		c.w.WriteHeader(http.StatusAccepted)
	}
	return err
}

// noContent completes a successful reply without a body.
func (c *call) noContent(err error) error {
	if err == nil {
		c.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (c *call) mkdir() error {
	mode, err := c.wantedMode(access.DirMode)
	if err != nil {
		return err
	}
	a, err := c.tree.MkdirWith(c.ctx, c.path, c.pre.Condition(), mode, vfs.Metadata{})
	if errors.Is(err, fs.ErrExist) && c.r.Header.Get("If-None-Match") == "*" {
		return access.ErrNoneMatch // somebody created it after the check
	}
	if err != nil {
		return err
	}
	c.w.Header().Set("Etag", access.ETag(&a))
	c.showMode(&a)
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// rename moves a file or directory, and replaces an existing one as rename(2) does, unless the
// request has "Overwrite: F".
func (c *call) rename() error {
	to, err := cleanPlain(c.r.URL.Query().Get("rename"))
	if err != nil {
		return err
	}
	free, err := access.NoOverwrite(c.r.Header)
	if err != nil {
		return err
	}
	_, err = c.tree.Move(c.ctx, c.path, to, access.Transfer{Source: c.pre.Condition(), Destination: free})
	return c.noContent(err)
}
