package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/test/must"
)

// countingStore counts the copies that it is told to compress or decompress.
type countingStore struct {
	LocalStore
	n int
}

func (s *countingStore) Compress(ctx context.Context, ids []fs.BlobID, on bool) error {
	s.n += len(ids)
	return s.LocalStore.Compress(ctx, ids, on)
}

// The keepers are not restarted, so they must notice each change of a policy.
func TestCompress_FollowsThePolicyOfTheBlob(t *testing.T) {
	withEachCatalog(t, func(t *testing.T, from metadataAt) {
		synctest.Test(t, func(t *testing.T) { testCompressFollowsThePolicy(t, from) })
	})
}

func testCompressFollowsThePolicy(t *testing.T, from metadataAt) {
	w := newWorldWith(t, from, "a", "b", "c")
	defer w.close()
	disk := &countingStore{LocalStore: w.nodes["b"].disk}
	w.nodes["b"].keeper.env.Store = disk
	old := written(w, w.newWriter(), 5, "a", "b", "c")
	w.round()
	if disk.n > 0 {
		t.Errorf("without a policy, %d copies were compressed or decompressed", disk.n)
	}
	for _, compress := range []string{fs.PolicyOn, fs.PolicyOff, fs.PolicyOn} {
		w.setPolicy(fs.Policy{Compress: compress})
		disk.n = 0
		for range 3 {
			time.Sleep(2 * time.Second) // an Overview is used again for a second
			w.round()
		}
		if err := w.settled(); err != nil {
			t.Error(err)
		}
		if disk.n != len(old) {
			t.Errorf("compression %s: the store was told so for %d copies, want %d, once each", compress, disk.n, len(old))
		}
	}
	for event, report := range map[string]func(){"a move": w.nodes["b"].keeper.Moved, "a disk's return": w.nodes["b"].keeper.Inspect} {
		disk.n = 0
		report()
		time.Sleep(time.Minute)
		w.round()
		if disk.n != len(old) {
			t.Errorf("after %s, the store was told about %d copies, want %d", event, disk.n, len(old))
		}
	}
}

// A copy that becomes live is compressed without a pass over all others.
func TestCompress_TakesNewCopiesAtOnce(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	p := w.newWriter().prepare(0, w.ids)
	p.decide()
	w.setPolicy(fs.Policy{Compress: fs.PolicyOn})
	n := w.nodes["b"]
	if err := n.keeper.settler.SettleDecided(t.Context(),
		reconcile.Decision{Tx: blob.Tx{ID: p.tx, Epoch: p.m.session.Epoch}, Blobs: []fs.BlobID{p.id}}); err != nil {
		t.Fatal(err)
	}
	if len(n.keeper.compressor.Queue) != 1 {
		t.Fatal("nothing waits for the compress loop")
	}
	if err := n.keeper.compressor.Apply(t.Context(), <-n.keeper.compressor.Queue); err != nil || !n.disk.Compressed(p.id) {
		t.Errorf("the new copy is not compressed: %v", err)
	}
}

func TestCompress_MakesUpForACopyThatItHasSkipped(t *testing.T) {
	for _, cause := range []string{"full queue", "full disk", "full disk and failed pass"} {
		w := newWorld(t, "a", "b", "c")
		p, n := w.newWriter().prepare(0, w.ids), w.nodes["b"]
		p.decide()
		w.setPolicy(fs.Policy{Compress: fs.PolicyOn})
		must.Succeed(t, n.keeper.compressAll(t.Context())) // the copy is still staged
		for queue := n.keeper.compressor.Queue; cause == "full queue" && len(queue) < cap(queue); {
			queue <- reconcile.Recoding{}
		}
		must.Succeed(t, n.keeper.settler.Sweep(t.Context()))
		if cause != "full queue" {
			n.failOnDisk("compress", fs.ErrNoSpace)
			if n.keeper.compressAll(t.Context()) == nil {
				t.Error("the error is not reported")
			}
			n.failOnDisk("compress", nil)
		}
		if cause == "full disk and failed pass" {
			n.failOnDisk("list", errLost)
			if n.keeper.compressAll(t.Context()) == nil {
				t.Error("the error is not reported")
			}
			n.failOnDisk("list", nil)
		}
		if must.Succeed(t, n.keeper.compressAll(t.Context())); !n.disk.Compressed(p.id) {
			t.Errorf("%s: the copy is not compressed", cause)
		}
		w.close()
	}
}

// withoutChangeLog is a catalog that does not know which blobs have changed their policy.
type withoutChangeLog struct{ catalog.Catalog }

func (c withoutChangeLog) Judge(ctx context.Context, copies *catalog.Copies) (*catalog.Judgment, error) {
	return c.Catalog.Judge(ctx, &catalog.Copies{Node: copies.Node, List: copies.List})
}

func TestCompress_ChecksAllCopiesIfTheChangeLogHasAGap(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
	n.keeper.env.Catalog = withoutChangeLog{n.keeper.env.Catalog}
	for _, compress := range []string{fs.PolicyOff, fs.PolicyOn} {
		w.setPolicy(fs.Policy{Compress: compress})
		must.Succeed(t, n.keeper.compressAll(t.Context()))
	}
	if !n.disk.Compressed(id) {
		t.Error("the copy is not compressed")
	}
}
