package client

import (
	"context"
	"errors"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/cache"
	"dfs/raftmeta/state"
)

// Getattr returns the attributes of an inode.
func (c *Client) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	if a, _, ok := c.cache.Attr(ino); ok {
		return a, nil
	}
	a, _, err := c.FetchAttr(ctx, ino)
	return a, err
}

// FetchAttr asks the leader for attributes, and for a lease. valid says for how long a front end
// may use them.
func (c *Client) FetchAttr(ctx context.Context, ino fs.Ino) (attr fs.Attr, valid time.Duration, err error) {
	if err := c.hooks.CommitJournal(ctx, ino); err != nil { // the leader may not know the inode yet
		return fs.Attr{}, 0, err
	}
	_, err = attrRequest(metacall.Getattr{Ino: ino, Want: c.readLease(ino)}, func(a cache.Reply, replied fs.Attr) {
		attr, valid = a.AttrFor(replied)
	}).do(ctx, c)
	return attr, valid, err
}

// LeasedAttr returns the attributes of a file whose pages the kernel wants, and the lease on it.
// Data that is read afterwards is current while the mount has that lease. The leader may grant
// none.
func (c *Client) LeasedAttr(ctx context.Context, ino fs.Ino) (fs.Attr, cache.Lease, error) {
	before, attr, ok := c.cache.LeasedAttr(ino)
	if ok {
		return attr, before, nil
	}
	if err := c.hooks.CommitJournal(ctx, ino); err != nil {
		return fs.Attr{}, cache.Lease{}, err
	}
	var lease cache.Lease
	_, err := attrRequest(metacall.Getattr{Ino: ino, Want: fs.LeaseShared, Page: true}, func(a cache.Reply, replied fs.Attr) {
		attr, lease = a.Attr(replied), a.Lease(ino, before)
	}).do(ctx, c)
	return attr, lease, err
}

// attrRequest returns a Getattr at the leader. learn is called if it succeeds.
func attrRequest(call metacall.Getattr, learn func(cache.Reply, fs.Attr)) request[fs.Attr] {
	asked := time.Now()
	return request[fs.Attr]{
		call: call,
		learn: func(a cache.Reply, replied fs.Attr, err error) {
			if err == nil {
				a.BeginReadTurn(call.Ino, time.Since(asked))
				learn(a, replied)
			}
		},
	}
}

// CommittedAttr returns the attributes that the leader has, without the journal.
func (c *Client) CommittedAttr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	return Read(ctx, c, func(ctx context.Context, m fs.Meta) (fs.Attr, error) { return m.Getattr(ctx, ino) })
}

// Readlink returns the target of a symlink.
func (c *Client) Readlink(ctx context.Context, ino fs.Ino) (string, error) {
	target, err := cache.Read(c.cache, ino, func(v state.View) (string, error) { return v.Readlink(ino) })
	if !errors.Is(err, state.ErrUnknown) {
		return target, err
	}
	return Read(ctx, c, func(ctx context.Context, m fs.Meta) (string, error) { return m.Readlink(ctx, ino) }, ino)
}

// Getxattr returns an extended attribute; ErrNoXattr if there is none.
func (c *Client) Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error) {
	value, err := cache.Read(c.cache, ino, func(v state.View) ([]byte, error) { return v.Getxattr(ino, name) })
	if !errors.Is(err, state.ErrUnknown) {
		return value, err
	}
	get := func(ctx context.Context, m fs.Meta) ([]byte, error) { return m.Getxattr(ctx, ino, name) }
	return Ask(ctx, c, metacall.Read[[]byte]{Want: c.readLease(ino), Call: get}, ino)
}

// Listxattr returns the names of the extended attributes, sorted.
func (c *Client) Listxattr(ctx context.Context, ino fs.Ino) ([]string, error) {
	names, err := cache.Read(c.cache, ino, func(v state.View) ([]string, error) { return v.Listxattr(ino) })
	if !errors.Is(err, state.ErrUnknown) {
		return names, err
	}
	list := func(ctx context.Context, m fs.Meta) ([]string, error) { return m.Listxattr(ctx, ino) }
	return Ask(ctx, c, metacall.Read[[]string]{Want: c.readLease(ino), Call: list}, ino)
}
