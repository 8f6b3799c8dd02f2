package client

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
)

// Lookup finds a name, and returns for how long a front end may use the reply, even if it is
// ErrNotExist. That error may lack the name: programs often ask before they create a file, and to
// format it would take half of the time.
func (c *Client) Lookup(ctx context.Context, dir fs.Ino, name string) (fs.Attr, cache.Validity, error) {
	a, valid, ok := c.cache.Lookup(dir, name)
	if !ok && c.lookAhead(ctx, dir, name) {
		a, valid, ok = c.cache.Lookup(dir, name)
	}
	switch {
	case !ok:
		return c.FetchName(ctx, dir, name)
	case a.Ino == 0:
		return fs.Attr{}, valid, fs.ErrNotExist
	}
	return a, valid, nil
}

// FetchName asks the leader for a name, and for leases on its directory and its inode.
func (c *Client) FetchName(ctx context.Context, dir fs.Ino, name string) (attr fs.Attr, valid cache.Validity, err error) {
	call := c.cache.BeginLookup(dir, name)
	if call.NeedsJournal {
		err = c.hooks.CommitJournal(ctx, dir)
	}
	if err == nil && call.Uncommitted != 0 {
		err = c.hooks.CommitJournal(ctx, call.Uncommitted)
	}
	if err != nil {
		return fs.Attr{}, valid, err
	}
	lookup := func(ctx context.Context, m fs.Meta) (fs.Attr, error) { return m.Lookup(ctx, dir, name) }
	_, err = request[fs.Attr]{
		call: metacall.Read[fs.Attr]{Want: fs.LeaseShared, Call: lookup},
		learn: func(a cache.Reply, replied fs.Attr, err error) {
			if err == nil {
				valid.Entry = a.LearnName(call, replied.Ino)
				attr, valid.Attr = a.AttrFor(replied)
				valid.Outdated = a.MayLackChanges(replied.Ino)
			} else if errors.Is(err, fs.ErrNotExist) {
				valid.Entry = a.LearnName(call, 0)
			}
		},
	}.do(ctx, c)
	return attr, valid, err
}

// lookAhead lists a directory if that is cheaper than further lookups, and reports whether it has.
// An error is ignored: the caller then asks for its name alone.
func (c *Client) lookAhead(ctx context.Context, dir fs.Ino, name string) bool {
	ahead, end := c.cache.BeginLookAhead(dir)
	if end == nil {
		return false
	}
	defer end()
	if ahead.Request.Speculative {
		ahead.Request.Name = name
	}
	_, err := request[fs.Listing]{
		call: ahead.Request,
		learn: func(a cache.Reply, list fs.Listing, err error) {
			if err == nil {
				a.LearnLookAhead(ahead, list.Entries)
			}
		},
	}.do(ctx, c)
	return err == nil
}

// Readdir asks the leader for at most limit entries behind a cookie, and for leases on the
// directory and on all inodes listed.
func (c *Client) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	return Ask(ctx, c, metacall.Readdir{Dir: dir, After: after, Limit: limit, Want: fs.LeaseShared}, dir)
}

// Walk is Readdir for a caller that lists directories from the cache if it can. The directories that
// walk asks for go into the cache.
func (c *Client) Walk(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int, walk fs.Walk) (fs.Listing, error) {
	if err := c.hooks.CommitJournal(ctx, dir); err != nil {
		return fs.Listing{}, err
	}
	return request[fs.Listing]{
		call:  metacall.Readdir{Dir: dir, After: after, Limit: limit, Want: fs.LeaseShared, Walk: walk},
		learn: func(a cache.Reply, list fs.Listing, _ error) { a.LearnWalk(list.Entries) },
	}.do(ctx, c)
}

// ReaddirSorted is Readdir with fs.LeaseCall.Sorted.
func (c *Client) ReaddirSorted(ctx context.Context, dir fs.Ino, from string, limit int) (fs.Listing, error) {
	call := metacall.Readdir{Dir: dir, Limit: limit, Sorted: true, SortedFrom: from}
	if s, _ := dir.Snapshot(); s == 0 {
		call.Want = fs.LeaseShared
	}
	return Ask(ctx, c, call, dir)
}
