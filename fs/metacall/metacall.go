// Package metacall has the typed requests and replies of the calls that take part in the lease
// protocol. The mount, the leader and its lease manager use these types.
//
// The methods of fs.Meta cannot change, so they get further arguments and results as an fs.LeaseCall
// in the context. This package is the adapter. A mount calls a request's Send. The leader's method
// gets the request back from the function named after it, such as GetattrOf, and replies through Serve.
// Every call thus passes the method of fs.Meta, which a wrapper may have overridden.
//
// The fields mean the same as those of fs.LeaseCall and as the parameters of fs.Meta.
package metacall

import (
	"context"

	"dfs/fs"
)

// Request is a call whose result is a T.
type Request[T any] interface {
	// Send makes the call once, as the session s. After an error the Grant is empty.
	Send(ctx context.Context, m fs.Meta, s *fs.Session) (T, Grant, error)
}

// Grant is what a reply brings besides the result.
type Grant struct {
	Term     uint64 // 0: the leader does not support leases
	Leases   []fs.Lease
	Records  []fs.Record
	Listings []fs.DirListing
}

// GrantIn returns the results in c.
func GrantIn(c *fs.LeaseCall) Grant { return Grant{c.Term, c.Got, c.Records, c.Listings} }

func send[T any](ctx context.Context, s *fs.Session, c fs.LeaseCall, call func(context.Context) (T, error)) (T, Grant, error) {
	c.Session, c.Epoch = s.ID, s.Epoch
	result, err := call(fs.WithLeases(fs.WithSession(ctx, s), &c))
	if err != nil {
		return result, Grant{}, err
	}
	return result, GrantIn(&c), nil
}

// Serve runs the handler of a call, and passes its Grant to the caller, with the leader's term. from has
// the ID and Epoch of the session that asks for leases, or is zero. The handler must check that the
// caller owns that session.
func Serve[T any](ctx context.Context, term uint64, handle func(from fs.Session) (T, Grant, error)) (T, error) {
	asked := ofSession(ctx)
	result, g, err := handle(fs.Session{ID: asked.Session, Epoch: asked.Epoch})
	if c := fs.LeasesOf(ctx); c != nil && err == nil {
		c.Term, c.Got, c.Records, c.Listings = term, g.Leases, g.Records, g.Listings
	}
	return result, err
}

func of(ctx context.Context) fs.LeaseCall {
	if c := fs.LeasesOf(ctx); c != nil {
		return *c
	}
	return fs.LeaseCall{}
}

// ofSession is for the arguments that count only together with a session.
func ofSession(ctx context.Context) fs.LeaseCall {
	if c := of(ctx); c.Session != 0 {
		return c
	}
	return fs.LeaseCall{}
}

// Read is a call that takes only Want besides its parameters, such as a Lookup or a Getxattr.
type Read[T any] struct {
	Want fs.LeaseMode
	Call func(context.Context, fs.Meta) (T, error)
}

// Send implements Request.
func (r Read[T]) Send(ctx context.Context, m fs.Meta, s *fs.Session) (T, Grant, error) {
	return send(ctx, s, fs.LeaseCall{Want: r.Want}, func(ctx context.Context) (T, error) { return r.Call(ctx, m) })
}

// WantOf returns the Want of the Read that was sent.
func WantOf(ctx context.Context) fs.LeaseMode { return ofSession(ctx).Want }

// Getattr asks for the attributes of an inode.
type Getattr struct {
	Ino     fs.Ino
	Want    fs.LeaseMode
	Page    bool
	Upgrade []fs.Ino
}

// Send implements Request.
func (r Getattr) Send(ctx context.Context, m fs.Meta, s *fs.Session) (fs.Attr, Grant, error) {
	c := fs.LeaseCall{Want: r.Want, Page: r.Page, Upgrade: r.Upgrade}
	return send(ctx, s, c, func(ctx context.Context) (fs.Attr, error) { return m.Getattr(ctx, r.Ino) })
}

// GetattrOf returns the request that was sent.
func GetattrOf(ctx context.Context, ino fs.Ino) Getattr {
	c := ofSession(ctx)
	return Getattr{ino, c.Want, c.Page, c.Upgrade}
}

// Readdir asks for entries of a directory.
type Readdir struct {
	Dir         fs.Ino
	After       fs.Cookie
	Limit       int
	Want        fs.LeaseMode
	Speculative bool
	Name        string
	Walk        fs.Walk
	Sorted      bool
	SortedFrom  string
}

// Send implements Request.
func (r Readdir) Send(ctx context.Context, m fs.Meta, s *fs.Session) (fs.Listing, Grant, error) {
	c := fs.LeaseCall{Want: r.Want, Speculative: r.Speculative, Name: r.Name, Walk: r.Walk,
		Sorted: r.Sorted, SortedFrom: r.SortedFrom}
	return send(ctx, s, c, func(ctx context.Context) (fs.Listing, error) { return m.Readdir(ctx, r.Dir, r.After, r.Limit) })
}

// ReaddirOf returns the request that was sent.
func ReaddirOf(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) Readdir {
	c := ofSession(ctx)
	return Readdir{dir, after, limit, c.Want, c.Speculative, c.Name, c.Walk, c.Sorted, c.SortedFrom}
}

// Layout asks where a range of a file is stored.
type Layout struct {
	Ino         fs.Ino
	Off, Length uint64
	Want        fs.LeaseMode
	Also        []fs.Ino
	NeededUntil uint64
}

// Send implements Request.
func (r Layout) Send(ctx context.Context, m fs.Meta, s *fs.Session) (*fs.Layout, Grant, error) {
	c := fs.LeaseCall{Want: r.Want, Also: r.Also, NeededUntil: r.NeededUntil}
	return send(ctx, s, c, func(ctx context.Context) (*fs.Layout, error) { return m.Layout(ctx, r.Ino, r.Off, r.Length) })
}

// LayoutOf returns the request that was sent.
func LayoutOf(ctx context.Context, ino fs.Ino, off, length uint64) Layout {
	c := ofSession(ctx)
	return Layout{ino, off, length, c.Want, c.Also, of(ctx).NeededUntil}
}

// Pin asks the leader to keep an inode for the session.
type Pin struct {
	Ino       fs.Ino
	Want      fs.LeaseMode
	FirstOpen bool
}

// Send implements Request.
func (r Pin) Send(ctx context.Context, m fs.Meta, s *fs.Session) (fs.Attr, Grant, error) {
	c := fs.LeaseCall{Want: r.Want, FirstOpen: r.FirstOpen}
	return send(ctx, s, c, func(ctx context.Context) (fs.Attr, error) { return m.Pin(ctx, *s, r.Ino) })
}

// PinOf returns the request that was sent.
func PinOf(ctx context.Context, ino fs.Ino) Pin { return Pin{ino, WantOf(ctx), of(ctx).FirstOpen} }

// Commit asks the leader to decide a transaction.
type Commit struct {
	Tx *fs.Tx
	CommitOptions
}

// CommitOptions are the arguments of a Commit besides the transaction.
type CommitOptions struct {
	Want                                 fs.LeaseMode
	Stray, Journal, Acknowledged, Direct bool
	Changed, Compact, Open               []fs.Ino
}

// Send implements Request.
func (r Commit) Send(ctx context.Context, m fs.Meta, s *fs.Session) (*fs.TxResult, Grant, error) {
	c := fs.LeaseCall{Want: r.Want, Stray: r.Stray, Journal: r.Journal, Acknowledged: r.Acknowledged, Direct: r.Direct,
		Changed: r.Changed, Compact: r.Compact, Open: r.Open}
	return send(ctx, s, c, func(ctx context.Context) (*fs.TxResult, error) { return m.Commit(ctx, r.Tx) })
}

// CommitOf returns the request that was sent.
func CommitOf(ctx context.Context, tx *fs.Tx) Commit { return Commit{tx, CommitOptionsIn(of(ctx))} }

// CommitOptionsIn returns the arguments in c that are for a Commit.
func CommitOptionsIn(c fs.LeaseCall) CommitOptions {
	return CommitOptions{c.Want, c.Stray, c.Journal, c.Acknowledged, c.Direct, c.Changed, c.Compact, c.Open}
}
