package virtual

import (
	"log/slog"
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

func TestNameOfARemovedSnapshot_IsGivenAgainOnlyAfterTheKernelHasDroppedIt(t *testing.T) {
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

				var entry fuse.EntryOut
				st := d.Lookup(nil, &fuse.InHeader{NodeId: conn.NodeOf(fs.RootIno.In(fs.SnapshotList))}, "nightly", &entry)
				if !st.Ok() || entry.EntryTimeout() == 0 {
					t.Fatalf("lookup: %v, cached for %v", st, entry.EntryTimeout())
				}
				dropped := time.Now().Add(entry.EntryTimeout())
				must.Succeed(t, cluster.RemoveSnapshot(ctx, "nightly"))
				must.Succeed(t, cluster.CreateSnapshot(ctx, "other", 2))
				if time.Until(dropped) <= 0 {
					t.Fatal("a snapshot with another name has waited")
				}
				if failover {
					must.Succeed(t, cluster.Failover())
				}
				must.Succeed(t, cluster.CreateSnapshot(ctx, "nightly", 3))
				if left := time.Until(dropped); left > 0 {
					t.Errorf("the name leads to the removed snapshot for another %v", left)
				}
			})
		})
	}
}
