package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/replica/internal/repair"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// discard makes blobs garbage, by punching holes into their file.
func discard(w *world, list []*write) {
	for _, p := range list {
		p.m.commit(&fs.Tx{ID: p.m.next(), Ops: []fs.Op{&fs.Allocate{Ino: p.m.ino, Off: p.slot * blobLength,
			Len: blobLength, Mode: fs.AllocatePunch}}})
	}
	w.catchUp()
}

func (w *world) garbage() int {
	list, err := state.NewView(w.truth).Garbage(fs.BlobID{}, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	return len(list)
}

func TestCollect_WaitsForTheGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.Grace = 30 * time.Second
		list := written(w, w.newWriter(), 2, w.ids...)
		discard(w, list[:1])
		k.collector.Round(t.Context())
		time.Sleep(10 * time.Second)
		discard(w, list[1:]) // so these may be deleted ten seconds later
		var freed []int
		for range 45 {
			k.collector.Round(t.Context())
			freed = append(freed, 2-w.garbage())
			time.Sleep(time.Second)
		}
		first, second := slices.Index(freed, 1), slices.Index(freed, 2)
		if first < 20 || first > 22 || second < 30 || second > 32 {
			t.Errorf("blobs were deleted after %d and %d seconds, want about 20 and 30", first, second)
		}
	})
}

func TestCollect_FindsDueGarbageBehindAPageThatMustWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.Grace = 30 * time.Second
		first := w.newWriter() // its blobs come first in the list
		due := written(w, w.newWriter(), 1, w.ids...)
		discard(w, due)
		k.collector.Round(t.Context())
		time.Sleep(31 * time.Second)
		const page = 1024
		tx := &fs.Tx{ID: first.next()} // no extent uses its blobs
		for i := range uint64(page) {
			id := fs.BlobID{Session: first.session.ID, Counter: i + 1}
			tx.Blobs = append(tx.Blobs, fs.BlobInfo{ID: id, Length: 1, Replicas: w.ids})
		}
		first.commit(tx)
		w.catchUp()
		k.collector.Round(t.Context())
		left := must.Get(state.NewView(w.truth).Garbage(fs.BlobID{}, 2*page))
		if len(left) != page || w.nodes["b"].has(due[0].id) {
			t.Errorf("%d blobs are left, want only the %d young ones", len(left), page)
		}
	})
}

func TestCollect_KeepsWhatARunningBackupMayNeed(t *testing.T) {
	for event, happen := range map[string]func(*world, fs.Session){
		"its end":     func(w *world, s fs.Session) { w.decide(&command.EndSession{Session: s.ID, Epoch: s.Epoch}) },
		"its absence": func(w *world, s fs.Session) { w.decide(&command.MarkAbsence{Session: s.ID, Epoch: s.Epoch, Mark: 1}) },
		"a full disk": func(w *world, _ fs.Session) {
			w.nodes["b"].load = fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 35}
		},
		"full metadata": func(w *world, _ fs.Session) { w.nodes["b"].load.MetaFull = true },
	} {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		list := written(w, w.newWriter(), 2, w.ids...)
		discard(w, list[:1])
		backup := w.decide(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, ReadOnly: true}}).Session
		discard(w, list[1:])
		w.round()
		if left := w.table(); len(left) != 1 || !w.nodes["b"].intact(left[0].ID) {
			t.Errorf("during the backup, the blobs are %v", left)
		}
		happen(w, backup)
		w.catchUp()
		w.nodes["a"].keeper.collector.Round(t.Context())
		if w.garbage() != 0 {
			t.Errorf("the garbage stays after %s", event)
		}
	}
}

func TestCollect_GivesANewLeaderTheWholeGrace(t *testing.T) {
	// The keeper may or may not run a round while another node leads.
	for _, runsRound := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a", "b", "c")
			defer w.close()
			k := w.nodes["a"].keeper
			k.env.Grace = 30 * time.Second
			discard(w, written(w, w.newWriter(), 1, w.ids...))
			k.collector.Round(t.Context())
			time.Sleep(29 * time.Second)
			w.lead("b")
			if runsRound {
				k.collector.Round(t.Context())
			}
			w.lead("a")
			k.collector.Round(t.Context())
			time.Sleep(29 * time.Second)
			if k.collector.Round(t.Context()); w.garbage() != 1 {
				t.Error("the blob was deleted before the grace period of this term was over")
			}
			time.Sleep(time.Second)
			if k.collector.Round(t.Context()); w.garbage() != 0 {
				t.Error("the blob was not deleted after the grace period")
			}
		})
	}
}

func TestCollect_DoesNotWaitForADeadNode_WhichCleansUpLater(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	list := written(w, w.newWriter(), 3, w.ids...)
	w.nodes["c"].down.Store(true)
	discard(w, list)
	if got := w.nodes["a"].keeper.collector.Round(t.Context()); got != repair.Progressed || w.garbage() != 0 {
		t.Errorf("with a node down: result %v, %d garbage blobs; want %v and none", got, w.garbage(), repair.Progressed)
	}
	w.nodes["c"].down.Store(false)
	if !w.nodes["c"].has(list[0].id) {
		t.Fatal("the dead node has deleted a blob")
	}
	w.nodes["c"].apply(w.end())
	if err := w.nodes["c"].keeper.inspectOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.settled(); err != nil {
		t.Error(err)
	}
}

// The list is longer than one round looks at.
func TestCollect_FindsGarbageBehindBlobsThatAreNotDueYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		k := w.nodes["a"].keeper
		k.collector.Round(t.Context()) // begins the term
		list := written(w, w.newWriter(), 1, w.ids...)
		discard(w, list)
		k.collector.After = list[0].id // the last round has stopped here
		k.collector.Round(t.Context())
		if k.collector.Round(t.Context()); w.garbage() != 0 {
			t.Error("a round does not begin again at the start of the list")
		}
	})
}

func TestCollect_DoesNotWaitForANodeThatWasRemoved(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	list := written(w, w.newWriter(), 1, w.ids...)
	discard(w, list)
	w.ids = []fs.NodeID{"a", "b"} // gossip does not list c any more
	w.decide(&command.RemoveNode{Node: "c"})
	w.catchUp()
	if w.nodes["a"].keeper.collector.Round(t.Context()); w.garbage() != 0 {
		t.Error("a blob that only a removed node may have is still garbage")
	}
}

func TestDisputedHistory_KeepsGarbageAndUnlistedCopies(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	n := w.nodes["a"]
	list := written(w, w.newWriter(), 2, w.ids...)
	discard(w, list)
	w.decide(&command.DeleteBlobs{Blobs: []fs.BlobID{list[0].id}})
	w.catchUp()
	for _, disputed := range []bool{true, false} {
		n.keeper.env.IsDisputed = func() bool { return disputed }
		n.keeper.collector.Round(t.Context())
		if err := n.keeper.inspectOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		if unlisted, garbage := n.has(list[0].id), n.has(list[1].id); unlisted != disputed || garbage != disputed {
			t.Errorf("disputed: %v; the node has the unlisted copy: %v, the garbage: %v", disputed, unlisted, garbage)
		}
	}
}

// The blob has become garbage during the first backup, and before the second one.
func TestCollect_KeepsGarbageForTheOldestBackup(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	list := written(w, w.newWriter(), 1, w.ids...)
	backup := &command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, ReadOnly: true}}
	w.decide(backup)
	discard(w, list)
	w.decide(backup)
	w.catchUp()
	w.nodes["c"].down.Store(true)
	w.nodes["c"].load.MetaFull = true // its last report, which does not count any more
	if w.nodes["a"].keeper.collector.Round(t.Context()); w.garbage() != 1 || !w.nodes["b"].intact(list[0].id) {
		t.Error("the blob was deleted")
	}
}

// Otherwise any user of a subtree could keep the space of the whole cluster from being freed.
func TestCollect_KeepsNothingForABoundSessionThatClaimsToBeABackup(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	w.decide(&command.RaiseLevel{Level: state.NewestLevel})
	m := w.newWriter()
	dir := w.decide(&command.AllocInos{Session: m.session.ID, Epoch: m.session.Epoch, N: 1}).Inos.From
	m.commit(&fs.Tx{ID: m.next(), Ops: []fs.Op{&fs.Create{Parent: fs.RootIno, Name: "dir", Ino: dir, Type: fs.TypeDir}}})
	list := written(w, m, 1, w.ids...)
	must.Succeed(t, fs.FromCode(w.decide(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, Subtree: "/dir"}}).Err))
	discard(w, list)
	if w.nodes["a"].keeper.collector.Round(t.Context()); w.garbage() != 0 {
		t.Error("the garbage stays")
	}
}

func TestCollect_WaitsATenthOfTheGraceIfSpaceIsTight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		k := w.nodes["a"].keeper
		k.env.Grace = 30 * time.Second
		discard(w, written(w, w.newWriter(), 1, w.ids...))
		for _, n := range w.nodes {
			n.load = fs.Load{DiskTotalBytes: 100 << 30, DiskFreeBytes: 1 << 20}
		}
		for second := range 4 {
			if k.collector.Round(t.Context()); (w.garbage() == 0) != (second == 3) {
				t.Errorf("after %d s, %d blobs are garbage", second, w.garbage())
			}
			time.Sleep(time.Second)
		}
	})
}

func TestCollect_TakesGarbageFromABackupOnlyWhereThatHelps(t *testing.T) {
	free := func(bytes uint64) fs.Load { return fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: bytes} }
	roomy, refilled := free(1<<39), fs.Load{DiskTotalBytes: 1 << 39, Degraded: true}
	for name, c := range map[string]struct {
		b, c  fs.Load
		owed  uint64
		helps bool
	}{
		"a disk has failed":                 {refilled, roomy, 0, false},
		"two disks have failed":             {refilled, refilled, 0, false},
		"the repair cannot finish":          {free(0), roomy, 1 << 38, false},
		"the repair has filled two nodes":   {free(0), free(0), 1 << 38, false},
		"the repair can finish":             {free(1 << 31), roomy, 1 << 30, true},
		"writers have filled a second node": {refilled, free(1 << 29), 1 << 38, true},
	} {
		w := newWorld(t, "a", "b", "c")
		list := written(w, w.newWriter(), 1, w.ids...)
		w.decide(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, ReadOnly: true}})
		discard(w, list)
		w.catchUp()
		w.nodes["a"].load, w.nodes["b"].load, w.nodes["c"].load = roomy, c.b, c.c
		collector := w.nodes["a"].keeper.collector
		collector.Repair = func() fs.Relocation { return fs.Relocation{Counted: true, NoSpaceBytes: c.owed} }
		if collector.Round(t.Context()); w.garbage() == 0 != c.helps {
			t.Errorf("%s: %d garbage blobs are left", name, w.garbage())
		}
		w.close()
	}
}
