package rest

import (
	"net/http"
	"strconv"
)

// readlink sends the target of a symlink. That may be any bytes, so it is no JSON.
func (c *call) readlink() error {
	target, err := c.tree.Readlink(c.ctx, c.path)
	if err != nil {
		return err
	}
	h := c.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Cache-Control", cacheControl)
	h.Set("Content-Length", strconv.Itoa(len(target)))
	_, _ = c.w.Write([]byte(target)) // the client may have disconnected
	return nil
}

func (c *call) symlink() error {
	err := c.tree.Symlink(c.ctx, c.path, c.pre.Condition(), c.r.URL.Query().Get("symlink"))
	if err == nil {
		c.w.WriteHeader(http.StatusCreated)
	}
	return err
}
