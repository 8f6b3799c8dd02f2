package metarpc

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// A call may ask for leases: the request then carries a Wish, and the reply the granted leases. On
// both sides, an fs.LeaseCall in the context connects them with the caller or the implementation.

// leaseRequest is a request that can ask for leases, leaseReply a reply that can carry leases.
type (
	leaseRequest interface{ GetWish() *metapb.Wish }
	leaseReply   interface{ GetLeases() *metapb.Leases }
)

// toWish returns the leases that the client's caller asks for, or nil.
func toWish(ctx context.Context) *metapb.Wish {
	c := fs.LeasesOf(ctx)
	if c == nil {
		return nil
	}
	return &metapb.Wish{Session: uint64(c.Session), Epoch: uint64(c.Epoch), Want: uint32(c.Want), Stray: c.Stray, Page: c.Page, Journal: c.Journal, Open: each(c.Open, toIno), Also: each(c.Also, toIno), FirstOpen: c.FirstOpen,
		Speculative: c.Speculative, Changed: each(c.Changed, func(ino fs.Ino) uint64 { return uint64(ino) })}
}

// returnLeases hands the leases in a reply to the client's caller. Only the reply of the successful
// attempt counts.
func returnLeases(ctx context.Context, reply any) {
	c, b := fs.LeasesOf(ctx), leaseReply(nil)
	if c == nil {
		return
	}
	if b, _ = reply.(leaseReply); b == nil {
		return
	}
	c.Term, c.Got, c.Records = b.GetLeases().GetTerm(), fromLeases(b.GetLeases()), fromRecords(b.GetLeases())
}

// withLeaseCall returns a context with the leases that the request asks for. The LeaseCall is nil
// if it asks for none.
func withLeaseCall(ctx context.Context, request any) (context.Context, *fs.LeaseCall, error) {
	w, _ := request.(leaseRequest)
	if w == nil || w.GetWish() == nil {
		return ctx, nil, nil
	}
	wish := w.GetWish()
	if err := checkWish(wish); err != nil {
		return nil, nil, err
	}
	c := &fs.LeaseCall{Session: fs.SessionID(wish.GetSession()), Epoch: fs.Epoch(wish.GetEpoch()), Want: fs.LeaseMode(wish.GetWant()),
		Stray: wish.GetStray(), Page: wish.GetPage(), Journal: wish.GetJournal(), Open: each(wish.GetOpen(), fromIno), Also: each(wish.GetAlso(), fromIno), FirstOpen: wish.GetFirstOpen(),
		Speculative: wish.GetSpeculative(), Changed: each(wish.GetChanged(), func(ino uint64) fs.Ino { return fs.Ino(ino) })}
	return fs.WithLeases(ctx, c), c, nil
}

// addLeases puts the granted leases into a reply. c is nil if the request asked for none.
func addLeases(reply any, c *fs.LeaseCall) {
	if c == nil {
		return
	}
	l := toLeases(c.Term, c.Got)
	for _, r := range c.Records {
		l.Keys, l.Values = append(l.Keys, r.Key), append(l.Values, r.Value)
	}
	switch r := reply.(type) {
	case *metapb.CommitReply:
		r.Leases = l
	case *metapb.AttrReply:
		r.Leases = l
	case *metapb.ReaddirReply:
		r.Leases = l
	case *metapb.LayoutReply:
		r.Leases = l
	case *metapb.XattrReply:
		r.Leases = l
	case *metapb.ListxattrReply:
		r.Leases = l
	}
}
