package virtual

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestSnapshot_IsRemovedOnlyAfterTheKernelHasDroppedItsName(t *testing.T) {
	for name, failover := range map[string]bool{"one leader": false, "a new leader": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cluster := t.Context(), must.Get(memleader.New(memleader.Config{}))
				defer cluster.Close()
				engine := must.Get(vfs.New(ctx, vfs.Config{}, cluster.Mount(nil), memstore.New(memstore.Config{Node: "n"})))
				defer func() { must.Succeed(t, engine.Close(ctx)) }()
				must.Succeed(t, cluster.CreateSnapshot(ctx, "nightly", 1))
				conn := protocol.NewConn(engine, -1, slog.New(slog.DiscardHandler))
				d := Wrap(conn, fuse.NewDefaultRawFileSystem(), &Config{})

				lookup := func() (dropped time.Time, found bool) {
					var entry fuse.EntryOut
					st := d.Lookup(nil, &fuse.InHeader{NodeId: conn.NodeOf(fs.RootIno.In(fs.SnapshotList))}, "nightly", &entry)
					return time.Now().Add(entry.EntryTimeout()), st.Ok()
				}
				must.Succeed(t, cluster.CreateSnapshot(ctx, "other", 2))
				time.Sleep(time.Minute)
				dropped, found := lookup()
				must.Succeed(t, cluster.RemoveSnapshot(ctx, "other"))
				if !found || time.Until(dropped) <= 0 {
					t.Fatalf("found: %v; the name is not cached, or the removal of another snapshot has waited", found)
				}
				if failover {
					must.Succeed(t, cluster.Failover())
				}

				var reader sync.WaitGroup
				reader.Go(func() {
					time.Sleep(fs.SnapshotNameValid / 2)
					if _, found := lookup(); found {
						t.Error("a lookup during the removal has found the name")
					}
				})
				must.Succeed(t, cluster.RemoveSnapshot(ctx, "nightly"))
				if left := time.Until(dropped); left > 0 {
					t.Errorf("the name leads to the removed snapshot for another %v", left)
				}
				reader.Wait()
			})
		})
	}
}
