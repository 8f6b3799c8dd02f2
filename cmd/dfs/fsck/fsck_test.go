package fsck

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sort"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/fs"
)

// world is a cluster whose blobs a test can change at any moment.
type world struct {
	t      *testing.T
	mu     sync.Mutex // guards blobs
	blobs  []fs.BlobOrigin
	nodes  []Node
	stores []*memstore.Store
	unread []fs.BlobID
	// listed is called before each List of a node.
	listed func(node int) error
}

// lister is the store of one node.
type lister struct {
	*memstore.Store
	w    *world
	node int
}

func (l lister) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if err := l.w.listed(l.node); err != nil {
		return nil, err
	}
	return l.Store.List(ctx, after, limit)
}

func newWorld(t *testing.T, nodes, blobs int) *world {
	t.Helper()
	w := &world{t: t, listed: func(int) error { return nil }}
	for n := range nodes {
		id := fs.NodeID(rune('a' + n))
		w.stores = append(w.stores, memstore.New(memstore.Config{Node: id}))
		w.nodes = append(w.nodes, Node{id, lister{w.stores[n], w, n}, true})
	}
	for i := range blobs {
		w.add(uint64(i+1), 0, 1, 2)
	}
	return w
}

func id(counter uint64) fs.BlobID { return fs.BlobID{Session: 1, Counter: counter} }

// add stores a blob on some nodes and then lists it in the metadata.
func (w *world) add(counter uint64, nodes ...int) {
	w.t.Helper()
	b := blob.New(id(counter), []byte{byte(counter), byte(counter >> 8)})
	var replicas []fs.NodeID
	for _, n := range nodes {
		w.store(n, b)
		replicas = append(replicas, w.nodes[n].ID)
	}
	w.blobs = append(w.blobs, fs.BlobOrigin{BlobInfo: b.Info(replicas), Wanted: 3, LiveBytes: 2})
}

func (w *world) store(node int, b *blob.Blob) {
	w.t.Helper()
	_, err := w.stores[node].Stage(w.t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}, Epoch: 1}, b)
	if err = errors.Join(err, w.stores[node].Commit(w.t.Context(), []fs.BlobID{b.ID})); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) drop(node int, counter uint64) {
	w.t.Helper()
	if err := w.stores[node].Delete(w.t.Context(), []fs.BlobID{id(counter)}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) Blobs(_ context.Context, after fs.BlobID, limit int) ([]fs.BlobOrigin, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := sort.Search(len(w.blobs), func(i int) bool { return after.Less(w.blobs[i].ID) })
	list := slices.Clone(w.blobs[i:min(i+limit, len(w.blobs))])
	for i := range list {
		list[i].Replicas = slices.Clone(list[i].Replicas)
	}
	return list, nil
}

func (w *world) CheckMetadata(_ context.Context, lost []fs.BlobID, _ func(float64)) (*fs.MetadataReport, error) {
	w.unread = lost
	return &fs.MetadataReport{}, nil
}

// GiveUpReplicas removes the replicas from the list. As the leader would, it copies the blobs to
// the same node again, after a while.
func (w *world) GiveUpReplicas(_ context.Context, node fs.NodeID, ids []fs.BlobID) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := slices.IndexFunc(w.nodes, func(n Node) bool { return n.ID == node })
	for _, id := range ids {
		b := &w.blobs[slices.IndexFunc(w.blobs, func(b fs.BlobOrigin) bool { return b.ID == id })]
		b.Replicas = slices.DeleteFunc(b.Replicas, func(id fs.NodeID) bool { return id == node })
		time.AfterFunc(5*time.Second, func() {
			w.drop(n, b.ID.Counter)
			w.store(n, blob.New(b.ID, []byte{byte(b.ID.Counter), byte(b.ID.Counter >> 8)}))
			w.mu.Lock()
			defer w.mu.Unlock()
			b.Replicas = append(b.Replicas, node)
		})
	}
	return nil
}

func (w *world) Status(context.Context) (*fs.Status, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &fs.Status{}
	for i := range w.blobs {
		if len(w.blobs[i].Replicas) < w.blobs[i].Wanted {
			s.Blobs.UnderReplicated++
		}
	}
	return s, nil
}

func (w *world) config() Config {
	return Config{Metadata: w, Nodes: w.nodes, Patience: time.Minute, Progress: func(string, uint64, uint64) {}}
}

func (w *world) check() *Report {
	w.t.Helper()
	r, err := Check(w.t.Context(), w.config())
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func TestCheck_FindsEachKindOfDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 3000) // three pages
		if r := w.check(); !r.Clean() || r.Blobs != 3000 || r.Nodes[2].Copies != 3000 {
			t.Fatalf("without differences: %+v", r)
		}
		w.drop(0, 7)
		w.drop(1, 2000)
		w.store(3, blob.New(id(9), []byte{9, 0}))         // the metadata lists it on other nodes
		w.store(3, blob.New(id(9000), []byte("unknown"))) // it does not know this one
		w.drop(2, 8)
		w.store(2, blob.New(id(8), []byte("other bytes")))
		for n := range 3 {
			w.drop(n, 2500)
		}
		w.add(5000, 0, 1) // too few copies
		began := time.Now()
		r := w.check()
		want := &Report{Blobs: 3001, TooFewCopies: 1, Lost: 1, Metadata: &fs.MetadataReport{}, Nodes: []NodeReport{
			{ID: "a", Copies: 2999, Missing: 2}, {ID: "b", Copies: 2999, Missing: 2}, {ID: "c", Copies: 2998, Missing: 1,
				Damaged: 1}, {ID: "d", Unlisted: 2}}}
		if !reflect.DeepEqual(r, want) || r.Clean() || !slices.Equal(w.unread, []fs.BlobID{id(2500)}) {
			t.Errorf("found %+v, lost %v\nwant %+v", r, w.unread, want)
		}
		if time.Since(began) < time.Minute {
			t.Errorf("the check waited only %v for changes that might be under way", time.Since(began))
		}
	})
}

func TestChangesDuringACheck_AreNoFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 100)
		first := true
		w.listed = func(node int) error {
			if node != 0 || !first {
				return nil
			}
			first = false
			w.mu.Lock()
			defer w.mu.Unlock()
			// Blob 5 is deleted, and blob 6 moves from node a to d. Node b has not noticed either
			// yet.
			w.drop(0, 5)
			w.drop(2, 5)
			w.blobs[5].Replicas = []fs.NodeID{"b", "c", "d"}
			w.store(3, blob.New(id(6), []byte{6, 0}))
			w.drop(0, 6)
			w.blobs = slices.Delete(w.blobs, 4, 5)
			time.AfterFunc(30*time.Second, func() { w.drop(1, 5) })
			w.add(200, 0, 1) // a new blob, whose third copy follows
			time.AfterFunc(20*time.Second, func() {
				w.store(2, blob.New(id(200), []byte{200, 0}))
				w.mu.Lock()
				defer w.mu.Unlock()
				w.blobs[len(w.blobs)-1].Replicas = []fs.NodeID{"a", "b", "c"}
			})
			return nil
		}
		if r := w.check(); !r.Clean() {
			t.Errorf("%+v", r)
		}
	})
}

func TestCopyThatMovesAwayAndBack_IsNotMissing(t *testing.T) {
	w := newWorld(t, 3, 10)
	lists := 0
	w.listed = func(node int) error {
		if node != 0 {
			return nil
		}
		lists++
		if lists == 1 {
			w.drop(0, 6)
		} else {
			w.store(0, blob.New(id(6), []byte{6, 0}))
		}
		return nil
	}
	if r := w.check(); !r.Clean() {
		t.Errorf("%+v", r)
	}
}

// addShort adds a blob with two copies. The third one is made on node c after a while.
func (w *world) addShort(counter uint64, after time.Duration) {
	w.t.Helper()
	w.add(counter, 0, 1)
	i := len(w.blobs) - 1
	time.AfterFunc(after, func() {
		w.store(2, blob.New(id(counter), []byte{byte(counter), byte(counter >> 8)}))
		w.mu.Lock()
		defer w.mu.Unlock()
		w.blobs[i].Replicas = append(w.blobs[i].Replicas, "c")
	})
}

func TestManyCopiesMadeDuringACheck_AreNoFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 0)
		for i := range uint64(awaitedMax + 2*pageSize) {
			w.addShort(i+1, 20*time.Second)
		}
		if r := w.check(); !r.Clean() {
			t.Errorf("%+v", r)
		}
	})
}

func TestCopyMadeAtTheEndOfALongCheck_IsNoFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 0)
		w.addShort(1, time.Second)
		for i := range uint64(pageSize) {
			w.add(i+2, 0, 1, 2)
		}
		cfg, slow := w.config(), true
		cfg.Progress = func(string, uint64, uint64) {
			if slow { // after the first page
				slow = false
				time.Sleep(time.Hour)
				w.mu.Lock()
				defer w.mu.Unlock()
				w.addShort(5000, 20*time.Second)
			}
		}
		if r, err := Check(t.Context(), cfg); err != nil || !r.Clean() || r.Blobs != pageSize+2 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestUnneededCopy_IsCountedButNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 10)
		w.store(3, blob.New(id(9), []byte{9, 0}))
		if r := w.check(); !r.Clean() || r.Nodes[3].Unlisted != 1 {
			t.Errorf("%+v", r)
		}
	})
}

func TestSilentNode_IsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 10)
		w.add(50, 1)
		w.blobs[10].Wanted = 1
		w.listed = func(node int) error {
			if node == 1 {
				return fs.ErrUnavailable
			}
			return nil
		}
		w.add(51, 0)
		w.blobs[11].Wanted, w.blobs[11].Replicas = 1, []fs.NodeID{"removed"}
		w.drop(0, 51)
		if r := w.check(); r.Clean() || r.Nodes[1].Error == "" || len(w.unread) != 2 || r.OnlyOnSilentNodes != 2 ||
			r.Lost != 0 || r.Nodes[0].Missing != 0 {
			t.Errorf("%+v", r)
		}
	})
}

func TestRepair_DoesNotRelyOnUnlistedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 20)
		for n := range 3 {
			w.drop(n, 9)
		}
		w.store(3, blob.New(id(9), []byte{9, 0})) // the metadata does not list this copy
		r, err := Repair(t.Context(), w.config())
		if err != nil || r.GivenUp != 0 || r.Lost != 0 || r.Nodes[0].Missing != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestRepair_ReplacesMissingAndDamagedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 20)
		w.drop(0, 7)
		w.drop(1, 7)
		w.drop(2, 8)
		w.store(2, blob.New(id(8), []byte("other bytes")))
		r, err := Repair(t.Context(), w.config())
		if err != nil || !r.Clean() || r.GivenUp != 3 {
			t.Errorf("%+v, %v", r, err)
		}
		for n := range 3 {
			w.drop(n, 9)
		}
		if r, err = Repair(t.Context(), w.config()); err != nil || r.Clean() || r.Lost != 1 || r.GivenUp != 0 {
			t.Errorf("a lost blob: %+v, %v", r, err)
		}
	})
}

// computing is a node that can compute a blob from others of its stripe.
type computing struct {
	Lister
	b *blob.Blob
}

func (c computing) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if info.ID == c.b.ID {
		return &blob.Range{Data: c.b.Data, Sums: c.b.Sums}, nil
	}
	return c.Lister.Get(ctx, info, off, n)
}

func TestErasureCodedBlobWithoutACopy_IsLostOnlyIfNoNodeCanComputeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3, 0)
		for i := range uint64(3) {
			w.add(i+1, int(i))
			w.blobs[i].Wanted, w.blobs[i].Stripe = 1, id(3)
			w.drop(int(i), i+1)
		}
		w.blobs[2].LiveBytes = 0 // the parity blob
		w.nodes[2].Blobs = computing{w.nodes[2].Blobs, blob.New(id(1), []byte{1, 0})}
		r := w.check()
		if r.Lost != 1 || !slices.Equal(w.unread, []fs.BlobID{id(2)}) {
			t.Errorf("%d blobs are lost: %v; want blob 2", r.Lost, w.unread)
		}
		if r.Blobs != 3 || r.Nodes[0].Missing != 1 || r.Nodes[1].Missing != 1 || r.Nodes[2].Missing != 1 {
			t.Errorf("found %+v", r)
		}
	})
}
