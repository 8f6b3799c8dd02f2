package virtual

import (
	"context"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// cycling is a leader whose snapshots can get later numbers with the same slots.
type cycling struct {
	fs.Meta
	cycle atomic.Uint64
}

func (c *cycling) Readdir(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	l, err := c.Meta.Readdir(ctx, dir, after, limit)
	for i := range l.Entries {
		l.Entries[i].Cookie += fs.Cookie(c.cycle.Load()) * fs.Cookie(fs.SnapshotList+1)
	}
	return l, err
}

func TestNodeOfARemovedSnapshot_DoesNotReachALaterOneInItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), must.Get(memleader.New(memleader.Config{}))
		defer cluster.Close()
		leader := &cycling{Meta: cluster.Mount(nil)}
		engine := must.Get(vfs.New(ctx, vfs.Config{}, leader, memstore.New(memstore.Config{Node: "n"})))
		defer func() { must.Succeed(t, engine.Close(ctx)) }()
		must.Get(engine.Mkdir(ctx, vfs.Caller{}, fs.RootIno, "d", 0o755))
		must.Succeed(t, cluster.CreateSnapshot(ctx, "s", 1))
		d := Wrap(protocol.NewConn(engine, -1, slog.New(slog.DiscardHandler)), fuse.NewDefaultRawFileSystem(),
			&Config{SnapshotDirs: true})
		lookup := func(node uint64, name string, want syscall.Errno) (out fuse.EntryOut) {
			t.Helper()
			if got := d.Lookup(nil, &fuse.InHeader{NodeId: node}, name, &out); got != fuse.Status(want) {
				t.Fatalf("lookup of %q: %v, want %v", name, got, want)
			}
			return out
		}
		list := uint64(fs.RootIno.In(fs.SnapshotList))
		cwd := lookup(list, "s", 0)
		time.Sleep(pastValid)
		exported := lookup(cwd.NodeId, "d", 0)
		d.Forget(exported.NodeId, 1)

		leader.cycle.Add(1)
		time.Sleep(pastValid)
		lookup(cwd.NodeId, "d", syscall.ESTALE)
		if lookup(exported.NodeId, ".", 0).Generation == exported.Generation || lookup(list, "s", 0).Generation == cwd.Generation {
			t.Error("the kernel cannot tell the new inodes from the old ones")
		}
		lookup(cwd.NodeId, "d", 0) // the node id now means the new inode
	})
}

func TestListed_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l listed
		l.add(1, []fs.Dirent{{Name: "a", Attr: fs.Attr{Ino: 2}, NoXattrs: true}})
		for _, want := range []bool{true, false} {
			_, named := l.lookup(1, "a")
			_, known := l.attr(2)
			if named != want || known != want || l.isBare(2) != want {
				t.Errorf("name: %v, attributes: %v; want %v", named, known, want)
			}
			time.Sleep(pastValid)
		}
	})
}
