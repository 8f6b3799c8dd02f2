package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/blob/replica/internal/reconcile"
	"dfs/blob/replica/internal/repair"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// written commits n blobs with replicas on the given nodes, and settles them there.
func written(w *world, m *writer, n int, on ...fs.NodeID) []*write {
	var list []*write
	for range n {
		p := m.prepare(uint64(m.blobs), on)
		if a := p.decide(); a.Err != fs.CodeOK || a.Tx.Err != fs.CodeOK {
			w.t.Fatalf("commit: %+v", a)
		}
		list = append(list, p)
	}
	w.catchUp()
	for _, id := range w.ids {
		if err := w.nodes[id].keeper.settler.Sweep(context.Background()); err != nil {
			w.t.Fatal(err)
		}
	}
	return list
}

func (n *node) has(id fs.BlobID) bool {
	info := blobOf(id).Info(nil)
	_, err := n.disk.Get(context.Background(), &info, 0, 1)
	return !errors.Is(err, fs.ErrNotExist)
}

func (w *world) replicas(id fs.BlobID) []fs.NodeID {
	info, _, err := state.NewView(w.truth).Blob(id)
	if err != nil {
		w.t.Fatal(err)
	}
	slices.Sort(info.Replicas)
	return info.Replicas
}

func TestKeeper_SettlesDecidedTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		m := w.newWriter()
		n := w.nodes["a"]
		k, err := StartKeeper(n.keeper.env.KeeperConfig)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // wait for the sweep at the start
		p := m.prepare(0, w.ids)
		aborted := m.prepare(1, w.ids)
		p.decide()
		refused := aborted.tx
		aborted.abort()
		n.apply(w.end())
		k.Decided(blob.Tx{ID: p.tx, Epoch: m.session.Epoch}, []fs.BlobID{p.id})
		k.Decided(blob.Tx{ID: refused, Epoch: m.session.Epoch}, []fs.BlobID{aborted.id})
		time.Sleep(reconcile.SettleDelay)
		synctest.Wait()
		if err := n.holdsExactly([]fs.BlobID{p.id}); err != nil {
			t.Error(err)
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestKeeper_SweepsBlobsOfMissedDecisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		n, m := w.nodes["a"], w.newWriter()
		k, err := StartKeeper(n.keeper.env.KeeperConfig)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		time.Sleep(time.Second)
		p := m.prepare(0, w.ids)
		p.decide()
		n.apply(w.end())
		time.Sleep(k.env.SweepEvery)
		synctest.Wait()
		if err := n.holdsExactly([]fs.BlobID{p.id}); err != nil {
			t.Error(err)
		}
	})
}

func TestSweep_DeletesNothingWhenItsListFails(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	m, n := w.newWriter(), w.nodes["a"]
	p := m.prepare(0, w.ids)
	p.abort()
	w.catchUp()
	n.keeper.env.Store = &failingList{n.disk}
	if err := n.keeper.settler.Sweep(t.Context()); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("sweep: %v", err)
	}
	if err := n.keeper.inspectAndScrub(t.Context()); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("inspect: %v", err)
	}
	if !n.has(p.id) {
		t.Error("a blob was deleted although the list failed")
	}
}

type failingList struct{ *memstore.Store }

func (failingList) List(context.Context, fs.BlobID, int) ([]blob.Entry, error) { return nil, errLost }

func (failingList) Staged(context.Context) ([]blob.Entry, error) { return nil, errLost }

func TestRepair_BeginsWithTheFewestReplicas(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d", "e")
	defer w.close()
	m := w.newWriter()
	two := written(w, m, 3, "a", "b")
	one := written(w, m, 1, "c", "d")[0]
	w.nodes["d"].down.Store(true)                   // now only one replica can be reached
	for _, id := range []fs.NodeID{"a", "b", "c"} { // so all blobs need the same target
		w.nodes[id].load.ReadOnly = true
	}
	w.proposed = func(cmd command.Command) {
		if w.proposed = nil; cmd.(*command.SetReplicas).Blob != one.id {
			t.Errorf("the first command is %+v, want one for %v", cmd, one.id)
		}
	}
	if got := w.nodes["a"].keeper.repairer.Round(t.Context()); got != repair.Progressed {
		t.Errorf("the result of the round is %v, want %v", got, repair.Progressed)
	}
	for _, p := range append(two, one) {
		if got := w.replicas(p.id); len(got) != 3 {
			t.Errorf("blob %s is on %v", p.id, got)
		}
	}
	w.nodes["d"].down.Store(false)
	w.settle()
	if c := w.nodes["a"].keeper.Counts(); c.Lost != 0 {
		t.Errorf("counts %+v", c)
	}
}

func TestRepair_WithoutATargetIsLeftForLater(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.nodes["c"].down.Store(true)
	p := written(w, w.newWriter(), 1, "a", "b")[0]
	got := repair.Progressed
	for range 4 {
		got = w.nodes["a"].keeper.repairer.Round(t.Context())
	}
	if got == repair.Progressed || len(w.replicas(p.id)) != 2 {
		t.Errorf("the result of the last round is %v, and the blob is on %v", got, w.replicas(p.id))
	}
	if p := w.nodes["a"].keeper.Relocation(); p.Running || p.Done != 1 || p.Stuck != 1 || p.Stranded != 0 {
		t.Errorf("progress %+v; want one blob for which no node can take a copy", p)
	}
}

// "dfs node drain" gives up when a blob is stuck. A few late gossip messages must not cause that.
func TestRepair_IsNotStuckWhileTheTargetIsOnlySuspect(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.nodes["c"].suspect = true
	written(w, w.newWriter(), 1, "a", "b")
	for range 4 {
		w.nodes["a"].keeper.repairer.Round(t.Context())
	}
	if p := w.nodes["a"].keeper.Relocation(); p.Done != 1 || p.Stuck != 0 {
		t.Errorf("progress %+v; want a complete pass without a stuck blob", p)
	}
}

func TestRepair_NeverCopiesDamagedBytes(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	p := written(w, w.newWriter(), 1, "a", "b")[0]
	w.nodes["a"].disk.Damage(p.id, 3)
	w.nodes["b"].disk.Damage(p.id, 4)
	if w.nodes["a"].keeper.repairer.Round(t.Context()); w.nodes["c"].has(p.id) || len(w.replicas(p.id)) != 2 {
		t.Error("a damaged blob was copied")
	}
}

func TestInspect_ReplacesMissingAndDamagedCopies(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	list := written(w, w.newWriter(), 3, w.ids...)
	n := w.nodes["b"]
	if err := n.disk.Delete(t.Context(), []fs.BlobID{list[0].id}); err != nil {
		t.Fatal(err)
	}
	n.disk.Damage(list[2].id, 9)
	var meanwhile atomic.Uint64
	w.at = func(string) error { meanwhile.CompareAndSwap(0, n.keeper.Counts().Missing); return nil }
	if err := n.keeper.inspectOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	if w.at = nil; meanwhile.Load() != 1 || n.keeper.Counts().Missing != 0 {
		t.Errorf("%d copies were said to be missing during the inspection; then %+v", meanwhile.Load(), n.keeper.Counts())
	}
	if !n.intact(list[0].id) || n.intact(list[2].id) {
		t.Error("want an inspection that replaces missing copies but does not find damaged ones")
	}
	if err := n.keeper.inspectAndScrub(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.settled(); err != nil {
		t.Error(err)
	}
	if c := n.keeper.Counts(); c.Healed != 2 || c.Lost != 0 {
		t.Errorf("counts %+v", c)
	}
}

func TestInspect_ReportsWhatItCannotReplaceAndDeletesNothing(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	p := written(w, w.newWriter(), 1, w.ids...)[0]
	for _, n := range w.nodes {
		n.disk.Damage(p.id, 9)
	}
	for _, id := range w.ids {
		n := w.nodes[id]
		if err := n.keeper.inspectAndScrub(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c := n.keeper.Counts(); c.Lost != 1 || !n.has(p.id) {
			t.Errorf("node %s: counts %+v, has it %v", id, c, n.has(p.id))
		}
	}
	if got := w.replicas(p.id); len(got) != 3 {
		t.Errorf("replicas are %v", got)
	}
}

func TestInspect_RaisesNoAlarmForBlobsThatWereDeletedSince(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	n := w.nodes["c"]
	p := written(w, w.newWriter(), 1, w.ids...)[0]
	before := w.end()
	discard(w, []*write{p})
	w.decide(&command.DeleteBlobs{Blobs: []fs.BlobID{p.id}})
	for _, n := range w.nodes {
		if err := n.disk.Delete(t.Context(), []fs.BlobID{p.id}); err != nil {
			t.Fatal(err)
		}
	}
	n.restart()
	n.apply(before) // it rebuilds its state from the log
	for _, isCurrent := range []bool{false, true} {
		err := n.keeper.inspectOnce(t.Context())
		if c := n.keeper.Counts(); c.Lost != 0 || c.Missing != 0 || (c.Whole != 0) != isCurrent || (err == nil) != isCurrent {
			t.Errorf("the metadata is current: %t; counts %+v, %v", isCurrent, c, err)
		}
		n.apply(w.end())
	}
}

func TestInspect_OnAFullLeaderGivesUpTheReplica(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	n := w.nodes["a"]
	p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
	// The new disk is empty, but has no free space.
	n.disk = memstore.New(memstore.Config{Node: "a", CapacityBytes: 1})
	n.keeper.env.Store = n.disk
	if err := n.keeper.inspectOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"b", "c"}) {
		t.Errorf("replicas are %v", got)
	}
	n.keeper.repairer.Round(t.Context())
	if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"b", "c", "d"}) {
		t.Errorf("after the repair, replicas are %v", got)
	}
}

func TestInspect_DeletesUnlistedLiveBlobsOnlyWhenItHasCaughtUp(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	n := w.nodes["c"]
	gone := written(w, w.newWriter(), 2, w.ids...)
	w.decide(&command.SetReplicas{Blob: gone[0].id, Remove: []fs.NodeID{"c"}})
	discard(w, gone[1:])
	w.decide(&command.DeleteBlobs{Blobs: []fs.BlobID{gone[1].id}})
	n.restart()
	n.apply(0) // it rebuilds its state, which does not know the blobs yet
	for _, caughtUp := range []bool{false, true} {
		if caughtUp {
			n.apply(w.end())
		}
		if err := n.keeper.inspectOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := Counts{Unknown: 2}
		if caughtUp {
			want = Counts{Dropped: 2}
		}
		if c := n.keeper.Counts(); c.Unknown != want.Unknown || c.Dropped != want.Dropped ||
			n.has(gone[0].id) == caughtUp || n.has(gone[1].id) == caughtUp {
			t.Errorf("caught up %v: counts %+v; it has the blobs: %v, %v", caughtUp, c, n.has(gone[0].id), n.has(gone[1].id))
		}
	}
}

// The cluster was recovered without this node, which has the last copy of a blob that only its old metadata
// lists.
func TestInspect_KeepsBlobsOfMetadataThatWasSetAside(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	n := w.nodes["c"]
	p := written(w, w.newWriter(), 1, w.ids...)
	discard(w, p)
	w.decide(&command.DeleteBlobs{Blobs: []fs.BlobID{p[0].id}})
	n.restart()
	n.apply(w.end())
	for _, keep := range []bool{true, false} {
		n.keeper.env.KeepUnlisted = keep
		if err := n.keeper.inspectOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n.has(p[0].id) != keep {
			t.Errorf("KeepUnlisted is %v, and the node has the blob: %v", keep, !keep)
		}
	}
}

func TestKeeper_SettlesCollectsAndRepairsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		var keepers []*Keeper
		for _, id := range w.ids {
			k, err := StartKeeper(w.nodes[id].keeper.env.KeeperConfig)
			if err != nil {
				t.Fatal(err)
			}
			keepers = append(keepers, k)
		}
		m := w.newWriter()
		m.prepare(0, w.ids[:2]).decide() // too few replicas
		second := m.prepare(1, w.ids[1:])
		second.decide()
		m.prepare(2, w.ids).abort()
		discard(w, []*write{second})
		for range 90 {
			time.Sleep(time.Second)
			w.catchUp()
		}
		synctest.Wait()
		if err := w.settled(); err != nil {
			t.Error(err)
		}
		for _, k := range keepers {
			if err := k.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// A disk of the node has failed long after its start, when inspections are rare.
func TestInspect_ReplacesLostCopiesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		blobs := written(w, w.newWriter(), 3, "a", "b", "c")
		n := w.nodes["a"]
		k, err := StartKeeper(n.keeper.env.KeeperConfig)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		for _, b := range blobs {
			if err := n.disk.Delete(t.Context(), []fs.BlobID{b.id}); err != nil {
				t.Fatal(err)
			}
		}
		k.Inspect()
		time.Sleep(time.Second)
		synctest.Wait()
		for _, b := range blobs {
			if !n.has(b.id) {
				t.Errorf("blob %s is still missing", b.id)
			}
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Each copy that is replaced waits for the disk. The disk can sync several at a time.
func TestInspect_ReplacesSeveralCopiesAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		blobs := written(w, w.newWriter(), 80, "a", "b", "c")
		n := w.nodes["a"]
		n.keeper.env.RepairParallel = 8
		n.keeper.env.Faults = func(step string) error {
			if step == "keeper.heal.stage.before" {
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}
		for _, b := range blobs {
			if err := n.disk.Delete(t.Context(), []fs.BlobID{b.id}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		if err := n.keeper.inspectOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != 100*time.Millisecond {
			t.Errorf("80 copies took %s, want a tenth of a second", took)
		}
		for _, b := range blobs {
			if !n.has(b.id) {
				t.Errorf("blob %s is still missing", b.id)
			}
		}
	})
}
