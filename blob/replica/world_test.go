package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/memstore"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/reconcile"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const blobLength = 100

// Blobs with a counter above longBlobs have several chunks.
const longBlobs, longLength = 1 << 30, 200_000

// tb has the methods that *testing.T and *rapid.T have in common.
type tb interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

// world simulates a cluster in one goroutine. It has a log, nodes that have each applied a part of
// it, stores, keepers whose rounds the test runs, and a network that loses requests and replies,
// and delivers some requests late.
type world struct {
	t tb

	proposing sync.Mutex            // held until the leader has applied a proposal
	proposed  func(command.Command) // sees each proposal first; may be nil

	mu       sync.Mutex              // guards the fields below; a round uses a few goroutines
	chance   *rand.Rand              // nil: there are no random faults
	at       func(step string) error // called at each failpoint; may be nil
	log      []entry
	truth    *state.Memory // the state after the whole log
	term     uint64
	leader   fs.NodeID
	nodes    map[fs.NodeID]*node
	ids      []fs.NodeID
	delayed  []func() // requests that are delivered late
	code     stripe.Code
	metadata metadataAt
}

type entry struct {
	term uint64
	cmd  command.Command
}

type node struct {
	w       *world
	id      fs.NodeID
	zone    string
	load    fs.Load
	disk    *memstore.Store
	diskAt  sync.Map    // the functions of onDisk, by failpoint
	down    atomic.Bool // probes of failed nodes read it in the background
	suspect bool
	drains  bool
	old     bool // it runs a version that takes no tasks
	mem     *state.Memory
	applied int
	keeper  *Keeper
	set     *Set
	pool    *nodeset.Pool // of set
}

func two() int { return 2 }

var errLost = fmt.Errorf("lost on the network: %w", fs.ErrUnavailable)

// repairLabel is for a copy that a repair has staged in an unknown term.
var repairLabel = blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: 1}}

func newWorld(t tb, ids ...fs.NodeID) *world { return newWorldWith(t, own, ids...) }

func newWorldWith(t tb, from metadataAt, ids ...fs.NodeID) *world {
	w := &world{t: t, metadata: from, truth: state.NewMemory(), term: 1, leader: ids[0], nodes: map[fs.NodeID]*node{}, ids: ids}
	for _, id := range ids {
		n := &node{w: w, id: id, mem: state.NewMemory()}
		n.disk = memstore.New(memstore.Config{Node: id, Faults: n.diskFault})
		w.nodes[id] = n
		n.restart()
	}
	w.decide(&command.Init{Cluster: "test", Replicas: 3, MinReplicas: 2, InlineMax: 100, SessionTimeout: 1000})
	for _, id := range ids {
		w.decide(&command.PutNode{Node: fs.NodeInfo{ID: id, Addr: string(id)}, Storing: true})
	}
	w.catchUp()
	return w
}

// restart replaces a node's keeper, as a restart does: the new one remembers nothing.
func (n *node) restart() {
	if n.set != nil {
		_ = n.set.Close()
	}
	var err error
	n.set, err = NewSet(Config{Nodes: n.w.view, Open: n.w.open, Replicas: 3, MinReplicas: two, Faults: n.w.fault})
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.pool = nodeset.PoolOf(n.set)
	n.pool.HedgeDelayMin = time.Minute
	n.keeper, err = newKeeper(KeeperConfig{Node: n.id, Store: n.disk, Set: n.set, Catalog: n.catalog(),
		Meta: n, Faults: n.w.fault,
		RepairParallel: 1})
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.keeper.settler.Delay, n.keeper.inspector.CatchUpMax = 0, 0
	n.keeper.env.Grace, n.keeper.env.ReplaceAfter = 0, 0
	n.keeper.env.Code = func(*state.BlobRecord) stripe.Code { return n.w.code }
	n.keeper.env.CodeAfter, n.keeper.env.LeadEvery, n.keeper.env.CodeBytesMin = 0, 0, 1
}

// onDisk has f called before each call of a method of the disk, such as "get". An error fails the call.
func (n *node) onDisk(method string, f func() error) { n.diskAt.Store(method+".before", f) }

// failOnDisk makes a method of the disk return err, or work again if err is nil.
func (n *node) failOnDisk(method string, err error) { n.onDisk(method, func() error { return err }) }

func (n *node) diskFault(step string) error {
	if f, ok := n.diskAt.Load(step); ok {
		return f.(func() error)()
	}
	return nil
}

func (w *world) close() {
	for _, n := range w.nodes {
		_ = n.set.Close()
	}
}

func (w *world) view() []fs.NodeInfo {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []fs.NodeInfo
	for _, id := range w.ids {
		s := fs.NodeAlive
		if w.nodes[id].down.Load() {
			s = fs.NodeDead
		} else if w.nodes[id].suspect {
			s = fs.NodeSuspect
		}
		list = append(list, fs.NodeInfo{ID: id, Addr: string(id), State: s, Zone: w.nodes[id].zone,
			Load: w.nodes[id].load, Draining: w.nodes[id].drains})
	}
	return list
}

func (w *world) open(n fs.NodeInfo) (blob.Store, error) { return &remote{w.nodes[n.ID]}, nil }

// oneIn returns true once in n times, at random, if there are random faults.
func (w *world) oneIn(n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.chance != nil && w.chance.IntN(n) == 0
}

// fault is called at the failpoints of keepers and sets. An error means that the process died
// there: the step, or its reply, is lost.
func (w *world) fault(step string) error {
	if w.at != nil {
		return w.at(step)
	}
	if step == "keeper.repair.propose.before" && w.oneIn(2) { // the other nodes do not wait for the leader
		for _, id := range w.ids {
			if n := w.nodes[id]; !n.down.Load() {
				_ = n.keeper.settler.Sweep(context.Background()) // failpoints may end it
				_ = n.keeper.inspector.InspectStore(context.Background())
			}
		}
	}
	if w.oneIn(25) {
		return fmt.Errorf("died at %s: %w", step, fs.ErrUnavailable)
	}
	return nil
}

// View implements Metadata and catalog.Source.
func (n *node) View(fn func(state.View, catalog.Position) error) error {
	n.w.mu.Lock()
	mem, at := n.mem.Clone(), catalog.Position{Index: uint64(n.applied)}
	if n.applied > 0 {
		at.Term = n.w.log[n.applied-1].term
	}
	n.w.mu.Unlock()
	return fn(state.NewView(mem), at)
}

// Leader implements Metadata.
func (n *node) Leader() (uint64, bool) {
	n.w.proposing.Lock()
	defer n.w.proposing.Unlock()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	return n.w.term, n.w.leader == n.id && n.applied == len(n.w.log)
}

// AppliedNotify implements catalog.Source. Nobody waits, because there is one goroutine.
func (n *node) AppliedNotify() (uint64, <-chan struct{}) { return 0, nil }

// Committed implements catalog.Source.
func (n *node) Committed(context.Context) (uint64, error) {
	if n.w.oneIn(5) {
		return 0, errLost
	}
	return uint64(n.w.end()), nil
}

// GiveUpReplicas implements Metadata.
func (n *node) GiveUpReplicas(_ context.Context, blobs []fs.BlobID) error {
	if n.w.oneIn(5) {
		return errLost
	}
	for _, id := range blobs {
		n.w.decide(&command.SetReplicas{Blob: id, Remove: []fs.NodeID{n.id}})
	}
	n.w.nodes[n.w.leader].apply(n.w.end())
	return nil
}

// ProposeIn implements Metadata.
func (n *node) ProposeIn(_ context.Context, term uint64, cmd command.Command) (state.Reply, error) {
	n.w.proposing.Lock()
	defer n.w.proposing.Unlock()
	if n.w.proposed != nil {
		n.w.proposed(cmd)
	}
	n.w.mu.Lock()
	leads := n.w.leader == n.id && n.w.term == term
	n.w.mu.Unlock()
	if !leads {
		return state.Reply{}, fs.ErrNotLeader
	}
	if n.w.oneIn(20) {
		return state.Reply{}, errLost
	}
	reply := n.w.decide(cmd)
	n.apply(n.w.end())
	if n.w.oneIn(20) {
		return state.Reply{}, errLost
	}
	return reply, nil
}

// decide appends a committed entry to the log.
func (w *world) decide(cmd command.Command) state.Reply {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log = append(w.log, entry{w.term, cmd})
	reply, err := state.Apply(w.truth, uint64(len(w.log)), cmd)
	if err != nil {
		w.t.Fatalf("apply %T: %v", cmd, err)
	}
	return reply
}

// apply sets how much of the log a node has applied. If that is less than before, the state is
// built again from the start.
func (n *node) apply(to int) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if to < n.applied {
		n.mem, n.applied = state.NewMemory(), 0
	}
	for ; n.applied < to; n.applied++ {
		if _, err := state.Apply(n.mem, uint64(n.applied)+1, n.w.log[n.applied].cmd); err != nil {
			n.w.t.Fatalf("apply: %v", err)
		}
	}
}

func (w *world) end() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.log)
}

func (w *world) catchUp() {
	for _, n := range w.nodes {
		n.apply(w.end())
	}
}

// lead makes a node the leader of a new term, with a first entry of that term.
func (w *world) lead(id fs.NodeID) {
	w.mu.Lock()
	w.term++
	w.leader = id
	w.mu.Unlock()
	w.decide(&command.DeleteBlobs{}) // changes nothing
	w.nodes[id].apply(w.end())
}

// remote is the store of a node, reached over the network.
type remote struct{ n *node }

// send makes a call over the network. If late is true, the network may deliver the call later.
func (r *remote) send(ctx context.Context, late bool, call func(context.Context) error) error {
	switch {
	case r.n.down.Load() || r.n.w.oneIn(15):
		return errLost
	case late && r.n.w.oneIn(15):
		r.n.w.mu.Lock()
		r.n.w.delayed = append(r.n.w.delayed, func() { _ = call(context.Background()) })
		r.n.w.mu.Unlock()
		return errLost
	}
	err := call(ctx)
	if err == nil && r.n.w.oneIn(15) {
		return errLost
	}
	return err
}

func (r *remote) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) (voters []fs.NodeID, err error) {
	b = blob.New(b.ID, slices.Clone(b.Data))
	err = r.send(ctx, true, func(ctx context.Context) error {
		v, err := r.n.disk.Stage(ctx, tx, b)
		voters = v
		return err
	})
	return voters, err
}

func (r *remote) Do(ctx context.Context, t *blob.Task) (result *blob.TaskResult, err error) {
	if r.n.old {
		return nil, fs.ErrNotSupported
	}
	err = r.send(ctx, true, func(ctx context.Context) (err error) {
		result, err = r.n.keeper.Do(ctx, t)
		return err
	})
	return result, err
}

func (r *remote) Commit(ctx context.Context, ids []fs.BlobID) error {
	return r.send(ctx, true, func(ctx context.Context) error { return r.n.disk.Commit(ctx, ids) })
}

func (r *remote) Drop(ctx context.Context, staged []blob.Staged) error {
	return r.send(ctx, true, func(ctx context.Context) error { return r.n.disk.Drop(ctx, staged) })
}

func (r *remote) Delete(ctx context.Context, ids []fs.BlobID) error {
	return r.send(ctx, true, func(ctx context.Context) error { return r.n.disk.Delete(ctx, ids) })
}

func (r *remote) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (out *blob.Range, err error) {
	err = r.send(ctx, false, func(ctx context.Context) error {
		out, err = r.n.disk.Get(ctx, info, off, n)
		return err
	})
	return out, err
}

func (r *remote) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	return r.n.disk.List(ctx, after, limit)
}

func (r *remote) Usage(ctx context.Context) (blob.Usage, error) {
	var u blob.Usage
	err := r.send(ctx, false, func(ctx context.Context) (err error) {
		u, err = r.n.disk.Usage(ctx)
		return err
	})
	return u, err
}

// blobOf returns the blob with an id. Its bytes depend only on the id.
func blobOf(id fs.BlobID) *blob.Blob {
	data := make([]byte, blobLength)
	if id.Counter > longBlobs {
		data = make([]byte, longLength)
	}
	const period = 256
	for i := range min(period, len(data)) {
		data[i] = byte(uint64(i) * (id.Counter + uint64(id.Session)*31 + 7))
	}
	for done := period; done < len(data); done *= 2 {
		copy(data[done:], data[:done])
	}
	return blob.New(id, data)
}

// intact reports whether a node's disk has a blob, staged or live, with the right bytes.
func (n *node) intact(id fs.BlobID) bool {
	info := blobOf(id).Info(nil)
	if id.Session == fs.ParitySession {
		info, _, _ = state.NewView(n.w.truth).Blob(id)
	}
	r, err := n.disk.Get(context.Background(), &info, 0, info.Length)
	if err != nil {
		return false
	}
	_, err = r.Verify(&info, 0, info.Length)
	return err == nil
}

// isLive reports whether a node's disk has a blob, and it is not staged.
func (n *node) isLive(id fs.BlobID) bool {
	staged, err := n.disk.Staged(context.Background())
	return err == nil && n.has(id) && !slices.ContainsFunc(staged, func(e blob.Entry) bool { return e.ID == id })
}

func (w *world) table() []state.BlobRecord {
	list, err := state.NewView(w.truth).Blobs(fs.BlobID{}, 1<<20)
	if err != nil {
		w.t.Fatal(err)
	}
	return list
}

// settled returns an error unless every store holds exactly the blobs that the metadata lists, all
// of them live.
func (w *world) settled() error {
	want := map[fs.NodeID][]fs.BlobID{}
	for _, r := range w.table() {
		if !r.Needed() {
			return fmt.Errorf("blob %s is still garbage", r.ID)
		}
		if len(r.Replicas) < r.Wanted {
			return fmt.Errorf("blob %s has %d replicas, want %d", r.ID, len(r.Replicas), r.Wanted)
		}
		for _, id := range r.Replicas {
			want[id] = append(want[id], r.ID)
			if on := w.nodes[id].disk.Compressed(r.ID); r.Policy.Compress == fs.PolicyOn && !on ||
				r.Policy.Compress == fs.PolicyOff && on {
				return fmt.Errorf("node %s: compression of blob %s is %v; want %s", id, r.ID, on, r.Policy.Compress)
			}
		}
	}
	for _, id := range w.ids {
		if err := w.nodes[id].holdsExactly(want[id]); err != nil {
			return fmt.Errorf("node %s: %w", id, err)
		}
	}
	return nil
}

func (n *node) holdsExactly(want []fs.BlobID) error {
	list, err := n.disk.List(context.Background(), fs.BlobID{}, blob.ListMax)
	if err != nil {
		return err
	}
	var got []fs.BlobID
	for _, e := range list {
		if e.Staged {
			return fmt.Errorf("blob %s is still staged, under %s", e.ID, e.Tx.ID)
		}
		if !n.intact(e.ID) {
			return fmt.Errorf("blob %s is damaged", e.ID)
		}
		got = append(got, e.ID)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the store has %v, want %v", got, want)
	}
	return nil
}

// settle runs rounds without faults until the world is settled.
func (w *world) settle() {
	w.mu.Lock()
	w.chance = nil
	late := w.delayed
	w.delayed = nil
	w.mu.Unlock()
	for _, deliver := range late {
		deliver()
	}
	for _, n := range w.nodes {
		n.down.Store(false)
		n.restart()
	}
	w.lead(w.leader)
	err := errors.New("no round has run yet")
	for range 12 {
		w.round()
		if err = w.settled(); err == nil {
			return
		}
	}
	w.t.Fatalf("the cluster is not settled after 12 rounds: %v", err)
}

// round runs each task of each keeper once.
func (w *world) round() {
	ctx := context.Background()
	w.catchUp()
	for _, id := range w.ids {
		k := w.nodes[id].keeper
		if err := errors.Join(k.settler.Sweep(ctx), k.inspectAndScrub(ctx), k.compressAll(ctx)); err != nil {
			w.t.Fatalf("node %s: %v", id, err)
		}
		k.collector.Round(ctx)
		k.repairer.Round(ctx)
		k.encoder.Round(ctx)
		w.catchUp()
	}
}

// compressAll does what Compressor.Run does, without its pauses.
func (k *Keeper) compressAll(ctx context.Context) error {
	for len(k.compressor.Queue) > 0 {
		if err := k.compressor.Apply(ctx, <-k.compressor.Queue); err != nil {
			return err
		}
	}
	k.compressor.NextPass = time.Time{}
	return k.compressor.Pass(ctx)
}

// inspectOnce is inspect without its result.
func (k *Keeper) inspectOnce(ctx context.Context) error {
	_, err := k.inspector.Inspect(ctx)
	return err
}

// inspectAndScrub checks everything that the node has.
func (k *Keeper) inspectAndScrub(ctx context.Context) error {
	err := k.inspectOnce(ctx)
	for s := (reconcile.Scrub{}); err == nil && !s.Done; {
		err = k.scrubber.ScrubPage(ctx, &s)
	}
	return err
}
