package rest

import (
	"context"
	"errors"
	"net/http"

	"dfs/fs"
	"dfs/fs/access"
)

// restore copies a file from the past to a free path in the present; see access.Tree.Restore. Only with
// ?tree does a directory bring its files, and are missing directories above the copy made.
func (c *call) restore() error {
	query := c.r.URL.Query()
	r := access.Restoration{From: c.path}
	r.Shallow, r.All = !query.Has("tree"), query.Get("tree") == "all"
	from, err := c.tree.Resolve(c.ctx, c.path, false)
	if err == nil && !from.Exists() {
		err = fs.ErrNotExist
	}
	if err == nil {
		err = c.pre.Check(&from.Attr)
	}
	if err != nil {
		return err
	}
	path, err := cleanPlain(query.Get("restore"))
	if err != nil {
		return err
	}
	if err := c.aimRestore(&r, path); err != nil {
		return err
	}
	restore := func(ctx context.Context, progress *access.Progress) (uint64, error) {
		restored, err := c.tree.Restore(ctx, r, progress)
		if errors.Is(err, access.ErrInexact) {
			return 0, newError(http.StatusConflict, "inexact", err.Error())
		}
		return restored.Earlier, err
	}
	if query.Has("progress") {
		return c.reportProgress(query.Get("progress") == "total", restore)
	}
	if _, err := restore(c.ctx, nil); err != nil {
		return err
	}
	if copied, err := c.tree.Resolve(c.ctx, path, false); err == nil && copied.Exists() { // else it has gone again
		c.w.Header().Set("Etag", access.ETag(&copied.Attr))
	}
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// aimRestore sets the destination of a restore.
func (c *call) aimRestore(r *access.Restoration, path access.Path) error {
	to, err := c.tree.ResolveName(c.ctx, path)
	n := len(path.Names)
	for !r.Shallow && n > 1 && errors.Is(err, fs.ErrNotExist) {
		n--
		to, err = c.tree.ResolveName(c.ctx, access.Path{Names: path.Names[:n]})
	}
	if err == nil && to.Exists() {
		err = fs.ErrExist
	}
	r.To, r.Below = fs.Name{Dir: to.Dir.Ino, Name: to.Name}, path.Names[n:]
	return err
}
