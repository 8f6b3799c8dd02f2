package replica

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/repair"
	"dfs/fs"
	"dfs/raftmeta/command"
)

// hung is a store that never replies.
type hung struct{ *remote }

func (hung) Usage(ctx context.Context) (blob.Usage, error) {
	<-ctx.Done()
	return blob.Usage{}, ctx.Err()
}

func (hung) Do(ctx context.Context, _ *blob.Task) (*blob.TaskResult, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (hung) Drop(ctx context.Context, _ []blob.Staged) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAbandonedCopiesOnAHungNode_DelayOnlyOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		k := w.nodes["a"].keeper
		w.nodes["a"].pool.Open = func(fs.NodeInfo) (blob.Store, error) { return hung{&remote{w.nodes["c"]}}, nil }
		const copies = 5
		for i := range uint64(copies) {
			k.repairer.Abandon(repair.Copy{Node: "c", Staged: blob.Staged{ID: fs.BlobID{Session: 1, Counter: i + 1}}})
		}
		start := time.Now()
		k.repairer.DropAbandoned(t.Context())
		n := k.repairer.DropAbandoned(t.Context())
		if took := time.Since(start); took > repair.DeleteTimeout {
			t.Errorf("two rounds took %v, want at most %v", took, repair.DeleteTimeout)
		}
		if n != copies {
			t.Errorf("the keeper remembers %d copies, want %d", n, copies)
		}
	})
}

// If the keeper called the old address, it would take the node for failed for ever, and no drain could end.
func TestAbandonedCopy_IsDroppedAtTheNewAddressOfItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		pool, k, addr := w.nodes["a"].pool, w.nodes["a"].keeper, "old"
		pool.Nodes = func() []fs.NodeInfo {
			nodes := w.view()
			nodes[slices.IndexFunc(nodes, func(n fs.NodeInfo) bool { return n.ID == "c" })].Addr = addr
			return nodes
		}
		pool.Open = func(n fs.NodeInfo) (blob.Store, error) {
			if n.Addr == "old" {
				return nil, fs.ErrUnavailable
			}
			return w.open(n)
		}
		k.repairer.Abandon(repair.Copy{Node: "c", Staged: blob.Staged{ID: fs.BlobID{Session: 1, Counter: 1}}})
		k.repairer.DropAbandoned(t.Context())
		addr = "new"
		time.Sleep(nodeset.CoolDownMin)
		k.repairer.DropAbandoned(t.Context()) // begins a probe
		synctest.Wait()
		left := k.repairer.DropAbandoned(t.Context())
		if !pool.IsHealthy("c") || left > 0 {
			t.Errorf("the node counts as good: %v; copies left: %v", pool.IsHealthy("c"), left)
		}
	})
}

func TestRepair_ReplacesAHungNodeAndAvoidsItNextTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		pool, k := w.nodes["a"].pool, w.nodes["a"].keeper
		pool.WriteOrder = func(nodes []fs.NodeInfo) []fs.NodeInfo { return nodes }
		pool.Open = func(n fs.NodeInfo) (blob.Store, error) {
			if n.ID == "c" {
				return hung{&remote{w.nodes["c"]}}, nil
			}
			return w.open(n)
		}
		m := w.newWriter()
		for i, tookMax := range []time.Duration{pool.StageTimeout, 0} {
			p := written(w, m, 1, "a", "b")[0]
			start := time.Now()
			k.repairer.Round(t.Context())
			if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "b", "d"}) {
				t.Errorf("blob %d: replicas on %v", i, got)
			}
			if took := time.Since(start); took > tookMax {
				t.Errorf("blob %d: repaired after %v, want at most %v", i, took, tookMax)
			}
			w.catchUp()
		}
	})
}

// c is behind: it does not know yet that it was removed from the replicas of a blob. Now the leader
// adds it again.
func TestRepair_KeepsACopyOnANodeThatIsBehind(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	p := written(w, w.newWriter(), 1, w.ids...)[0]
	if err := w.nodes["c"].keeper.inspector.InspectStore(t.Context()); err != nil { // it has caught up since its start
		t.Fatal(err)
	}
	old := w.end()
	w.decide(&command.SetReplicas{Blob: p.id, Remove: []fs.NodeID{"c"}})
	removed := w.end()
	w.nodes["a"].apply(removed)
	w.nodes["a"].keeper.repairer.Round(t.Context())
	for _, index := range []int{old, removed, w.end()} {
		w.nodes["c"].apply(index)
		k := w.nodes["c"].keeper
		if err := errors.Join(k.settler.Sweep(t.Context()), k.inspector.InspectStore(t.Context())); err != nil {
			t.Fatal(err)
		}
		if !w.nodes["c"].intact(p.id) {
			t.Fatalf("c has deleted its copy at index %d of %d", index, w.end())
		}
	}
	if got := w.replicas(p.id); !slices.Equal(got, w.ids) || !w.nodes["c"].isLive(p.id) {
		t.Errorf("the blob is on %v", got)
	}
}

// c has been removed from the replicas of a blob, and has not deleted its copy yet. Now the leader
// needs a copy there again, because d is drained.
func TestRepair_KeepsACopyThatItsNodeIsAboutToDelete(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	p := written(w, w.newWriter(), 1, w.ids...)[0]
	w.decide(&command.SetReplicas{Blob: p.id, Remove: []fs.NodeID{"c"}})
	w.catchUp()
	w.nodes["d"].drains = true
	inspected := false
	w.at = func(step string) error {
		if step == "keeper.repair.propose.before" {
			inspected = true
			return w.nodes["c"].keeper.inspector.InspectStore(t.Context())
		}
		return nil
	}
	w.nodes["a"].keeper.repairer.Round(t.Context())
	if got := w.replicas(p.id); !inspected || !slices.Equal(got, w.ids[:3]) || !w.nodes["c"].intact(p.id) {
		t.Errorf("the blob is on %v; c has it: %v; c was inspected in between: %v", got, w.nodes["c"].intact(p.id), inspected)
	}
}

// The node then sees only a staged copy that the metadata does not list, and must keep it for the term.
func TestReplicaThatIsRemovedBeforeItsNodeHasSettledIt_IsDropped(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	p := written(w, w.newWriter(), 1, "a", "b")[0]
	w.nodes["a"].keeper.repairer.Round(t.Context())
	added := slices.DeleteFunc(w.replicas(p.id), func(id fs.NodeID) bool { return id == "a" || id == "b" })
	if len(added) != 1 {
		t.Fatalf("the repair has added %v", added)
	}
	other := map[fs.NodeID]fs.NodeID{"c": "d", "d": "c"}[added[0]]
	w.decide(&command.SetReplicas{Blob: p.id, Add: []fs.NodeID{other}, Remove: added})
	for range 3 {
		w.round()
	}
	if err := w.settled(); err != nil {
		t.Error(err)
	}
}
