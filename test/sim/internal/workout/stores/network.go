package stores

import (
	"context"
	"fmt"
	"math/rand"
	"reflect"
	"slices"
	"sync/atomic"
	"testing/quick"
	"time"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/memstore"
	"dfs/blob/replica"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/workout"
)

// server is a node with a store in memory.
type server struct {
	*blobrpc.Client
	conn    *grpc.ClientConn
	store   *memstore.Store
	failsAt atomic.Value // the name of a failpoint
}

type network struct {
	*workout.Run
	servers map[fs.NodeID]*server
	ids     []fs.NodeID
	set     *replica.Set

	last   *blob.Blob
	voters []fs.NodeID // for last
	task   *blob.Task  // that a node has received
	result *blob.TaskResult
}

// Network stages blobs through chains of real RPC servers that fail, and tries the guards of these servers.
func Network(r *workout.Run) {
	n := &network{Run: r, servers: map[fs.NodeID]*server{}, last: &blob.Blob{}}
	var members []fs.NodeInfo
	for i := range 4 {
		n.addServer(fs.NodeID(fmt.Sprint("n", i)))
		members = append(members, fs.NodeInfo{ID: n.ids[i], Addr: string(n.ids[i]), State: fs.NodeAlive})
	}
	inOrder := func(list []fs.NodeInfo) []fs.NodeInfo { return list }
	n.set = must.Get(replica.NewSet(replica.Config{Replicas: cluster.Replicas, MinReplicas: func() int { return cluster.MinReplicas },
		Nodes: func() []fs.NodeInfo { return members }, WriteOrder: inOrder, ReadOrder: inOrder,
		StageTimeout: time.Hour, GetTimeout: time.Hour,
		Open: func(to fs.NodeInfo) (blob.Store, error) { return n.servers[to.ID].Client, nil }}))
	n.stage()
	r.Add("stage", 4, n.stage)
	r.Add("read", 3, n.read)
	r.Add("damage", 1, n.damage)
	r.Add("refusal", 1, n.refuse)
	r.Add("task", 1, n.sendTask)
	r.Repeat()
	r.Must("error", n.set.Close())
}

// readableFile is the only file through which a restricted reader gets the last blob.
var readableFile = blob.FileRef{Session: 1, Epoch: 2, Ino: 3, Off: 4, Index: 5}

func (n *network) addServer(id fs.NodeID) {
	s := &server{}
	faults := func(name string) error {
		if s.failsAt.Load() == name {
			return fs.ErrUnavailable
		}
		return nil
	}
	s.store = memstore.New(memstore.Config{Node: id, Faults: faults})
	rpc := blobrpc.NewServer(s.store, blobrpc.ServerConfig{Node: id, MayStage: mayStage, MayGet: n.mayGet, Compute: n.compute,
		MayDelete: func(context.Context) error { return fs.ErrPermission }})
	s.conn = serve(n.Run, func(to grpc.ServiceRegistrar) {
		rpc.Register(to)
		rpc.RegisterWork(to, n)
		rpc.RegisterChain(to, blobrpc.ChainConfig{Faults: faults,
			Member: func(id fs.NodeID) (*blobrpc.Client, error) { return n.servers[id].Client, nil }})
	})
	s.Client = blobrpc.NewClient(s.conn, id)
	n.servers[id], n.ids = s, append(n.ids, id)
}

func mayStage(_ context.Context, tx blob.Tx, _ fs.BlobID) error {
	if tx.Epoch == fencedEpoch {
		return fs.ErrFenced
	}
	return nil
}

func (n *network) mayGet(_ context.Context, ref *blob.FileRef, _ fs.BlobID, _, _ uint32) (*fs.BlobInfo, error) {
	if ref == nil {
		return nil, nil
	}
	if *ref != readableFile {
		return nil, fs.ErrAccess
	}
	return new(n.last.Info(nil)), nil
}

func (n *network) compute(_ context.Context, info *fs.BlobInfo, off, length uint32) (*blob.Range, error) {
	b := n.last
	if b.ID != info.ID { // a hedged read is late
		return nil, fs.ErrNotExist
	}
	from, to := blob.Cover(info.Length, off, length)
	return &blob.Range{Off: from, Data: slices.Clone(b.Data[from:to]), Sums: b.Sums}, nil
}

// stage lets up to two nodes fail, so that enough are left.
func (n *network) stage() {
	for _, i := range n.Perm(len(n.ids))[:n.IntN(3)] {
		at := workout.Pick(n.Run, "chain.accept", "chain.receive", "chain.forward", "chain.store", "chain.vote", "stage.before")
		n.Notef("node %s fails at %s", n.ids[i], at)
		n.servers[n.ids[i]].failsAt.Store(at)
		defer n.servers[n.ids[i]].failsAt.Store("")
	}
	b := blob.New(fs.BlobID{Session: 1, Counter: n.last.ID.Counter + 1},
		n.Bytes(workout.Pick(n.Run, 1, 4*blob.ChunkSize)+n.IntN(2)*n.IntN(blob.ChunkSize)))
	tx := blob.Tx{ID: fs.TxID{Session: 1, Seq: n.Uint64()}, Epoch: 2}
	voters, err := n.set.Stage(n.Ctx, tx, b)
	if len(slices.Compact(slices.Sorted(slices.Values(voters)))) < cluster.MinReplicas {
		n.Failf("vote: blob %v has the votes of %v: %v", b.ID, voters, err)
	}
	for _, id := range voters {
		checkSame(n.Run, "vote", must.Get(n.servers[id].store.List(n.Ctx, blob.JustBelow(b.ID), 1)),
			[]blob.Entry{{ID: b.ID, Length: uint32(len(b.Data)), Sum: b.Sums.Root(), Staged: true, Tx: tx}})
	}
	n.last, n.voters = b, voters
}

func (n *network) read() {
	n.Must("error", readSome(workout.Pick(n.Run, n.Ctx, blob.WithFileRef(n.Ctx, readableFile)), n.Run, n.set.Get, n.last, n.voters...))
}

// damage demands that computed bytes serve a reader, but never pass for a copy.
func (n *network) damage() {
	s, info := n.servers[n.voters[0]], n.last.Info(nil)
	s.store.Damage(info.ID, workout.Pick(n.Run, 0, info.Length-1))
	_, err := blob.Verify(n.Ctx, s.Client, &info)
	checkCode(n.Run, "the verification of a damaged copy", err, fs.ErrCorrupt)
	_, err = s.Get(blob.WithOwnCopy(n.Ctx), &info, 0, info.Length)
	checkCode(n.Run, "a Get of a damaged copy", err, fs.ErrCorrupt)
	n.Must("error", readSome(n.Ctx, n.Run, s.Get, n.last))
	n.stage()
}

func (n *network) refuse() {
	s, ended, ignore := n.servers[n.voters[0]], blob.Tx{Epoch: fencedEpoch}, func(int) {}
	_, err := s.Stage(n.Ctx, ended, n.last)
	checkCode(n.Run, "a Stage of an ended session", err, fs.ErrFenced)
	checkCode(n.Run, "a chain of an ended session",
		s.StageFrom(n.Ctx, ended, n.last, workout.Pick(n.Run, "", n.voters[1]), ignore), fs.ErrFenced)
	checkCode(n.Run, "a Get for another file", readSome(blob.WithFileRef(n.Ctx, blob.FileRef{Ino: 9}), n.Run, s.Get, n.last), fs.ErrAccess)
	checkCode(n.Run, "a forbidden Delete", s.Delete(n.Ctx, []fs.BlobID{n.last.ID}), fs.ErrPermission)
	checkCode(n.Run, "a forbidden Drop", s.Drop(n.Ctx, []blob.Staged{{ID: n.last.ID}}), fs.ErrPermission)
	stranger := blobrpc.NewClient(s.conn, "another")
	_, err = stranger.Verify(n.Ctx, new(n.last.Info(nil)))
	for _, err := range []error{err, stranger.Commit(n.Ctx, []fs.BlobID{n.last.ID}),
		stranger.StageFrom(n.Ctx, blob.Tx{}, n.last, "", ignore)} {
		checkCode(n.Run, "a call for another node", err, fs.ErrUnavailable)
	}
}

// Do implements blob.Worker.
func (n *network) Do(_ context.Context, t *blob.Task) (*blob.TaskResult, error) {
	n.task = t
	return n.result, nil
}

// sendTask demands that each field of a task and of its result arrives.
func (n *network) sendTask() {
	move, part := random[blob.Move](n.Run), random[blob.FilePart](n.Run)
	move.Wanted, part.Blob = n.IntN(5), part.Stored.ID
	sent := &blob.Task{Term: n.Uint64(), Label: random[blob.Tx](n.Run), Moves: []blob.Move{move},
		Encoding: []blob.Shard{random[blob.Shard](n.Run)}, Repack: []blob.FilePart{part}}
	n.result = new(random[blob.TaskResult](n.Run))
	got, err := n.servers[n.ids[0]].Do(n.Ctx, sent)
	n.Must("error", err)
	checkSame(n.Run, "task", []any{n.task, got}, []any{sent, n.result})
}

func random[T any](r *workout.Run) T {
	v, _ := quick.Value(reflect.TypeFor[T](), rand.New(rand.NewSource(r.Int64())))
	return v.Interface().(T)
}
