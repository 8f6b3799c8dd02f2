package metarpc

import (
	"cmp"
	"context"
	"slices"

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
	w := &metapb.Wish{Session: uint64(c.Session), Epoch: uint64(c.Epoch), Want: uint32(c.Want), Stray: c.Stray,
		Page: c.Page, Journal: c.Journal, Open: each(c.Open, toIno), Also: each(c.Also, toIno), FirstOpen: c.FirstOpen,
		Speculative: c.Speculative, Direct: c.Direct, Changed: each(c.Changed, func(ino fs.Ino) uint64 { return uint64(ino) }),
		Name: []byte(c.Name), Upgrade: each(c.Upgrade, toIno), WalkEntries: count(c.Walk.Entries),
		WalkDirs: each(c.Walk.Dirs, toIno), Acknowledged: c.Acknowledged, Compact: each(c.Compact, toIno),
		Sorted: c.Sorted, SortedFrom: []byte(c.SortedFrom), NeededUntil: c.NeededUntil}
	if fs.AllowsReadLease(ctx) {
		w.Sent = sendTimeNow()
	}
	return w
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
	c.Listings = each(b.GetLeases().GetListings(), fromDirListing)
}

func toDirListing(l fs.DirListing) *metapb.DirListing {
	return &metapb.DirListing{Dir: uint64(l.Dir), Entries: each(l.Entries, toDirent)}
}

func fromDirListing(l *metapb.DirListing) fs.DirListing {
	return fs.DirListing{Dir: fs.Ino(l.GetDir()), Entries: each(l.GetEntries(), fromDirent)}
}

// withLeaseCall returns a context with the leases that the request asks for, and its send time. The
// LeaseCall is nil if it asks for none.
func withLeaseCall(ctx context.Context, request any) (context.Context, *fs.LeaseCall, error) {
	w, _ := request.(leaseRequest)
	if w == nil || w.GetWish() == nil {
		return ctx, nil, nil
	}
	wish := w.GetWish()
	if err := checkWish(wish); err != nil {
		return nil, nil, err
	}
	c := &fs.LeaseCall{Session: fs.SessionID(wish.GetSession()), Epoch: fs.Epoch(wish.GetEpoch()),
		Want: fs.LeaseMode(wish.GetWant()), Stray: wish.GetStray(), Page: wish.GetPage(), Journal: wish.GetJournal(),
		Open: each(wish.GetOpen(), fromIno), Also: each(wish.GetAlso(), fromIno), FirstOpen: wish.GetFirstOpen(),
		Speculative: wish.GetSpeculative(), Direct: wish.GetDirect(), Changed: each(wish.GetChanged(), fromIno),
		Name: string(wish.GetName()), Upgrade: each(wish.GetUpgrade(), fromIno), Acknowledged: wish.GetAcknowledged(),
		Compact: each(wish.GetCompact(), fromIno), NeededUntil: wish.GetNeededUntil(),
		Sorted: wish.GetSorted(), SortedFrom: string(wish.GetSortedFrom()),
		Walk: fs.Walk{Entries: int(wish.GetWalkEntries()), Dirs: each(wish.GetWalkDirs(), fromIno)}}
	ctx = fs.WithSendTime(ctx, fromSendTime(wish.GetSent()))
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
	for _, one := range c.Listings {
		l.Listings = append(l.Listings, toDirListing(one))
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

func toLeases(term uint64, list []fs.Lease) *metapb.Leases {
	if term == 0 && len(list) == 0 {
		return nil
	}
	l := &metapb.Leases{Term: term}
	for _, one := range list {
		add(l, one.Ino, one.Mode, one.Seq)
	}
	return l
}

func fromLeases(l *metapb.Leases) (list []fs.Lease) {
	eachLease(l, func(ino fs.Ino, mode fs.LeaseMode, seq uint64) {
		list = append(list, fs.Lease{Ino: ino, Mode: mode, Seq: seq})
	})
	return list
}

// fromRecords treats a malformed list as empty.
func fromRecords(l *metapb.Leases) []fs.Record {
	if len(l.GetKeys()) != len(l.GetValues()) {
		return nil
	}
	list := make([]fs.Record, len(l.GetKeys()))
	for n := range list {
		list[n] = fs.Record{Key: l.GetKeys()[n], Value: l.GetValues()[n]}
	}
	return list
}

// toHeld converts the leases in a Hello. It omits the sequence numbers, because another leader
// assigned them.
func toHeld(list []fs.Lease) *metapb.Leases {
	if len(list) > fs.LeasesMax {
		return toGaps(list)
	}
	l := toLeases(0, list)
	if l != nil {
		l.Seqs = nil
	}
	return l
}

func toGaps(list []fs.Lease) *metapb.Leases {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b fs.Lease) int { return cmp.Compare(a.Ino, b.Ino) })
	l := &metapb.Leases{InoGaps: make([]uint64, len(list)), Modes: make([]byte, len(list))}
	var last fs.Ino
	for n, one := range list {
		l.InoGaps[n], l.Modes[n], last = uint64(one.Ino-last), byte(one.Mode), one.Ino
	}
	return l
}

// withoutGaps returns the leases of a Hello in the usual form.
func withoutGaps(l *metapb.Leases) *metapb.Leases {
	if len(l.GetInoGaps()) == 0 {
		return l
	}
	inos := slices.Clone(l.GetInoGaps())
	for n := 1; n < len(inos); n++ {
		inos[n] += inos[n-1]
	}
	return &metapb.Leases{Inos: inos, Modes: l.GetModes()}
}

func toAcks(list []fs.LeaseRelease) *metapb.Leases {
	if len(list) == 0 {
		return nil
	}
	l := &metapb.Leases{}
	for _, a := range list {
		add(l, a.Ino, a.Mode, a.Seq)
	}
	return l
}

func fromAcks(l *metapb.Leases) (list []fs.LeaseRelease) {
	eachLease(l, func(ino fs.Ino, mode fs.LeaseMode, seq uint64) {
		list = append(list, fs.LeaseRelease{Ino: ino, Seq: seq, Mode: mode})
	})
	return list
}

// toRecalls converts either the optional revocations of a list, or the others. They travel in
// different fields, so that mounts of older versions ignore the optional ones.
func toRecalls(list []fs.Revocation, optional bool) *metapb.Leases {
	l := &metapb.Leases{}
	for _, r := range list {
		if r.Optional == optional {
			add(l, r.Ino, r.To, r.Seq)
		}
	}
	if len(l.Inos) == 0 {
		return nil
	}
	return l
}

func fromRecalls(n *metapb.Notice) (list []fs.Revocation) {
	eachLease(n.GetRecalls(), func(ino fs.Ino, mode fs.LeaseMode, seq uint64) {
		list = append(list, fs.Revocation{Ino: ino, Seq: seq, To: mode})
	})
	eachLease(n.GetOptionalRecalls(), func(ino fs.Ino, mode fs.LeaseMode, seq uint64) {
		list = append(list, fs.Revocation{Ino: ino, Seq: seq, To: mode, Optional: true})
	})
	return list
}

func add(l *metapb.Leases, ino fs.Ino, mode fs.LeaseMode, seq uint64) {
	l.Inos = append(l.Inos, uint64(ino))
	l.Modes = append(l.Modes, byte(mode))
	l.Seqs = append(l.Seqs, seq)
}

// eachLease calls fn for every lease. It treats a malformed list as empty.
func eachLease(l *metapb.Leases, fn func(fs.Ino, fs.LeaseMode, uint64)) {
	if checkLeases(l, len(l.GetInos())) != nil {
		return
	}
	for n, ino := range l.GetInos() {
		seq := uint64(0)
		if len(l.GetSeqs()) > 0 {
			seq = l.GetSeqs()[n]
		}
		fn(fs.Ino(ino), fs.LeaseMode(l.GetModes()[n]), seq)
	}
}
