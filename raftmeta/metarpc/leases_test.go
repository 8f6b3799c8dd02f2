package metarpc

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"dfs/cluster/rpcerr"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// leased lists the calls whose answers can contain leases.
var leased = []string{"commit", "lookup", "getattr", "readdir", "layout", "getxattr", "listxattr", "pin"}

func sampleCall() *fs.LeaseCall {
	return &fs.LeaseCall{Session: 3, Epoch: 4, Want: fs.LeaseExclusive, Stray: true, Changed: []fs.Ino{7, 8},
		Also: []fs.Ino{9}, FirstOpen: true, Speculative: true, Direct: true, Name: "\xff", Upgrade: []fs.Ino{10},
		Walk: fs.Walk{Entries: 11, Dirs: []fs.Ino{12}}, Sorted: true, SortedFrom: "\xfe", NeededUntil: 13}
}

func TestLeases_TravelWithTheCallAndItsAnswer(t *testing.T) {
	n := newNetwork(t)
	got := []fs.Lease{{Ino: 5, Mode: fs.LeaseExclusive, Seq: 6}, {Ino: 7}}
	listings := []fs.DirListing{{Dir: 12, Entries: []fs.Dirent{{Name: "f", Cookie: 3, Attr: fs.Attr{Ino: 5, Type: fs.TypeDir}}}}}
	replies := map[string]any{}
	for _, x := range exactCalls() {
		replies[x.method] = x.reply
	}
	n.serve("a", leader(func(ctx context.Context, method string, _ ...any) (any, error) {
		c := fs.LeasesOf(ctx)
		if !reflect.DeepEqual(c, sampleCall()) {
			t.Errorf("%s arrived with the lease request %+v", method, c)
			return nil, fs.ErrInternal
		}
		c.Term, c.Got, c.Listings = 9, got, listings
		return replies[method], nil
	}))
	client := n.client("a")
	for _, x := range exactCalls() {
		if !slices.Contains(leased, x.method) || x.method == "getattr" {
			continue
		}
		c := sampleCall()
		if _, err := x.call(fs.WithLeases(t.Context(), c), client); err != nil || c.Term != 9 || !reflect.DeepEqual(c.Got, got) ||
			!reflect.DeepEqual(c.Listings, listings) {
			t.Errorf("%s: %v, with the leases %+v", x.method, err, c)
		}
	}
}

func TestSendTime_TravelsWithTheCallUnlessTheCallerForbidsIt(t *testing.T) {
	n := newNetwork(t)
	arrived := make(chan fs.SendTime, 1)
	n.serve("a", leader(func(ctx context.Context, _ string, _ ...any) (any, error) {
		arrived <- fs.SendTimeOf(ctx)
		return fill[fs.Attr](), nil
	}))
	client := n.client("a")
	send := func(ctx context.Context) fs.SendTime {
		if _, err := client.Lookup(fs.WithLeases(ctx, sampleCall()), 1, "x"); err != nil {
			t.Fatal(err)
		}
		return <-arrived
	}
	first, second := send(t.Context()), send(t.Context())
	if first.Clock == 0 || second.Clock != first.Clock || second.At <= first.At {
		t.Errorf("two calls were sent at %+v and %+v", first, second)
	}
	if got := send(fs.WithoutReadLease(t.Context())); got != (fs.SendTime{}) {
		t.Errorf("without the read lease: %+v", got)
	}
}

func TestLeases_OfAnAttemptThatFailedAreNotTaken(t *testing.T) {
	n := newNetwork(t)
	calls := 0
	n.serve("a", leader(func(ctx context.Context, _ string, _ ...any) (any, error) {
		c := fs.LeasesOf(ctx)
		if calls++; calls == 1 {
			c.Term, c.Got = 1, []fs.Lease{{Ino: 5, Mode: fs.LeaseShared, Seq: 1}}
			return nil, fs.ErrUnavailable
		}
		c.Term, c.Got = 2, []fs.Lease{{Ino: 6, Mode: fs.LeaseShared, Seq: 2}}
		return fill[fs.Attr](), nil
	}))
	c := sampleCall()
	if _, err := n.client("a").Lookup(fs.WithLeases(t.Context(), c), 1, "x"); err != nil {
		t.Fatal(err)
	}
	if calls != 2 || c.Term != 2 || len(c.Got) != 1 || c.Got[0].Ino != 6 {
		t.Errorf("after %d attempts the leases are %+v, want those of the second", calls, c)
	}
}

func TestServer_RefusesMalformedWishes(t *testing.T) {
	n := newNetwork(t)
	n.serve("a", untouchable(t))
	conn, err := n.dial("a")
	if err != nil {
		t.Fatal(err)
	}
	for name, w := range map[string]*metapb.Wish{
		"an unknown mode":  {Session: 1, Epoch: 1, Want: 3},
		"no epoch":         {Session: 1},
		"no session":       {Want: 1},
		"an epoch of none": {Epoch: 1},
		"a page to change": {Session: 1, Epoch: 1, Want: 2, Page: true},
	} {
		_, err := metapb.NewMetaClient(conn).Lookup(t.Context(), &metapb.LookupRequest{Dir: 1, Name: []byte("x"), Wish: w})
		if err := rpcerr.FromStatus(err); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%s: %v, want %v", name, err, fs.ErrInvalid)
		}
	}
}

func TestGuesses_AreBounded(t *testing.T) {
	many := make([]uint64, fs.GuessMax+1)
	for _, w := range []*metapb.Wish{{Upgrade: many}, {WalkDirs: many}, {WalkEntries: fs.GuessMax + 1}} {
		if err := checkWish(w); !errors.Is(err, fs.ErrTooLarge) {
			t.Errorf("%v, want %v", err, fs.ErrTooLarge)
		}
	}
}

// A mount of an older version would take an optional revocation for a binding one.
func TestOptionalRevocations_HaveAFieldOfTheirOwn(t *testing.T) {
	list := []fs.Revocation{{Ino: 5, Seq: 6}, {Ino: 7, Seq: 8, To: fs.LeaseShared, Optional: true}}
	sent := toNotice(fs.Event{Revocations: list})
	if old := sent.GetRecalls().GetInos(); !slices.Equal(old, []uint64{5}) {
		t.Errorf("an older mount releases %v", old)
	}
	if got := fromRecalls(sent); !slices.Equal(got, list) {
		t.Errorf("%v have arrived", got)
	}
}

func TestHello_BoundsAllThatItTells(t *testing.T) {
	hello := func(pins, leases int) *metapb.Hello {
		h := &metapb.Hello{Session: &metapb.Session{Id: 1, Epoch: 1}, Leases: &metapb.Leases{}}
		h.Pins = slices.Repeat([]uint64{1 << 55}, pins)
		h.Leases.Inos = slices.Repeat([]uint64{1 << 55}, leases)
		h.Leases.Modes = make([]byte, leases)
		return h
	}
	if err := checkHello(hello(pinsMax-2*fs.LeasesMax, fs.LeasesMax)); err != nil {
		t.Error(err)
	}
	for name, h := range map[string]*metapb.Hello{
		"too many leases":   hello(0, fs.LeasesMax+1),
		"too much together": hello(pinsMax-1, 1),
	} {
		if err := checkHello(h); !errors.Is(err, fs.ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestHello_CarriesManyLeasesInFewBytes(t *testing.T) {
	list := make([]fs.Lease, fs.LeasesMax+1)
	for n := range list {
		list[n] = fs.Lease{Ino: fs.Ino(1<<40 - 3*n), Mode: fs.LeaseMode(1 + n%2)}
	}
	h := &metapb.Hello{Session: &metapb.Session{Id: 1, Epoch: 1}, Leases: toHeld(list)}
	if err := checkHello(h); err != nil || proto.Size(h) > 3*len(list) {
		t.Errorf("%d bytes: %v", proto.Size(h), err)
	}
	slices.Reverse(list)
	if !slices.Equal(fromLeases(withoutGaps(h.Leases)), list) {
		t.Error("other leases arrive")
	}
	if checkLeases(h.Leases, fs.LeasesMax) == nil {
		t.Error("an older leader would take the list for an empty one")
	}
	h.Pins = slices.Repeat([]uint64{1 << 55}, pinsMax)
	if err := checkHello(h); !errors.Is(err, fs.ErrTooLarge) {
		t.Errorf("with too many pins: %v", err)
	}
}

func FuzzLeases(f *testing.F) {
	f.Add([]byte{1, 2}, []byte{0, 2}, uint64(3), 2)
	f.Add([]byte{1}, []byte{3}, uint64(3), 1)
	f.Fuzz(func(t *testing.T, inos, modes []byte, seq uint64, seqs int) {
		l := &metapb.Leases{Modes: modes}
		for _, ino := range inos {
			l.Inos = append(l.Inos, uint64(ino))
		}
		for range min(max(seqs, 0), 100) {
			l.Seqs = append(l.Seqs, seq)
		}
		want := len(inos)
		if checkLeases(l, 50) != nil {
			want = 0
			if len(inos) > 50 {
				return // answers may have more leases
			}
		}
		if n := len(fromLeases(l)) + len(fromAcks(l)) + len(fromRecalls(&metapb.Notice{Recalls: l})); n != 3*want {
			t.Errorf("%d leases were read from %v", n, l)
		}
	})
}
