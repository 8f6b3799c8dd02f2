package replica

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/reconcile"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/size"
)

// countReads counts the reads of all disks from now on. A short blob is read with one call.
func countReads(w *world) *atomic.Int64 {
	reads := new(atomic.Int64)
	for _, n := range w.nodes {
		n.onDisk("get", func() error { reads.Add(1); return nil })
	}
	return reads
}

// drained returns a world in which the leader has moved some blobs from one of a, b and c to d. The
// drained node has not settled its copies yet.
func drained(t *testing.T, id fs.NodeID, blobs int, before func(*world)) (*world, *node, []*write) {
	w := newWorld(t, six[:4]...)
	t.Cleanup(w.close)
	list, n := written(w, w.newWriter(), blobs, six[:3]...), w.nodes[id]
	n.drains = true
	before(w)
	w.nodes["a"].keeper.repairer.Round(t.Context())
	w.catchUp()
	if got := w.replicas(list[0].id); len(got) != 3 || slices.Contains(got, id) {
		t.Fatalf("the blob is on %v", got)
	}
	return w, n, list
}

func TestSize_DrainReadsEachCopyThatStaysOnce(t *testing.T) {
	for _, id := range []fs.NodeID{"a", "c"} { // a leads
		size.Flat(t, size.N(10, 200), "blobs", func(blobs int) size.Costs {
			var reads *atomic.Int64
			_, n, list := drained(t, id, blobs, func(w *world) { reads = countReads(w) })
			must.Succeed(t, n.keeper.settler.Sweep(t.Context()), n.holdsExactly(nil)) // as on a node without metadata
			must.Succeed(t, n.keeper.settler.SettleDecided(t.Context(), reconcile.Decision{Blobs: []fs.BlobID{list[0].id}}))
			each := float64(reads.Load())/float64(blobs) - 1 // the target looks for a copy of its own, and finds none
			size.AtMost(t, "reads of a blob in a drain", each, 3)
			return size.Costs{"reads of a blob in a drain": each}
		})
	}
}

func TestDrainedNode_KeepsItsCopyUnlessItsEvidenceIsRecent(t *testing.T) {
	for name, act := range map[string]func(*world, fs.BlobID){
		"": func(*world, fs.BlobID) {},
		"it was away while a copy rotted": func(w *world, id fs.BlobID) {
			w.nodes["b"].disk.Damage(id, 3)
			time.Sleep(task.ProofAgeMax)
		},
		"it has restarted": func(w *world, id fs.BlobID) {
			w.nodes["b"].disk.Damage(id, 3)
			w.nodes["c"].restart()
		},
		"a node has lost its copy": func(w *world, id fs.BlobID) {
			must.Do(w.nodes["b"].disk.Delete(context.Background(), []fs.BlobID{id}))
		},
		"a node has died":         func(w *world, _ fs.BlobID) { w.nodes["b"].down.Store(true) },
		"the new copy is damaged": func(w *world, id fs.BlobID) { w.nodes["d"].disk.Damage(id, 3) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, n, list := drained(t, "c", 1, func(*world) {})
			act(w, list[0].id)
			if must.Succeed(t, n.keeper.inspector.InspectStore(t.Context())); n.isLive(list[0].id) != (name != "") {
				t.Errorf("%q: the copy stays: %t", name, name == "")
			}
		})
	}
}

// onTask is a node as others see it. It calls after when it has run a task, and returns its error.
type onTask struct {
	*remote
	after func(fs.NodeID) error
}

func (s onTask) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	result, err := s.remote.Do(ctx, t)
	if err == nil {
		err = s.after(s.n.id)
	}
	return result, err
}

func afterTasksOf(n *node, after func(fs.NodeID) error) {
	n.pool.Open = func(to fs.NodeInfo) (blob.Store, error) { return onTask{&remote{n.w.nodes[to.ID]}, after}, nil }
}

func TestDrainedNode_CountsTheAgeOfItsEvidenceFromItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n, list := drained(t, "c", 1, func(w *world) {
			afterTasksOf(w.nodes["c"], func(fs.NodeID) error {
				w.nodes["b"].disk.Damage(w.table()[0].ID, 3)
				time.Sleep(task.ProofAgeMax)
				return nil
			})
		})
		if must.Succeed(t, n.keeper.inspector.InspectStore(t.Context())); !n.isLive(list[0].id) {
			t.Error("the node has relied on a late reply")
		}
	})
}

func TestDrain_GoesOnIfTheDrainedNodeIsOldOrDoesNotReachTheTarget(t *testing.T) {
	drained(t, "c", 1, func(w *world) { w.nodes["c"].old = true })
	drained(t, "c", 1, func(w *world) { afterTasksOf(w.nodes["c"], func(fs.NodeID) error { return errLost }) })
}

func doMove(t *testing.T, n *node, m blob.Move) blob.MoveResult {
	return must.Get(n.keeper.Do(t.Context(), &blob.Task{Term: n.w.term, Label: repairLabel, Moves: []blob.Move{m}})).Moves[0]
}

func TestMove_VerifiesItsSourceAgainIfItHasTakenLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:4]...)
		defer w.close()
		id := written(w, w.newWriter(), 1, six[:3]...)[0].id
		w.nodes["d"].onDisk("stage", func() error {
			w.nodes["a"].disk.Damage(id, 3)
			return nil
		})
		w.at = func(step string) error {
			if step == "keeper.repair.stage.after" {
				time.Sleep(task.ProofAgeMax)
			}
			return nil
		}
		move := blob.Move{Blob: w.table()[0].BlobInfo, Source: "a", Target: "d", Remove: six[2:3], Wanted: 3}
		got := doMove(t, w.nodes["d"], move)
		if !got.Staged || got.Confirmed {
			t.Errorf("%+v", got)
		}
	})
}

func TestMove_DoesNotCountASourceThatItRemoves(t *testing.T) {
	w := newWorld(t, six[:4]...)
	defer w.close()
	w.nodes["b"].disk.Damage(written(w, w.newWriter(), 1, six[:3]...)[0].id, 3)
	move := blob.Move{Blob: w.table()[0].BlobInfo, Source: "c", Target: "d", Remove: six[2:3], Wanted: 3}
	got := doMove(t, w.nodes["c"], move)
	if proven := w.nodes["c"].keeper.env.Proofs.Nodes(move.Blob.ID); !got.Staged || got.Confirmed || proven != nil {
		t.Errorf("%+v; the copies on %v count as verified", got, proven)
	}
}
