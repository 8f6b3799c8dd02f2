package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// slowStage needs ten minutes to write a blob.
type slowStage struct{ *memstore.Store }

func (s slowStage) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	time.Sleep(10 * time.Minute)
	return s.Store.Stage(ctx, tx, b)
}

// A node that has lost its disk needs hours to replace the blobs. Meanwhile a transaction may register
// further blobs for which the lost disk has voted.
func TestInspect_SoonFollowsOneThatHasReplacedBlobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		m := w.newWriter()
		list := written(w, m, 1, w.ids...)
		n := w.nodes["b"]
		cfg := n.keeper.env.KeeperConfig
		cfg.Store = slowStage{n.disk}
		if err := n.disk.Delete(t.Context(), []fs.BlobID{list[0].id}); err != nil {
			t.Fatal(err)
		}
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Minute)
		if !n.intact(list[0].id) {
			t.Error("a missing copy was not replaced")
		}
		list = written(w, m, 1, w.ids...)
		if err := n.disk.Delete(t.Context(), []fs.BlobID{list[0].id}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(12 * time.Minute)
		if !n.intact(list[0].id) {
			t.Error("the next missing copy was not replaced soon")
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestNode_IsWholeOnlyAfterAnInspectionHasSeenAllItsCopies(t *testing.T) {
	lose := func(n *node, id fs.BlobID) { must.Do(n.disk.Delete(t.Context(), []fs.BlobID{id})) }
	for name, act := range map[string]func(*node, fs.BlobID){
		"": func(*node, fs.BlobID) {},
		"a disk fails meanwhile": func(n *node, _ fs.BlobID) {
			n.onDisk("list", func() error { n.keeper.Inspect(); return nil })
		},
		"the list fails": func(n *node, _ fs.BlobID) { n.failOnDisk("list", errLost) },
		"the repair is paused": func(n *node, id fs.BlobID) {
			lose(n, id)
			n.keeper.SetRepair(fs.RepairSettings{PausedUntil: fs.TimeOf(time.Now().Add(time.Hour))})
		},
		"a copy is beyond repair": func(n *node, id fs.BlobID) {
			lose(n, id)
			n.keeper.env.Damage.Add(id)
			n.keeper.env.Unreadable.Add(id, n.keeper.env.Unreadable.Refresh())
		},
	} {
		w := newWorld(t, "a", "b", "c")
		id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
		must.Succeed(t, n.keeper.inspectOnce(t.Context()))
		if n.keeper.Inspect(); n.keeper.Counts().Whole != 0 {
			t.Error("an inspection from before the failure of a disk still counts")
		}
		act(n, id)
		err := n.keeper.inspectOnce(t.Context())
		if c := n.keeper.Counts(); (c.Whole != 0) != (name == "") {
			t.Errorf("%q: %+v, %v", name, c, err)
		}
		w.close()
	}
}

// A blob that is registered later may belong to a page that the inspection has passed.
func TestInspection_VouchesOnlyForTheMetadataOfItsFirstPage(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	written(w, w.newWriter(), 2, w.ids...)
	k, began := w.nodes["b"].keeper, uint64(w.end())
	k.env.Catalog = growingCatalog{lateCatalog{k.env.Catalog}, w}
	if must.Succeed(t, k.inspectOnce(t.Context())); k.Counts().Whole != began {
		t.Errorf("the node is whole up to index %d, want %d", k.Counts().Whole, began)
	}
}

// growingCatalog has one more log entry after each page.
type growingCatalog struct {
	catalog.Catalog
	w *world
}

func (c growingCatalog) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*catalog.Page, error) {
	page, err := c.Catalog.Expected(ctx, node, after)
	c.w.decide(&command.DeleteBlobs{})
	c.w.catchUp()
	return page, err
}

func TestRefill_GoesOnAfterAPauseInAnIdleCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
		must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{id}))
		n.keeper.SetRepair(fs.RepairSettings{PausedUntil: fs.TimeOf(time.Now().Add(time.Minute))})
		go n.keeper.inspector.Run(t.Context())
		if time.Sleep(time.Hour); !n.intact(id) {
			t.Error("the copy is still missing")
		}
	})
}

func TestInspection_IsUnfinishedIfItFailsOrKeepsAnUnlistedCopy(t *testing.T) {
	for name, act := range map[string]func(*node){
		"":                    func(*node) {},
		"the drop fails":      func(n *node) { n.failOnDisk("drop", errLost) },
		"unlisted blobs stay": func(n *node) { n.keeper.env.KeepUnlisted = true },
		"no leader replies":   func(n *node) { n.keeper.env.Catalog = withoutLeader{n.keeper.env.Catalog} },
	} {
		w := newWorld(t, "a", "b", "c")
		forget(w, written(w, w.newWriter(), 1, w.ids...))
		w.catchUp()
		n := w.nodes["b"]
		n.restart()
		act(n)
		if p, err := n.keeper.inspector.Inspect(t.Context()); p.Unfinished != (name != "") {
			t.Errorf("%q: %+v, %v", name, p, err)
		}
		w.close()
	}
}

func TestInspection_CountsTheUnlistedCopiesOfAllPages(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	const copies = 1025
	n := w.nodes["b"]
	n.keeper.env.KeepUnlisted = true
	for i := range uint64(copies) {
		must.Get(n.disk.Stage(t.Context(), repairLabel, blobOf(fs.BlobID{Session: 1, Counter: i + 1})))
	}
	if must.Succeed(t, n.keeper.inspectOnce(t.Context())); n.keeper.Counts().Unknown != copies {
		t.Errorf("%+v", n.keeper.Counts())
	}
}
