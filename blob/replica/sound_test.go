package replica

import (
	"context"
	"testing"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// Two of three copies have rotted at their ends, and no scrub has noticed.
func TestOnlySoundCopy_IsNotDropped(t *testing.T) {
	for name, act := range map[string]func(*world, fs.BlobID, fs.NodeID){
		"fewer replicas": func(w *world, _ fs.BlobID, _ fs.NodeID) { w.setPolicy(fs.Policy{Replicas: 2}) },
		"unlisted while its node was away": func(w *world, id fs.BlobID, sound fs.NodeID) {
			w.setPolicy(fs.Policy{Replicas: 2})
			w.decide(&command.SetReplicas{Blob: id, Remove: []fs.NodeID{sound}})
		},
	} {
		for _, sound := range six[:3] {
			w := newWorld(t, six[:3]...)
			m := w.newWriter()
			m.blobs = longBlobs
			id := written(w, m, 1, six[:3]...)[0].id
			w.settle()
			for _, n := range six[:3] {
				if n != sound {
					w.nodes[n].disk.Damage(id, longLength-1)
				}
			}
			act(w, id, sound)
			for range 12 {
				w.nodes["a"].keeper.repairer.Round(t.Context())
				w.catchUp()
				must.Succeed(t, w.nodes[sound].keeper.inspectOnce(t.Context()))
			}
			if !w.nodes[sound].isLive(id) {
				t.Fatalf("%s: the only sound copy, on %s, is gone", name, sound)
			}
			w.settle()
			w.close()
		}
	}
}

// countedLookups counts the calls of Blob.
type countedLookups struct {
	catalog.Catalog
	calls int
}

func (c *countedLookups) Blob(ctx context.Context, id fs.BlobID) (*catalog.Blob, catalog.Position, error) {
	c.calls++
	return c.Catalog.Blob(ctx, id)
}

// Otherwise the node reads all replicas again, and drops its copy even if that fails.
func TestSurplusCopy_IsConfirmedOnceForSeveralDecisions(t *testing.T) {
	w := newWorld(t, six[:3]...)
	defer w.close()
	id, n := written(w, w.newWriter(), 1, six[:3]...)[0].id, w.nodes[six[2]]
	w.settle()
	w.setPolicy(fs.Policy{Replicas: 2})
	w.decide(&command.SetReplicas{Blob: id, Remove: six[2:3]})
	w.catchUp()
	lookups := &countedLookups{Catalog: n.keeper.env.Catalog}
	n.keeper.env.Catalog = lookups
	must.Succeed(t, n.keeper.settler.SettleDecided(t.Context(), reconcile.Decision{Blobs: []fs.BlobID{id, id}}))
	if lookups.calls != 1 || n.isLive(id) {
		t.Errorf("%d confirmations; the copy stays: %t", lookups.calls, n.isLive(id))
	}
}

func TestSurplusCopy_StaysAndIsCountedUnlessTheListedOnesAreConfirmed(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*world)
		want Counts
	}{
		"all are sound":    {func(*world) {}, Counts{Dropped: 1}},
		"a read times out": {func(w *world) { w.nodes["c"].failOnDisk("get", fs.ErrTimeout) }, Counts{Unknown: 1}},
		"the lookup fails": {func(w *world) {
			env := w.nodes["d"].keeper.env
			env.Catalog = failingLookups{env.Catalog}
		}, Counts{}},
	} {
		w := newWorld(t, six[:4]...)
		id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["d"]
		w.decide(&command.SetReplicas{Blob: id, Remove: six[3:4]})
		w.catchUp()
		c.act(w)
		err := n.keeper.inspector.InspectStore(t.Context())
		if got := n.keeper.Counts(); got.Dropped != c.want.Dropped || got.Unknown != c.want.Unknown {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		w.close()
	}
}

func TestBlobWithoutReplicas_KeepsItsUnlistedCopies(t *testing.T) {
	w, ids := newStripe(t)
	if info := blobOf(ids[0]).Info(nil); w.nodes["a"].keeper.env.MayDropUnlisted(t.Context(), &info) {
		t.Error("the last copy may be dropped")
	}
}

func TestSurplusCopies_AreConfirmedOneByOne(t *testing.T) {
	for damaged := range 2 {
		w := newWorld(t, six[:4]...)
		list, n := written(w, w.newWriter(), 2, w.ids...), w.nodes["d"]
		for _, p := range list {
			w.decide(&command.SetReplicas{Blob: p.id, Remove: six[3:4]})
		}
		w.catchUp()
		w.nodes["c"].disk.Damage(list[damaged].id, 3)
		must.Succeed(t, n.keeper.inspector.InspectStore(t.Context()), n.holdsExactly([]fs.BlobID{list[damaged].id}))
		w.close()
	}
}
