package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/fs"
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
