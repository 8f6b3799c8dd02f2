package replica

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/memstore"
	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/test/must"
)

func TestSuspect_IsReplacedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		list := written(w, w.newWriter(), 2, w.ids...)
		n := w.nodes["b"]
		k, err := StartKeeper(n.keeper.env.KeeperConfig)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // the first scrub is over
		n.disk.Damage(list[1].id, 3)
		k.Suspect(list[0].id) // nothing is wrong with this one
		k.Suspect(list[1].id)
		synctest.Wait()
		if c := k.Counts(); c.Healed != 1 || !n.intact(list[1].id) {
			t.Errorf("counts %+v; the copy is intact: %v", c, n.intact(list[1].id))
		}
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
}

// slowStore needs a second for each Get.
type slowStore struct{ *memstore.Store }

func (s slowStore) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	time.Sleep(time.Second)
	return s.Store.Get(ctx, info, off, n)
}

// A machine runs for some hours a day. Its copies must be checked all the same.
func TestScrub_RepeatsAPageThatARestartHasInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		list, n := written(w, w.newWriter(), 20, w.ids...), w.nodes["b"]
		last, cfg := list[len(list)-1].id, n.keeper.env.KeeperConfig
		cfg.ScrubFile, cfg.Store = filepath.Join(t.TempDir(), "scrub"), slowStore{n.disk}
		n.disk.Damage(last, 3)
		for restarts, uptime := range []time.Duration{5 * time.Second, time.Minute} {
			k, err := StartKeeper(cfg)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(uptime)
			if err := k.Close(); err != nil || n.intact(last) != (restarts > 0) {
				t.Fatalf("after %d restarts, the last copy is intact: %t, %v", restarts, n.intact(last), err)
			}
		}
	})
}

// lateCatalog begins with a page that has no blob of the node, as for a node that has joined late.
type lateCatalog struct{ catalog.Catalog }

func (c lateCatalog) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*catalog.Page, error) {
	page, err := c.Catalog.Expected(ctx, node, after)
	if err == nil && after.IsZero() {
		page.Last, page.Blobs, page.End = page.Blobs[0].ID, nil, false
	}
	return page, err
}

func TestScrub_GoesOnAfterAPageWithoutBlobsOfItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		last, n := written(w, w.newWriter(), 2, w.ids...)[1].id, w.nodes["b"]
		cfg := n.keeper.env.KeeperConfig
		cfg.Catalog = lateCatalog{cfg.Catalog}
		n.disk.Damage(last, 3)
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := k.Close(); err != nil || !n.intact(last) {
			t.Errorf("the copy on the second page is intact: %t, %v", n.intact(last), err)
		}
	})
}

func TestScrub_ContinuesAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		list := written(w, w.newWriter(), 3*512, w.ids...)
		last := list[len(list)-1].id
		n := w.nodes["b"]
		cfg := n.keeper.env.KeeperConfig
		cfg.ScrubFile = filepath.Join(t.TempDir(), "scrub")
		cfg.Store = slowStore{n.disk} // the whole takes about 26 minutes
		began := time.Now()
		for day := 0; ; day++ {
			k, err := StartKeeper(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if day == 0 {
				n.disk.Damage(last, 3)
			}
			time.Sleep(10 * time.Minute)
			if err := k.Close(); err != nil {
				t.Error(err)
			}
			if n.intact(last) {
				break
			}
			if day > 10 {
				t.Fatal("the last copy was not checked within eleven days")
			}
			time.Sleep(24*time.Hour - 10*time.Minute)
		}
		if took := time.Since(began); took < 24*time.Hour {
			t.Errorf("the scrub took only %v, so no restart interrupted it", took)
		}
	})
}

type compressingStore struct{ *memstore.Store }

func (s compressingStore) Usage(ctx context.Context) (blob.Usage, error) {
	u, err := s.Store.Usage(ctx)
	u.UsedBytes, u.Content = 100<<20, 1<<40
	return u, err
}

func TestScrubOfCompressedBlobs_IsFastEnoughForTheirContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		cfg := w.nodes["b"].keeper.env.KeeperConfig
		cfg.Store = compressingStore{w.nodes["b"].disk}
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		synctest.Wait()
		if speed := float64(k.scrubber.Rate.Limit()); speed*k.env.ScrubEvery.Seconds() < 1<<40 {
			t.Errorf("the scrub reads %.0f bytes per second", speed)
		}
	})
}

func TestScrub_OnDemand_BeginsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		p := written(w, w.newWriter(), 1, w.ids...)[0]
		n := w.nodes["b"]
		k, err := StartKeeper(n.keeper.env.KeeperConfig)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		time.Sleep(time.Hour)
		n.disk.Damage(p.id, 3)
		time.Sleep(time.Hour)
		if n.intact(p.id) {
			t.Fatal("the next scrub has begun already")
		}
		k.Scrub()
		synctest.Wait()
		if !n.intact(p.id) {
			t.Error("the damage was not found")
		}
	})
}

// hugeStore claims to have 200 TB. Each Get takes a second.
type hugeStore struct{ slowStore }

func (hugeStore) Usage(context.Context) (blob.Usage, error) {
	return blob.Usage{UsedBytes: 200e12}, nil
}

func TestScrubOfALargeNode_IsFastEnoughOrOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		written(w, w.newWriter(), 100, w.ids...)
		cfg := w.nodes["b"].keeper.env.KeeperConfig
		cfg.Store, cfg.ScrubFile = hugeStore{slowStore{w.nodes["b"].disk}}, filepath.Join(t.TempDir(), "scrub")
		saved := fmt.Sprintf(`{"Began":%q}`, time.Now().Add(-8*24*time.Hour).Format(time.RFC3339))
		if err := os.WriteFile(cfg.ScrubFile, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		k, err := StartKeeper(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = k.Close() }()
		synctest.Wait()
		if speed := float64(k.scrubber.Rate.Limit()); speed*cfg.ScrubEvery.Seconds() < 200e12 || !k.Counts().ScrubOverdue {
			t.Errorf("the scrub reads %.0f bytes per second; %+v", speed, k.Counts())
		}
		time.Sleep(10 * time.Second) // for this scrub and the next; one reader would need 200
		if c := k.Counts(); c.ScrubDone != 1 || c.ScrubOverdue {
			t.Errorf("after ten seconds: %+v", c)
		}
	})
}

func TestDamage_ThatCannotBeHealedAtOnce_IsHealedByTheNextInspection(t *testing.T) {
	w, ids := newStripe(t)
	a := w.nodes["a"]
	a.disk.Damage(ids[0], 3)
	w.nodes["b"].down.Store(true)
	w.nodes["c"].down.Store(true)
	if err := a.keeper.inspectAndScrub(t.Context()); err != nil || a.intact(ids[0]) {
		t.Fatalf("with too few nodes: %v; the copy is intact: %v", err, a.intact(ids[0]))
	}
	w.nodes["b"].down.Store(false)
	a.pool.RecordFailure("b", fs.ErrUnavailable) // a has not noticed yet that b is back
	if err := a.keeper.inspectOnce(t.Context()); err != nil || !a.intact(ids[0]) {
		t.Errorf("the copy is still damaged: %v", err)
	}
}

func TestScrub_PausesIfTheMetadataIsOlderAfterARestart(t *testing.T) {
	w := newWorld(t, six...)
	defer w.close()
	scrubber, s := w.nodes["a"].keeper.scrubber, reconcile.Scrub{}
	s.At.Index = 1000
	if err := scrubber.ScrubPage(t.Context(), &s); err == nil || s.Done {
		t.Errorf("the scrub has ended by old metadata: %v", err)
	}
	if err := scrubber.ScrubPage(t.Context(), &s); err != nil || !s.Done {
		t.Errorf("the scrub does not go on after its pause: %v", err)
	}
}

func TestScrub_FollowsOneThatBeganWhileTheClockWasAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
		n.disk.Damage(id, 3)
		cfg := n.keeper.env.KeeperConfig
		cfg.ScrubFile = filepath.Join(t.TempDir(), "scrub")
		must.Succeed(t, os.WriteFile(cfg.ScrubFile, []byte(`{"Began":"2100-01-01T00:00:00Z","Done":true}`), 0o600))
		k := must.Get(StartKeeper(cfg))
		time.Sleep(time.Minute)
		if err := k.Close(); err != nil || !n.intact(id) {
			t.Errorf("the copy is intact: %t, %v", n.intact(id), err)
		}
	})
}

func TestScrub_DoesNotCountAPageThatItHasNotChecked(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	written(w, w.newWriter(), 1, w.ids...)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.nodes["a"].failOnDisk("list", fs.ErrUnavailable) // a disk is being opened
	w.nodes["b"].onDisk("get", func() error { cancel(); return nil })
	for _, id := range six[:2] {
		var s reconcile.Scrub
		if err := w.nodes[id].keeper.scrubber.ScrubPage(ctx, &s); err == nil || s.Done {
			t.Errorf("node %s: %+v, %v", id, s, err)
		}
	}
}
