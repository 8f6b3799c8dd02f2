package replica

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// served is a remote store that counts its reads, and reports bad copies as a node's server does.
type served struct {
	*remote
	reads *atomic.Int64
}

func (s served) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	s.reads.Add(1)
	r, err := s.remote.Get(ctx, info, off, n)
	if task.IsBadCopy(err) {
		s.n.keeper.Suspect(info.ID)
	}
	return r, err
}

// serve has all nodes check their suspects until the test ends. It returns the count of reads.
func serve(t *testing.T, w *world) *atomic.Int64 {
	reads := new(atomic.Int64)
	for _, n := range w.nodes {
		n.restart()
		n.pool.Open = func(to fs.NodeInfo) (blob.Store, error) { return served{&remote{w.nodes[to.ID]}, reads}, nil }
		go n.keeper.inspector.CheckSuspects(t.Context())
	}
	return reads
}

// upkeep runs some rounds of inspection and repair, a minute apart.
func upkeep(t *testing.T, w *world) {
	for range 4 {
		for _, n := range w.nodes {
			if !n.down.Load() {
				must.Succeed(t, n.keeper.inspectOnce(t.Context()))
			}
		}
		w.nodes[w.leader].keeper.repairer.Round(t.Context())
		w.catchUp()
		time.Sleep(time.Minute)
	}
}

func wantSilence(t *testing.T, w *world, reads *atomic.Int64) {
	t.Helper()
	upkeep(t, w)
	reads.Store(0)
	upkeep(t, w)
	if n := reads.Load(); n > 0 {
		t.Errorf("the nodes have asked each other %d more times", n)
	}
}

func wantDamaged(t *testing.T, k *Keeper, want uint64) {
	t.Helper()
	if c := k.Counts(); c.Damaged != want || c.Missing != want {
		t.Errorf("node %s: %+v, want %d damaged and missing", k.env.Node, c, want)
	}
}

func writtenLong(w *world, count int, on ...fs.NodeID) []*write {
	m := w.newWriter()
	m.blobs = longBlobs
	return written(w, m, count, on...)
}

func TestLostBlob_IsCountedInSilenceUntilItIsDeleted(t *testing.T) {
	for name, act := range map[string]func(*world, fs.BlobID){
		"at rest":        func(*world, fs.BlobID) {},
		"drain":          func(w *world, _ fs.BlobID) { w.nodes["c"].drains = true },
		"dead node":      func(w *world, _ fs.BlobID) { w.nodes["c"].down.Store(true) },
		"fewer replicas": func(w *world, _ fs.BlobID) { w.setPolicy(fs.Policy{Replicas: 2}) },
		"unlisted copy": func(w *world, id fs.BlobID) {
			w.decide(&command.SetReplicas{Blob: id, Remove: []fs.NodeID{"c"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, six[:4]...)
				defer w.close()
				list := written(w, w.newWriter(), 1, six[:3]...)
				w.settle()
				id, a, b := list[0].id, w.nodes["a"], w.nodes["b"]
				must.Succeed(t, a.disk.Delete(t.Context(), []fs.BlobID{id}))
				b.disk.Damage(id, 3)
				w.nodes["c"].disk.Damage(id, 3)
				act(w, id)
				w.catchUp()
				wantSilence(t, w, serve(t, w))
				wantDamaged(t, a.keeper, 1)
				wantDamaged(t, b.keeper, 1)
				discard(w, list)
				upkeep(t, w)
				wantDamaged(t, a.keeper, 0)
				wantDamaged(t, b.keeper, 0)
			})
		})
	}
}

func TestDrain_MovesTheRestAndCountsTheLostBlobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:4]...)
		defer w.close()
		list := written(w, w.newWriter(), 2, six[:3]...)
		for _, n := range six[:3] {
			w.nodes[n].disk.Damage(list[0].id, 3)
		}
		w.nodes["c"].drains = true
		repairFor(t, w, 2*time.Second)
		r := w.nodes["a"].keeper.Relocation()
		if r.Running || r.Unmovable != 1 || !strings.Contains(r.Obstacles, "intact copy of 1 blob") {
			t.Errorf("%+v", r)
		}
		if lost, sound := w.replicas(list[0].id), w.replicas(list[1].id); !slices.Contains(lost, "c") || slices.Contains(sound, "c") {
			t.Errorf("the lost blob is on %v, and the sound one on %v", lost, sound)
		}
	})
}

func TestCopiesDamagedInDifferentChunks_AreHealed(t *testing.T) {
	w := newWorld(t, six[:3]...)
	defer w.close()
	id := writtenLong(w, 1, w.ids...)[0].id
	for i, n := range w.ids { // each of three chunks is intact on one node
		w.nodes[n].disk.Damage(id, uint32(i)*blob.ChunkSize)
		w.nodes[n].disk.Damage(id, uint32(i+1)%3*blob.ChunkSize)
	}
	w.settle()
}

func TestStripeDamagedInDifferentChunks_IsHealed(t *testing.T) {
	for first := range 4 { // two data blobs, two parity blobs
		w := newWorld(t, six[:4]...)
		ids := striped(w, writtenLong(w, 2, six[:3]...), w.ids...)
		for i, n := range w.ids {
			w.nodes[n].disk.Damage(ids[i], uint32(i)*blob.ChunkSize)
		}
		n := w.nodes[w.ids[first]]
		must.Succeed(t, n.keeper.inspectAndScrub(t.Context()))
		if !n.intact(ids[first]) {
			t.Errorf("blob %d of the stripe is still damaged", first)
		}
		w.close()
	}
}

func TestLostStripe_IsCountedInSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:4]...)
		defer w.close()
		ids := striped(w, writtenLong(w, 2, six[:3]...), w.ids...)
		for i, n := range six[:3] {
			w.nodes[n].disk.Damage(ids[i], blob.ChunkSize)
		}
		reads := serve(t, w)
		w.nodes["a"].keeper.Suspect(ids[0])
		wantSilence(t, w, reads)
		for _, n := range six[:3] {
			wantDamaged(t, w.nodes[n].keeper, 1)
		}
	})
}

func TestDamage_SurvivesARestartAndEndsWhenAnUnlistedSourceReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:3]...)
		defer w.close()
		id := written(w, w.newWriter(), 1, "b", "c")[0].id
		w.decide(&command.SetReplicas{Blob: id, Remove: []fs.NodeID{"c"}})
		w.catchUp()
		n, dir := w.nodes["b"], t.TempDir()
		n.disk.Damage(id, 3)
		w.nodes["c"].down.Store(true)
		start := func() *Keeper {
			cfg := n.keeper.env.KeeperConfig
			cfg.Damage, cfg.ScrubFile = &DamageList{}, filepath.Join(dir, "scrub")
			must.Succeed(t, cfg.Damage.Open(filepath.Join(dir, "damaged")))
			return must.Get(StartKeeper(cfg))
		}
		k := start()
		synctest.Wait()
		must.Succeed(t, k.Close())

		n.apply(1) // it replays the log, and does not know the blob yet
		k = start()
		defer func() { must.Succeed(t, k.Close()) }()
		wantDamaged(t, k, 1)
		time.Sleep(time.Minute)
		w.catchUp()
		time.Sleep(5 * time.Minute)
		wantDamaged(t, k, 1)

		w.mu.Lock()
		w.nodes["c"].down.Store(false)
		w.mu.Unlock()
		time.Sleep(2 * time.Second)
		if wantDamaged(t, k, 0); !n.intact(id) {
			t.Error("the copy is still damaged")
		}
	})
}

func TestSlowScrub_DelaysNeitherSuspectsNorARequestedScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:3]...)
		defer w.close()
		list, n := written(w, w.newWriter(), 60, w.ids...), w.nodes["b"]
		cfg := n.keeper.env.KeeperConfig
		cfg.Store = slowStore{n.disk}
		k := must.Get(StartKeeper(cfg))
		defer func() { must.Succeed(t, k.Close()) }()
		time.Sleep(5 * time.Second)
		id := list[0].id
		for i, request := range []func(){func() { k.Suspect(id) }, k.Scrub} {
			n.disk.Damage(id, 3)
			request()
			time.Sleep(5 * time.Second)
			if !n.intact(id) {
				t.Fatalf("request %d waits for the scrub", i)
			}
		}
	})
}

// behindTheLog is a catalog that has yet to apply some committed entries.
type behindTheLog struct{ catalog.Catalog }

func (behindTheLog) Committed(context.Context) (uint64, error) { return 1 << 40, nil }

// The copies may have moved. Nothing would ask for the blob again before the next scrub.
func TestSearch_ByOldMetadataDoesNotGiveUpABlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		id, cfg := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"].keeper.env.KeeperConfig
		for _, n := range w.nodes {
			n.disk.Damage(id, 3)
		}
		for _, isOld := range []bool{false, true} {
			if isOld {
				cfg.Catalog = behindTheLog{cfg.Catalog}
			}
			env := task.NewEnv(cfg)
			if env.Diagnose(t.Context(), id); env.Unreadable.Has(id) == isOld {
				t.Errorf("the metadata is old: %t; the blob counts as unreadable: %t", isOld, env.Unreadable.Has(id))
			}
		}
	})
}

func TestFailedHeals_GoOnSoonAfterTheirSourceIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, six[:3]...)
		defer w.close()
		list := written(w, w.newWriter(), 2, six[:3]...)
		w.settle()
		a := w.nodes["a"]
		must.Succeed(t, a.disk.Delete(t.Context(), []fs.BlobID{list[0].id, list[1].id}))
		w.nodes["b"].down.Store(true)
		w.nodes["c"].down.Store(true)
		a.keeper.env.InspectEvery = 24 * time.Hour
		go a.keeper.inspector.Run(t.Context())
		time.Sleep(time.Hour) // the next inspection is 25 minutes away
		wantDamaged(t, a.keeper, 2)
		w.nodes["b"].down.Store(false)
		time.Sleep(time.Minute)
		wantDamaged(t, a.keeper, 0)
	})
}

func TestNodeThatLacksACopyOfAnEarlyPage_IsNotWhole(t *testing.T) {
	w := newWorld(t, six[:3]...)
	defer w.close()
	all := written(w, w.newWriter(), 600, six[:3]...)
	w.settle()
	for _, n := range w.nodes {
		must.Succeed(t, n.disk.Delete(t.Context(), []fs.BlobID{all[0].id}))
	}
	k := w.nodes["a"].keeper
	for _, alsoLost := range [][]fs.BlobID{nil, {all[599].id}} { // the last page has no gap, or one that heals
		must.Succeed(t, w.nodes["a"].disk.Delete(t.Context(), alsoLost))
		k.Inspect()
		must.Succeed(t, k.inspectOnce(t.Context()))
		if c := k.Counts(); c.Whole != 0 {
			t.Errorf("also lost %v: %+v", alsoLost, c)
		}
	}
}

// The search has seen a damaged copy. That copy is healed now, and too much of its stripe has rotted since.
func TestSearch_FindsACodedBlobThatWasHealedMeanwhile(t *testing.T) {
	w, ids := newStripe(t)
	w.nodes["b"].disk.Damage(ids[1], 3)
	w.nodes["c"].disk.Damage(ids[2], 3)
	env := w.nodes["a"].keeper.env
	b, _, err := env.Catalog.Blob(t.Context(), ids[0])
	must.Succeed(t, err)
	if _, err := env.ReadToHeal(t.Context(), b, fs.ErrCorrupt); err != nil || env.Unreadable.Has(b.ID) {
		t.Errorf("the blob counts as unreadable: %t, %v", env.Unreadable.Has(b.ID), err)
	}
}

// Node c has given up its copy while its disk was away. The stripe has too few blobs without that copy.
func TestSearch_ComputesABlobFromAnUnlistedCopyOfItsStripe(t *testing.T) {
	w, ids := newStripe(t)
	w.nodes["b"].down.Store(true)
	w.nodes["d"].down.Store(true)
	must.Succeed(t, w.nodes["c"].GiveUpReplicas(t.Context(), ids[2:3]))
	env, info := w.nodes["a"].keeper.env, blobOf(ids[1]).Info(w.replicas(ids[1]))
	if _, err := env.ReadWhole(t.Context(), "repair.read", &info, true, ""); err != nil || env.Unreadable.Has(info.ID) {
		t.Errorf("the blob counts as unreadable: %t, %v", env.Unreadable.Has(info.ID), err)
	}
}

func TestLostBlob_DoesNotCountAsUnmovableWithoutADrain(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	id, k := written(w, w.newWriter(), 1, "a", "b")[0].id, w.nodes["a"].keeper
	k.env.Unreadable.Add(id, k.env.Unreadable.Refresh())
	k.repairer.Round(t.Context())
	if got := k.Relocation(); got.Unmovable != 0 || !strings.Contains(got.Obstacles, "intact copy") {
		t.Errorf("%+v", got)
	}
}
