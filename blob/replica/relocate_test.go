package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/command"
)

func TestRepair_ReplacesADeadNodeAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.ReplaceAfter = 10 * time.Minute
		list := written(w, w.newWriter(), 5, "a", "b", "c")
		copied := func() (n int) {
			for _, p := range list {
				if slices.Equal(w.replicas(p.id), []fs.NodeID{"a", "b", "d"}) {
					n++
				}
			}
			return n
		}
		w.nodes["c"].down.Store(true)
		for range 9 {
			k.repairer.Round(t.Context())
			time.Sleep(time.Minute)
		}
		if copied() != 0 {
			t.Error("the replicas of a node were replaced before the end of ReplaceAfter")
		}
		time.Sleep(time.Minute)
		for range 4 {
			k.repairer.Round(t.Context())
		}
		if n := copied(); n != len(list) {
			t.Errorf("%d of %d blobs were copied to another node", n, len(list))
		}
		w.nodes["c"].down.Store(false)
		w.settle() // c deletes its copies
	})
}

func TestRepair_MovesReplicasToANewEmptyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		k := w.nodes["a"].keeper
		const blobs = 40
		written(w, w.newWriter(), blobs, "a", "b", "c")
		for id, n := range w.nodes {
			n.load = fs.Load{DiskTotalBytes: 100 * blobLength, DiskFreeBytes: (100 - blobs) * blobLength}
			if id == "d" {
				n.load.DiskFreeBytes = 100 * blobLength
			}
		}
		for range 10 {
			k.repairer.Round(t.Context())
			time.Sleep(time.Minute) // the nodes have not reported the new free space yet
		}
		on := map[fs.NodeID]int{}
		for _, r := range w.table() {
			for _, id := range r.Replicas {
				on[id]++
			}
		}
		for id, n := range on {
			if n < blobs*3/4-2 || n > blobs*3/4+2 {
				t.Errorf("node %s has %d replicas, want about %d", id, n, blobs*3/4)
			}
		}
		w.settle()
	})
}

func TestRepair_FindsATargetThatReturnsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.ReplaceAfter = 10 * time.Minute
		p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
		rounds := func(minutes int) {
			for range 6 * minutes {
				k.repairer.Round(t.Context())
				time.Sleep(10 * time.Second)
			}
		}
		w.nodes["c"].down.Store(true)
		rounds(8)
		w.nodes["d"].down.Store(true)
		rounds(4) // c is to be replaced, but no node can take a copy
		w.nodes["d"].down.Store(false)
		rounds(4)
		if got := w.replicas(p.id); !slices.Equal(got, []fs.NodeID{"a", "b", "d"}) {
			t.Errorf("replicas on %v, want a, b and d", got)
		}
	})
}

// The blob has one replica too many, but all nodes except d have lost their disks.
func TestRepair_RemovesNoReplicaWhileTheOthersAreEmpty(t *testing.T) {
	w := newWorld(t, "a", "b", "c", "d")
	defer w.close()
	p := written(w, w.newWriter(), 1, "a", "b", "c")[0]
	if _, err := w.nodes["d"].disk.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: blob.RepairSession, Seq: 1}},
		blobOf(p.id)); err != nil {
		t.Fatal(err)
	}
	w.decide(&command.SetReplicas{Blob: p.id, Add: []fs.NodeID{"d"}})
	w.catchUp()
	for _, id := range []fs.NodeID{"a", "b", "c"} {
		if err := w.nodes[id].disk.Delete(t.Context(), []fs.BlobID{p.id}); err != nil {
			t.Fatal(err)
		}
	}
	for range 4 {
		w.nodes["a"].keeper.repairer.Round(t.Context())
	}
	if got := w.replicas(p.id); !slices.Contains(got, "d") || !w.nodes["d"].intact(p.id) {
		t.Errorf("the last copy is on d, but the replicas are on %v", got)
	}
	w.settle() // the others get their copies again, and one is removed
}

func TestRepair_SpreadsBlobsToAZoneWhoseNodeWasSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		id, d := written(w, w.newWriter(), 1, "a", "b", "c")[0].id, w.nodes["d"]
		d.zone, d.suspect = "other", true
		repairFor(t, w, 10*time.Second)
		d.suspect = false
		if repairFor(t, w, 10*time.Second); !slices.Contains(w.replicas(id), "d") {
			t.Errorf("the blob is on %v, which are in one zone", w.replicas(id))
		}
	})
}

func TestRepair_ReachesTheBlobsAfterTheFirstPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c", "d")
		defer w.close()
		w.nodes["d"].zone = "other"
		m := w.newWriter()
		written(w, m, 256, "a", "b", "d")
		last := written(w, m, 1, "a", "b", "c")[0].id
		if w.nodes["a"].keeper.repairer.Round(t.Context()); !slices.Contains(w.replicas(last), "d") {
			t.Errorf("the last blob is on %v, which are in one zone", w.replicas(last))
		}
	})
}
