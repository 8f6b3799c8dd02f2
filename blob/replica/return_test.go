package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/memstore"
	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
	"dfs/test/size"
)

// returned makes a world whose node d has just started. It has some stale copies, which are listed on the
// three other nodes, and lacks some listed ones.
func returned(t *testing.T, stale, lacking int) (w *world, n *node, staleIDs []fs.BlobID) {
	w = newWorld(t, six[:4]...)
	t.Cleanup(w.close)
	m, n := w.newWriter(), w.nodes["d"]
	for _, p := range written(w, m, stale, w.ids...) {
		w.decide(&command.SetReplicas{Blob: p.id, Remove: six[3:4]})
		staleIDs = append(staleIDs, p.id)
	}
	for _, p := range written(w, m, lacking, six[1:4]...) {
		must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{p.id}))
	}
	n.restart()
	return w, n, staleIDs
}

// beforeHeals calls f before each heal reads its blob.
func beforeHeals(w *world, f func()) {
	w.at = func(step string) error {
		if step == "keeper.heal.read.before" {
			f()
		}
		return nil
	}
}

func TestSize_ReturnedNodeHealsBeforeItVerifiesStaleCopies(t *testing.T) {
	size.Flat(t, size.N(10, 200), "stale copies", func(stale int) (costs size.Costs) {
		w, n, ids := returned(t, stale, 1)
		reads := countReads(w)
		beforeHeals(w, func() { costs = size.Costs{"reads before the first heal": float64(reads.Load())} })
		must.Succeed(t, n.keeper.settler.Sweep(t.Context()),
			n.keeper.settler.SettleDecided(t.Context(), reconcile.Decision{Blobs: ids}), // it replays the log
			n.keeper.inspectOnce(t.Context()))
		if c := n.keeper.Counts(); c.Healed != 1 || c.Dropped != uint64(stale) {
			t.Errorf("%+v", c)
		}
		return costs
	})
}

func TestStaleCopies_AreVerifiedInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stale, parallel = 80, 8
		w, n, _ := returned(t, stale, 0)
		n.keeper.env.RepairParallel = parallel
		w.nodes["a"].onDisk("get", func() error { time.Sleep(time.Second); return nil })
		began := time.Now()
		must.Succeed(t, n.keeper.inspectOnce(t.Context()), n.holdsExactly(nil))
		if took := time.Since(began); took > stale/parallel*time.Second {
			t.Errorf("%d reads of a second took %v", stale, took)
		}
	})
}

func TestFullNode_DropsStaleCopiesBeforeItGivesUpNeededOnes(t *testing.T) {
	w, n, ids := returned(t, 1, 1)
	n.disk = memstore.New(memstore.Config{Node: n.id, CapacityBytes: blobLength})
	must.Get(n.disk.Stage(t.Context(), repairLabel, blobOf(ids[0])))
	must.Succeed(t, n.disk.Commit(t.Context(), ids))
	n.restart()
	must.Succeed(t, n.keeper.inspectOnce(t.Context()), w.settled())
}

func TestTidying_GivesWayToTheLossOfADisk(t *testing.T) {
	const stale = 1100 // more than a page
	_, n, _ := returned(t, stale, 0)
	n.onDisk("drop", func() error { n.keeper.Inspect(); return nil })
	p := must.Get(n.keeper.inspector.Inspect(t.Context()))
	if c := n.keeper.Counts(); !p.Unfinished || c.Dropped == 0 || c.Dropped == stale {
		t.Errorf("%+v, %+v", p, c)
	}
	must.Succeed(t, n.keeper.inspectOnce(t.Context()), n.holdsExactly(nil))
}

func TestMissingCopies_AreAllCountedBeforeTheFirstHeal(t *testing.T) {
	for _, lacking := range []uint64{110, 1100} { // one page, and three
		w, n, _ := returned(t, 0, int(lacking))
		beforeHeals(w, func() {
			if c := n.keeper.Counts(); c.Missing != lacking-c.Healed && !t.Failed() {
				t.Errorf("%d copies were lacking: %+v", lacking, c)
			}
		})
		if must.Succeed(t, n.keeper.inspectOnce(t.Context())); n.keeper.Counts().Healed != lacking {
			t.Errorf("%+v", n.keeper.Counts())
		}
	}
}

func TestRefill_BeginsAgainAfterTheLossOfAnotherDisk(t *testing.T) {
	const lacking = 600 // more than a page
	w, n, _ := returned(t, 0, lacking)
	beforeHeals(w, n.keeper.Inspect)
	p := must.Get(n.keeper.inspector.Inspect(t.Context()))
	if c := n.keeper.Counts(); !p.Unfinished || c.Healed == lacking || c.Missing != lacking-c.Healed {
		t.Errorf("%+v, %+v", p, c)
	}
	must.Succeed(t, n.keeper.inspectOnce(t.Context()), w.settled())
}
