package rest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"dfs/fs"
	"dfs/fs/access"
)

// usage sends how much space a file or a tree uses. A node counts that in its metadata, with the
// permissions of the user.
func (c *call) usage() error {
	r, err := c.usageRequest()
	if err != nil {
		return err
	}
	t, err := c.existing()
	if err != nil {
		return err
	}
	if r.Dir = t.Attr.Ino; access.IsPast(r.Dir) {
		// Today's permissions of the directories on the path also count, so the node needs the path.
		r.Dir = c.tree.Root
		if r.Path, err = c.tree.RealPath(c.ctx, c.path); err != nil {
			return err
		}
	}
	if u := &c.tree.User; !u.Root {
		r.User = &fs.UsageUser{UID: u.UID, Groups: u.Groups}
	}
	var u *fs.DiskUsage
	if err = fs.ErrNotSupported; c.s.cfg.Usage != nil {
		u, err = c.s.cfg.Usage.DiskUsage(c.ctx, r)
	}
	if errors.Is(err, fs.ErrNotSupported) {
		return newError(http.StatusNotImplemented, "not_supported", "the nodes cannot count space; upgrade all of them")
	}
	if err != nil {
		return err
	}
	u.Top.KeepNameBytes()
	h := c.w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	_ = json.NewEncoder(c.w).Encode(u) // fails only if the client has disconnected
	return nil
}

// usageRequest returns what the query asks for.
func (c *call) usageRequest() (r fs.DiskUsageRequest, err error) {
	query := c.r.URL.Query()
	number := func(name string) int {
		n, bad := strconv.Atoi(cmp.Or(query.Get(name), "0"))
		if bad != nil {
			err = fmt.Errorf("%s must be a number: %w", name, fs.ErrInvalid)
		}
		return n
	}
	flag := func(name string) bool {
		on, bad := strconv.ParseBool(cmp.Or(query.Get(name), "true"))
		if bad != nil {
			err = fmt.Errorf("%s must be empty, true or false: %w", name, fs.ErrInvalid)
		}
		return on && query.Has(name)
	}
	r = fs.DiskUsageRequest{Depth: number("depth"), Limit: number("limit"), Order: fs.UsageOrder(query.Get("order")),
		ByUser: flag("by_user"), Retained: flag("retained")}
	return r, cmp.Or(err, r.Validate())
}
