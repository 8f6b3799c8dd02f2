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
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/repair"
	"dfs/blob/replica/internal/work"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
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

// unreadableOnce is metadata whose next read fails.
type unreadableOnce struct {
	Metadata
	hasFailed bool
}

func (m *unreadableOnce) View(fn func(state.View, catalog.Position) error) error {
	if !m.hasFailed {
		m.hasFailed = true
		return errLost
	}
	return m.Metadata.View(fn)
}

// The blob is on a, b and c, and the leader has abandoned a copy on d.
func TestAbandonedCopy_StaysWhileItMayBeNeeded(t *testing.T) {
	breakMetadata := func(w *world) {
		env := w.nodes["a"].keeper.env
		env.Meta = &unreadableOnce{Metadata: env.Meta}
	}
	for name, act := range map[string]func(*world, fs.BlobID){
		"":                         func(*world, fs.BlobID) {},
		"a replica is damaged":     func(w *world, id fs.BlobID) { w.nodes["c"].disk.Damage(id, 3) },
		"the blob lacks a replica": func(w *world, id fs.BlobID) { w.decide(&command.SetReplicas{Blob: id, Remove: six[2:3]}) },
		"the confirmation is lost": func(w *world, _ fs.BlobID) { w.at = func(string) error { return errLost } },
		"another node leads":       func(w *world, _ fs.BlobID) { w.lead("b") },
		"the first lookup fails":   func(w *world, _ fs.BlobID) { breakMetadata(w) },
		"the last lookup fails":    func(w *world, _ fs.BlobID) { w.proposed = func(command.Command) { breakMetadata(w) } },
		"a late command has added it": func(w *world, id fs.BlobID) {
			w.proposed = func(command.Command) { w.decide(&command.SetReplicas{Blob: id, Add: six[3:4]}) }
		},
	} {
		w := newWorld(t, six[:4]...)
		id, k, d := written(w, w.newWriter(), 1, six[:3]...)[0].id, w.nodes["a"].keeper, w.nodes["d"]
		must.Get(d.disk.Stage(t.Context(), repairLabel, blobOf(id)))
		k.repairer.Abandon(repair.Copy{Node: d.id, Staged: blob.Staged{ID: id, Tx: repairLabel.ID}})
		act(w, id)
		w.catchUp()
		if k.repairer.DropAbandoned(t.Context()); d.has(id) != (name != "") {
			t.Errorf("%q: the copy exists: %t", name, d.has(id))
		}
		w.close()
	}
}

func TestRepair_ListsNoNodeThatHasNotVoted(t *testing.T) {
	for name, act := range map[string]func(*world){
		"a full disk": func(w *world) { w.nodes["c"].failOnDisk("stage", fs.ErrNoSpace) },
		"another node at its address": func(w *world) {
			for _, from := range w.nodes {
				from.pool.Open = func(n fs.NodeInfo) (blob.Store, error) {
					if n.ID == "c" {
						n.ID = "b"
					}
					return w.open(n)
				}
			}
		},
	} {
		w := newWorld(t, "a", "b", "c")
		id := written(w, w.newWriter(), 1, "a", "b")[0].id
		act(w)
		if w.nodes["a"].keeper.repairer.Round(t.Context()); len(w.replicas(id)) != 2 {
			t.Errorf("with %s, the blob is on %v", name, w.replicas(id))
		}
		w.close()
	}
}

func TestRepair_UsesANearlyFullNodeIfThereIsNoOther(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	id := written(w, w.newWriter(), 1, "a", "b")[0].id
	w.nodes["c"].load = fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 35}
	if w.nodes["a"].keeper.repairer.Round(t.Context()); len(w.replicas(id)) != 3 {
		t.Errorf("the blob is on %v", w.replicas(id))
	}
}

// The last blob does not fit into the first task, and needs no copy any more when its turn comes.
func TestRepair_TakesUpABlobThatItHasSkippedBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		w.decide(&command.RaiseLevel{Level: state.NewestLevel})
		written(w, w.newWriter(), work.MovesMax+1, "a", "b")
		var hasChanged atomic.Bool
		w.at = func(step string) error {
			if step == "keeper.task.send.after" && !hasChanged.Swap(true) {
				w.setPolicy(fs.Policy{Replicas: 2})
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w.nodes["a"].keeper.repairer.Round(ctx)
		w.setPolicy(fs.Policy{})
		w.nodes["a"].keeper.repairer.Round(ctx)
		for _, r := range w.table() {
			if len(r.Replicas) != 3 {
				t.Errorf("blob %s is on %v", r.ID, r.Replicas)
			}
		}
	})
}

// The nodes settle their staged copies just before the leader lists them.
func TestReelectedLeader_StagesCopiesThatLastForItsTerm(t *testing.T) {
	for name, begin := range map[string]func(*world){
		"move":   func(w *world) { w.nodes["c"].drains = true },
		"stripe": func(w *world) { w.code = stripe.Code{Data: 2, Parity: 2} },
	} {
		w := newWorld(t, six[:4]...)
		w.decide(&command.RaiseLevel{Level: state.NewestLevel})
		id, k := written(w, w.newWriter(), 2, six[:3]...)[0].id, w.nodes["a"].keeper
		k.repairer.Round(t.Context())
		w.lead("b")
		w.lead("a")
		w.catchUp()
		begin(w)
		w.proposed = func(command.Command) {
			for _, n := range w.nodes {
				if err := n.keeper.settler.Sweep(t.Context()); err != nil {
					t.Error(err)
				}
			}
		}
		k.repairer.Round(t.Context())
		k.encoder.Round(t.Context())
		if slices.Equal(w.replicas(id), six[:3]) {
			t.Errorf("no %s was made", name)
		}
		for _, r := range w.table() {
			if slices.ContainsFunc(r.Replicas, func(on fs.NodeID) bool { return !w.nodes[on].intact(r.ID) }) {
				t.Errorf("after a %s, one of %v lacks blob %s", name, r.Replicas, r.ID)
			}
		}
		w.close()
	}
}

func TestStagedCopy_IsAbandonedOnlyIfNoCommandCanListIt(t *testing.T) {
	for _, kind := range []string{"repair", "encode"} {
		for _, outcome := range []string{"unknown", "refused", "not proposed"} {
			w := newWorld(t, six[:4]...)
			w.decide(&command.RaiseLevel{Level: state.NewestLevel})
			written(w, w.newWriter(), 2, six[:3]...)
			k := w.nodes["a"].keeper
			round := k.encoder.Round
			if w.code = (stripe.Code{Data: 2, Parity: 2}); kind == "repair" {
				round, w.nodes["c"].drains = k.repairer.Round, true
			}
			failsAt := map[string]string{"unknown": "keeper." + kind + ".propose.before",
				"not proposed": "keeper.task.send.after"}
			w.at = func(step string) error {
				if step == failsAt[outcome] {
					return errLost
				}
				return nil
			}
			w.proposed = func(command.Command) { w.decide(&command.VoidVotes{Node: "d"}) }
			round(t.Context())
			w.at, w.proposed = nil, nil
			k.repairer.DropAbandoned(t.Context())
			if staged := must.Get(w.nodes["d"].disk.Staged(t.Context())); (len(staged) > 0) != (outcome == "unknown") {
				t.Errorf("%s, command %s: the target has %v", kind, outcome, staged)
			}
			w.close()
		}
	}
}

func TestRepair_CopiesNothingToADrainingNodeOrDuringAPause(t *testing.T) {
	for _, obstacle := range []string{"", "drain", "pause"} {
		w := newWorld(t, "a", "b", "c")
		id, k := written(w, w.newWriter(), 1, "a", "b")[0].id, w.nodes["a"].keeper
		if w.nodes["c"].drains = obstacle == "drain"; obstacle == "pause" {
			k.SetRepair(fs.RepairSettings{PausedUntil: fs.TimeOf(time.Now().Add(time.Hour))})
		}
		if k.repairer.Round(t.Context()); w.nodes["c"].has(id) != (obstacle == "") {
			t.Errorf("%q: the third node has a copy: %t", obstacle, w.nodes["c"].has(id))
		}
		w.close()
	}
}

// readableOnce is metadata whose reads fail after the first one.
type readableOnce struct {
	Metadata
	wasRead atomic.Bool
}

func (m *readableOnce) View(fn func(state.View, catalog.Position) error) error {
	if m.wasRead.Swap(true) {
		return errLost
	}
	return m.Metadata.View(fn)
}

// The old numbers would say that no data is at risk.
func TestRelocation_IsNotCountedUntilTheBlobsOfADeadNodeWereRead(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	written(w, w.newWriter(), 1, w.ids...)
	k := w.nodes["a"].keeper
	for _, want := range []bool{true, false} {
		if k.repairer.Round(t.Context()); k.Relocation().Counted != want {
			t.Errorf("%+v, want Counted to be %t", k.Relocation(), want)
		}
		w.nodes["c"].down.Store(true)
		k.env.Meta = &readableOnce{Metadata: k.env.Meta}
	}
}
