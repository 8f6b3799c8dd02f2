package replica

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// striped makes a stripe of written blobs with two parity blobs. The blobs are on the nodes in
// their order.
func striped(w *world, list []*write, on ...fs.NodeID) (ids []fs.BlobID) {
	w.t.Helper()
	w.decide(&command.RaiseLevel{Level: state.LevelStripes})
	m := &command.MakeStripe{}
	var data [][]byte
	for i, p := range list {
		b := blobOf(p.id)
		others := slices.DeleteFunc(slices.Clone(p.voters), func(id fs.NodeID) bool { return id == on[i] })
		m.Data, m.Sums = append(m.Data, command.SetReplicas{Blob: p.id, Remove: others}),
			append(m.Sums, nodeset.EncodeSums(b.Sums))
		data, ids = append(data, b.Data), append(ids, p.id)
	}
	parity, err := stripe.Code{Data: len(list), Parity: 2}.Encode(data)
	if err != nil {
		w.t.Fatal(err)
	}
	for i, p := range parity {
		b := blob.New(fs.BlobID{Session: fs.ParitySession, Counter: list[0].id.Counter<<8 + uint64(i) + 1}, p)
		node := on[len(list)+i]
		_, err := w.nodes[node].disk.Stage(context.Background(),
			blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: uint64(w.end() + 9)}}, b)
		if err != nil {
			w.t.Fatal(err)
		}
		m.Parity, ids = append(m.Parity, b.Info([]fs.NodeID{node})), append(ids, b.ID)
	}
	if answer := w.decide(m); answer.Err != fs.CodeOK {
		w.t.Fatalf("make a stripe: %v", fs.FromCode(answer.Err))
	}
	w.catchUp()
	for _, id := range w.ids {
		if err := errors.Join(w.nodes[id].keeper.settler.Sweep(context.Background()),
			w.nodes[id].keeper.inspector.InspectStore(context.Background())); err != nil {
			w.t.Fatal(err)
		}
	}
	return ids
}

var six = []fs.NodeID{"a", "b", "c", "d", "e", "f"}

// newStripe returns a cluster of six nodes and a stripe of four blobs with two parity blobs, one on
// each node.
func newStripe(t *testing.T, more ...fs.NodeID) (w *world, ids []fs.BlobID) {
	w = newWorld(t, slices.Concat(six, more)...)
	t.Cleanup(w.close)
	m := w.newWriter()
	var list []*write
	for i := range 4 {
		p := m.prepare(uint64(i), []fs.NodeID{six[i], six[(i+1)%6], six[(i+2)%6]})
		p.decide()
		list = append(list, p)
	}
	return w, striped(w, list, six...)
}

func TestCompute_ReturnsWhatTheLostReplicaHad(t *testing.T) {
	w, ids := newStripe(t)
	if err := w.settled(); err != nil {
		t.Fatal(err)
	}
	w.nodes["a"].down.Store(true)
	w.nodes["c"].down.Store(true)
	k := w.nodes["b"].keeper
	for _, id := range []fs.BlobID{ids[0], ids[2]} {
		want := blobOf(id)
		info := want.Info(nil)
		r, err := k.Compute(t.Context(), &info, 10, 20)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.Verify(&info, 10, 20); err != nil || !bytes.Equal(got, want.Data[10:30]) {
			t.Errorf("blob %s: %x, %v", id, got, err)
		}
	}
	w.nodes["e"].down.Store(true)
	info := blobOf(ids[0]).Info(nil)
	if _, err := k.Compute(t.Context(), &info, 10, 20); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("with three nodes down: %v, want %v", err, fs.ErrUnavailable)
	}
	info.ID.Counter = 99
	if _, err := k.Compute(t.Context(), &info, 10, 20); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a blob that is in no stripe: %v, want %v", err, fs.ErrNotExist)
	}
}

// A wrong byte in another blob must not lead to a wrong byte in the reply.
func TestCompute_UsesNoDamagedBytes(t *testing.T) {
	w, ids := newStripe(t)
	w.nodes["a"].down.Store(true)
	w.nodes["b"].disk.Damage(ids[1], 50)
	want := blobOf(ids[0])
	info := want.Info(nil)
	for range 10 {
		r, err := w.nodes["b"].keeper.Compute(t.Context(), &info, 0, info.Length)
		if err != nil || !bytes.Equal(r.Data, want.Data) {
			t.Fatalf("%+v, %v", r, err)
		}
	}
}

// Before the leader removes a replica, other nodes must prove that they have theirs. Computed bytes
// are no proof.
func TestConfirmation_NeedsTheCopyItself(t *testing.T) {
	w, ids := newStripe(t)
	_ = w.nodes["a"].disk.Delete(t.Context(), ids[:1])
	var asked atomic.Bool
	w.nodes["b"].pool.Open = func(n fs.NodeInfo) (blob.Store, error) { return ownCopies{&remote{w.nodes[n.ID]}, t, &asked}, nil }
	info := blobOf(ids[0]).Info([]fs.NodeID{"a"})
	if w.nodes["b"].keeper.env.IsConfirmed(t.Context(), &info, nil, 1) || !asked.Load() {
		t.Errorf("a node without the blob has confirmed it; asked for the copy itself: %v", asked.Load())
	}
	if _, err := blob.Verify(t.Context(), ownCopies{&remote{w.nodes["a"]}, t, &asked}, &info); err == nil {
		t.Error("a node without the blob has verified it")
	}
}

// ownCopies demands that each Get asks for the copy on the disk.
type ownCopies struct {
	*remote
	t     *testing.T
	asked *atomic.Bool
}

func (o ownCopies) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if !blob.WantsOwnCopy(ctx) {
		o.t.Errorf("node %s may compute blob %v", o.n.id, info.ID)
	}
	o.asked.Store(true)
	return o.remote.Get(ctx, info, off, n)
}

func TestHeal_ComputesTheOnlyReplica(t *testing.T) {
	w, ids := newStripe(t)
	w.nodes["a"].disk.Damage(ids[0], 50)
	_ = w.nodes["b"].disk.Delete(t.Context(), ids[1:2])
	for _, id := range []fs.NodeID{"a", "b", "f"} {
		if id == "f" {
			w.nodes["f"].disk.Damage(ids[5], 50)
		}
		if err := w.nodes[id].keeper.inspectAndScrub(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.settled(); err != nil {
		t.Error(err)
	}
}

// Right after a stripe was made, other nodes still have copies that the metadata does not list any
// more.
func TestHeal_UsesAnUnlistedCopyIfTooFewOthersAreLeft(t *testing.T) {
	w, ids := newStripe(t)
	b := blobOf(ids[0])
	if _, err := w.nodes["b"].disk.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 1, Seq: 1}}, b); err != nil {
		t.Fatal(err)
	}
	_ = w.nodes["a"].disk.Delete(t.Context(), ids[:1])
	w.nodes["d"].down.Store(true)
	w.nodes["e"].down.Store(true)
	if err := w.nodes["a"].keeper.inspectOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !w.nodes["a"].intact(ids[0]) {
		t.Error("node a has not replaced its copy")
	}
}

// slowLinks are stores that need two seconds for each Get.
type slowLinks struct {
	blob.Store
	gets *atomic.Int64
}

func (s slowLinks) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	s.gets.Add(1)
	time.Sleep(2 * time.Second)
	return s.Store.Get(ctx, info, off, n)
}

// When a node has lost its disk, it reads so much that the others take longer to reply. It must not read
// more because of that.
func TestHeal_ReadsNoMoreFromSlowNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ids := newStripe(t)
		_ = w.nodes["a"].disk.Delete(t.Context(), ids[:1])
		var gets atomic.Int64
		w.nodes["a"].pool.Open = func(n fs.NodeInfo) (blob.Store, error) { return slowLinks{&remote{w.nodes[n.ID]}, &gets}, nil }
		if err := w.nodes["a"].keeper.inspectOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !w.nodes["a"].intact(ids[0]) || gets.Load() != 4 {
			t.Errorf("node a has asked %d times for other blobs of the stripe, want 4", gets.Load())
		}
	})
}

// A stripe on six nodes loses two of them for good. Their blobs are computed, and get new places on
// nodes that have no other blob of the stripe.
func TestRepair_ComputesTheBlobsOfDeadNodes(t *testing.T) {
	w, ids := newStripe(t, "g", "h")
	w.nodes["b"].down.Store(true)
	w.nodes["f"].down.Store(true)
	for range 10 {
		w.nodes["a"].keeper.repairer.Round(t.Context())
	}
	w.catchUp()
	var on []fs.NodeID
	for _, id := range ids {
		on = append(on, w.replicas(id)...)
	}
	slices.Sort(on)
	if want := []fs.NodeID{"a", "c", "d", "e", "g", "h"}; !slices.Equal(on, want) {
		t.Errorf("the blobs of the stripe are on %v, want %v", on, want)
	}
	w.settle()
}

// The disk of a node is full or fails, so it gives up the only replica of a blob.
func TestRepair_ReplacesAReplicaThatItsNodeGaveUp(t *testing.T) {
	w, ids := newStripe(t, "g")
	_ = w.nodes["a"].disk.Delete(t.Context(), ids[:1])
	if err := w.nodes["a"].GiveUpReplicas(t.Context(), ids[:1]); err != nil || len(w.replicas(ids[0])) != 0 {
		t.Fatalf("after node a gave up its replica: %v, %v", w.replicas(ids[0]), err)
	}
	w.nodes["a"].keeper.repairer.Round(t.Context())
	if got := w.replicas(ids[0]); len(got) != 1 {
		t.Errorf("the blob is on %v", got)
	}
	w.settle()
}

func TestDrain_MovesBlobsOfAStripe(t *testing.T) {
	w, ids := newStripe(t, "g")
	w.nodes["c"].drains, w.nodes["c"].load.ReadOnly = true, true
	for range 3 {
		w.nodes["a"].keeper.repairer.Round(t.Context())
	}
	if got := w.replicas(ids[2]); !slices.Equal(got, []fs.NodeID{"g"}) {
		t.Errorf("the blob of the drained node is on %v, want g", got)
	}
}

func TestCompute_TellsALostBlobFromOneThatCannotBeReached(t *testing.T) {
	w, ids := newStripe(t)
	info, _, _ := state.NewView(w.truth).Blob(ids[0])
	lose := func(i int) { _ = w.nodes[six[i]].disk.Delete(t.Context(), ids[i:i+1]) }
	lose(0)
	lose(1)
	w.nodes[six[2]].down.Store(true)
	if _, err := w.nodes["f"].keeper.Compute(t.Context(), &info, 0, 1); fs.CodeOf(err) != fs.CodeUnavailable {
		t.Errorf("a node is down: %v", err)
	}
	lose(3)
	if _, err := w.nodes["f"].keeper.Compute(t.Context(), &info, 0, 1); fs.CodeOf(err) != fs.CodeCorrupt {
		t.Errorf("three blobs are gone: %v", err)
	}
}

// Each part has the right checksum, but the parts do not belong together in this order.
func TestCompute_VerifiesItsResult(t *testing.T) {
	w, ids := newStripe(t)
	env := w.nodes["b"].keeper.env
	b, _, err := env.Catalog.Blob(t.Context(), ids[0])
	must.Succeed(t, err)
	slices.Reverse(b.Stripe.Blobs[b.Stripe.Data:])
	j := must.Get(env.Pool.NewComputation(b.Stripe, b.ID))
	if _, err := j.Run(t.Context(), make(chan struct{}, 1), 0, b.Length); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("%v, want %v", err, fs.ErrCorrupt)
	}
}

func TestRelocation_SaysHowManyLossesAStripeStillSurvives(t *testing.T) {
	for down, want := range map[int][4]uint64{1: {2: blobLength}, 2: {1: 2 * blobLength}, 3: {0: 3 * blobLength}} {
		w, _ := newStripe(t)
		for _, id := range six[1 : 1+down] {
			w.nodes[id].down.Store(true)
		}
		k := w.nodes["a"].keeper
		if k.repairer.Round(t.Context()); k.Relocation().AtRiskBytes != want {
			t.Errorf("with %d nodes down, the bytes at risk are %v, want %v", down, k.Relocation().AtRiskBytes, want)
		}
	}
}

func TestRepair_SpreadsAStripeToANewZone(t *testing.T) {
	w, ids := newStripe(t, "g")
	w.nodes["g"].zone = "new"
	w.nodes["a"].keeper.repairer.Round(t.Context())
	if !slices.ContainsFunc(ids, func(id fs.BlobID) bool { return slices.Contains(w.replicas(id), "g") }) {
		t.Error("all blobs of the stripe are still in one zone")
	}
}

func TestRelocation_CountsTheParityOfABlobWhoseNodeIsOnlyBrieflyDown(t *testing.T) {
	w, _ := newStripe(t)
	k := w.nodes["a"].keeper
	k.env.ReplaceAfter = time.Hour
	w.nodes["b"].down.Store(true)
	if k.repairer.Round(t.Context()); k.Relocation().AtRiskBytes != [4]uint64{2: blobLength} {
		t.Errorf("%+v", k.Relocation())
	}
}

func TestCompute_RefusesARangeOutsideOfItsBlob(t *testing.T) {
	w, _ := newStripe(t)
	for _, r := range w.table() {
		if _, err := w.nodes["a"].keeper.Compute(t.Context(), &r.BlobInfo, 2*blob.ChunkSize, 1); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("blob %s: %v", r.ID, err)
		}
	}
}
