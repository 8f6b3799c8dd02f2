package replica

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/blob/replica/internal/work"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// noData is how the leader sees the other nodes: it may give them tasks, but moves no file data.
type noData struct {
	*remote
	t *testing.T
}

func (s noData) Get(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error) {
	s.t.Errorf("the leader reads from node %s", s.n.id)
	return nil, errLost
}

// Verify sends no bytes, as in package blobrpc.
func (s noData) Verify(ctx context.Context, info *fs.BlobInfo) (blob.Backoff, error) {
	return blob.Verify(ctx, s.remote, info)
}

func (s noData) Stage(context.Context, blob.Tx, *blob.Blob) ([]fs.NodeID, error) {
	s.t.Errorf("the leader writes to node %s", s.n.id)
	return nil, errLost
}

func TestLeaderThatStoresNothing_MovesNoFileData(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d", "e", "f")
	defer w.close()
	leader := w.nodes["a"]
	leader.load.ReadOnly = true
	leader.pool.Open = func(n fs.NodeInfo) (blob.Store, error) { return noData{&remote{w.nodes[n.ID]}, t}, nil }
	w.code = stripe.Code{Data: 2, Parity: 2}
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	p := written(w, w.newWriter(), 2, "b", "c")[0]
	for range 4 {
		w.round()
	}
	dead := w.replicas(p.id)[0]
	w.nodes[dead].down.Store(true)
	leader.keeper.repairer.Round(t.Context())
	holder := w.nodes[w.replicas(p.id)[0]]
	if c := leader.keeper.Counts(); c.Repaired != 3 || c.Coded != 2 || holder.id == dead || !holder.intact(p.id) {
		t.Fatalf("after a repair, coding and a rebuild: %+v; the blob is on %s", c, holder.id)
	}

	stored := &state.BlobRecord{BlobInfo: w.table()[0].BlobInfo, Stripe: w.table()[0].Stripe}
	stored.Policy.Replicas = 3 // the task lacks that; the node derives it from the code
	parts := []state.MappedExtent{{Ino: 7, Extent: fs.Extent{Off: 1, Len: 2, Blob: p.id, BlobOff: 3}, Stored: stored},
		{Ino: 8, Extent: fs.Extent{Len: 1, Data: []byte{9}}}}
	holder.keeper.env.Repack = func(_ context.Context, got []state.MappedExtent) (uint64, error) {
		if !reflect.DeepEqual(got, parts) {
			t.Errorf("the node is to compact %+v", got)
		}
		return 2, errLost
	}
	if used, err := leader.keeper.Repack(t.Context(), parts); used != 2 || err == nil {
		t.Errorf("compaction with a failed part: %d bytes, %v", used, err)
	}
}

func TestRepair_CopiesToANodeOfAnOlderVersion(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.nodes["c"].old = true
	p := written(w, w.newWriter(), 1, "a", "b")[0]
	if w.nodes["a"].keeper.repairer.Round(t.Context()); len(w.replicas(p.id)) != 3 || !w.nodes["c"].intact(p.id) {
		t.Errorf("the blob is on %v", w.replicas(p.id))
	}
}

func TestTask_IsDoneOnlyForThePresentLeaderAndForMembers(t *testing.T) {
	for name, change := range map[string]func(*blob.Task){
		"":                    func(*blob.Task) {},
		"an earlier term":     func(t *blob.Task) { t.Term-- },
		"a stranger":          func(t *blob.Task) { t.Moves[0].Target = "stranger" },
		"a mount's label":     func(t *blob.Task) { t.Label.ID.Session = 1 },
		"no blob":             func(t *blob.Task) { t.Moves[0].Blob = fs.BlobInfo{} },
		"too many bytes":      func(t *blob.Task) { t.Moves[0].Blob.Length = 1 << 31 },
		"too many moves":      func(t *blob.Task) { t.Moves = slices.Repeat(t.Moves, work.MovesMax+1) },
		"an empty encoding":   func(t *blob.Task) { t.Encoding = []blob.Shard{{}} },
		"the wrong checksums": func(t *blob.Task) { t.Moves[0].Blob.Sum++ },
	} {
		w := newWorld(t, "a", "b", "c")
		w.lead("a")
		p := written(w, w.newWriter(), 1, "a", "b")[0]
		task := &blob.Task{Term: w.term, Label: blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: 1}},
			Moves: []blob.Move{{Blob: w.table()[0].BlobInfo, Target: "c"}}}
		change(task)
		result, err := w.nodes["c"].keeper.Do(t.Context(), task)
		if voted, want := err == nil && result.Moves[0].Staged, name == ""; voted != want || w.nodes["c"].has(p.id) != want {
			t.Errorf("a task with %q: %v, %v", name, result, err)
		}
		w.close()
	}
}

// b gives up its replica after the worker has seen it. So c's replica is still needed.
func TestDrain_RemovesNoReplicaOfABlobThatHasChangedDuringItsTask(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
	w.nodes["c"].drains, w.nodes["b"].load.ReadOnly = true, true
	w.at = func(step string) error {
		if step == "keeper.task.send.after" {
			return w.nodes["b"].GiveUpReplicas(t.Context(), []fs.BlobID{p.id})
		}
		return nil
	}
	w.nodes["a"].keeper.repairer.Round(t.Context())
	if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "c", "d"}) {
		t.Errorf("the blob is on %v", got)
	}
}

func TestCompactionTask_IsRefusedIfAPartIsNotWithinItsBlob(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.lead("a")
	written(w, w.newWriter(), 1, w.ids...)
	info, k := w.table()[0].BlobInfo, w.nodes["b"].keeper
	k.env.Repack = func(context.Context, []state.MappedExtent) (uint64, error) { return 1, nil }
	for _, last := range []uint64{uint64(info.Length) - 1, uint64(info.Length)} {
		part := blob.FilePart{Ino: 7, Extent: fs.Extent{Len: 1, Blob: info.ID, BlobOff: last}, Stored: info}
		_, err := k.Do(t.Context(), &blob.Task{Term: w.term, Repack: []blob.FilePart{part}})
		if isWithin := last < uint64(info.Length); isWithin != (err == nil) {
			t.Errorf("byte %d of %d: %v", last, info.Length, err)
		}
	}
	long := blob.FilePart{Ino: 7, Extent: fs.Extent{Len: uint64(info.Length) + 1, Blob: info.ID}, Stored: info}
	if _, err := k.Do(t.Context(), &blob.Task{Term: w.term, Repack: []blob.FilePart{long}}); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("a part that is longer than its blob: %v", err)
	}
}

// At this feature level, the state machine would not refuse the removal.
func TestRepair_RemovesNoReplicaThatAPolicyHasAskedForDuringItsTask(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.LevelPolicies})
	id := written(w, w.newWriter(), 1, w.ids...)[0].id
	want := func(replicas int) {
		policies := []command.BlobPolicy{{Blob: id, Policy: fs.Policy{Replicas: replicas}}}
		w.decide(&command.SetBlobPolicies{Began: uint64(w.end()), Blobs: policies})
		w.catchUp()
	}
	want(1)
	w.at = func(step string) error {
		if step == "keeper.task.send.after" {
			want(3)
		}
		return nil
	}
	w.proposed = func(cmd command.Command) { t.Errorf("the leader proposes %+v", cmd) }
	if w.nodes["a"].keeper.repairer.Round(t.Context()); w.table()[0].Wanted != 3 {
		t.Error("no task has run")
	}
}

// The code says how many replicas the compacted data needs.
func TestCompactionTask_FailsIfTheCodeOfAPartIsUnknown(t *testing.T) {
	w, _ := newStripe(t)
	r, k := w.table()[0], w.nodes["b"].keeper
	k.env.Catalog = failingLookups{k.env.Catalog}
	k.env.Repack = func(context.Context, []state.MappedExtent) (uint64, error) { return 1, nil }
	part := blob.FilePart{Ino: 7, Extent: fs.Extent{Len: 1, Blob: r.ID}, Stored: r.BlobInfo, Stripe: r.Stripe}
	if _, err := k.Do(t.Context(), &blob.Task{Term: w.term, Repack: []blob.FilePart{part}}); !errors.Is(err, errLost) {
		t.Errorf("%v, want %v", err, errLost)
	}
}

// idleWorker replies to each task without doing it.
type idleWorker struct {
	*remote
	err error
}

func (s idleWorker) Do(context.Context, *blob.Task) (*blob.TaskResult, error) {
	return &blob.TaskResult{}, s.err
}

func TestTask_FailsIfItsResultIsIncompleteAndIsRunByTheLeaderIfItIsRefused(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	written(w, w.newWriter(), 1, w.ids...)
	leader, worker := w.nodes["a"], &idleWorker{remote: &remote{w.nodes["b"]}}
	leader.pool.Open = func(fs.NodeInfo) (blob.Store, error) { return worker, nil }
	move := &blob.Task{Label: repairLabel, Moves: []blob.Move{{Blob: w.table()[0].BlobInfo, Target: "a"}}}
	for _, task := range []*blob.Task{move, {Encoding: make([]blob.Shard, 3)}} {
		if _, err := work.Send(t.Context(), leader.keeper.env, "b", task); !errors.Is(err, fs.ErrInternal) {
			t.Errorf("an empty result for %+v: %v", task, err)
		}
	}
	worker.err = fs.ErrPermission
	if result, err := work.Send(t.Context(), leader.keeper.env, "b", move); err != nil || !result.Moves[0].Staged {
		t.Errorf("a refused task: %+v, %v", result, err)
	}
}

func TestCompactionTask_AsksForTheReplicasOfEachCodedPart(t *testing.T) {
	w, _ := newStripe(t)
	k, parts := w.nodes["b"].keeper, []blob.FilePart{{Ino: 7, Extent: fs.Extent{Len: 1, Data: []byte{9}}}}
	for _, r := range w.table()[:2] {
		parts = append(parts, blob.FilePart{Ino: 8, Extent: fs.Extent{Len: 1, Blob: r.ID}, Stored: r.BlobInfo, Stripe: r.Stripe})
	}
	var replicas []int
	k.env.Repack = func(_ context.Context, list []state.MappedExtent) (uint64, error) {
		replicas = []int{list[1].Stored.Policy.Replicas, list[2].Stored.Policy.Replicas}
		return 0, nil
	}
	if _, err := k.Do(t.Context(), &blob.Task{Term: w.term, Repack: parts}); err != nil || !slices.Equal(replicas, []int{3, 3}) {
		t.Errorf("the parts want %v replicas: %v", replicas, err)
	}
}

func TestCompaction_LeavesOutALostBlobAfterItHasFailed(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	lost := written(w, w.newWriter(), 2, w.ids...)[1].id
	for _, n := range w.nodes {
		must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{lost}))
		n.keeper.env.Repack = func(_ context.Context, list []state.MappedExtent) (uint64, error) {
			if list[len(list)-1].Blob == lost {
				return 0, fs.ErrNotExist
			}
			return 1, nil
		}
	}
	var parts []state.MappedExtent
	for _, r := range w.table() {
		parts = append(parts, state.MappedExtent{Ino: 7, Extent: fs.Extent{Len: 1, Blob: r.ID}, Stored: &r})
	}
	for want := range uint64(2) {
		if used, err := w.nodes["a"].keeper.Repack(t.Context(), parts); used != want || (err != nil) != (want == 0) {
			t.Errorf("attempt %d: %d bytes, %v", want, used, err)
		}
	}
}
