package kernelcache

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// newEngine returns a file system in memory.
func newEngine(t testing.TB) *vfs.FS {
	t.Helper()
	cluster, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	engine, err := vfs.New(context.Background(), vfs.Config{}, cluster.Mount(nil), memstore.New(memstore.Config{Node: "n"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(engine.Close(context.Background()), cluster.Check()); err != nil {
			t.Error(err)
		}
	})
	return engine
}

// kernel counts what it is told to drop, and returns status.
type kernel struct {
	mu      sync.Mutex
	dropped map[uint64]int
	raised  []uint64 // the sizes
	status  fuse.Status
}

func (k *kernel) InodeNotify(node uint64, _, _ int64) fuse.Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropped[node]++
	return k.status
}

func (k *kernel) count(ino fs.Ino) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.dropped[uint64(ino)]
}

func (k *kernel) RaiseSize(_, size uint64) fuse.Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.raised = append(k.raised, size)
	return k.status
}

// newFile returns a Cache with one new, open file, as after a CREATE.
func newFile(t *testing.T) (*Cache, *kernel, fs.Attr, *vfs.Handle) {
	t.Helper()
	engine := newEngine(t)
	for valid := time.Duration(0); valid == 0; { // until the leader grants leases
		var err error
		if _, valid, err = engine.GetattrFor(t.Context(), fs.RootIno); err != nil {
			t.Fatal(err)
		}
	}
	a, h, err := engine.Create(t.Context(), vfs.Caller{}, fs.RootIno, "f", 0o644, unix.O_RDWR|unix.O_EXCL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Release)
	k := &kernel{dropped: make(map[uint64]int)}
	c := New(protocol.NewConn(engine, -1, slog.New(slog.DiscardHandler)), k)
	t.Cleanup(c.Close)
	c.Opened(&a, true)
	c.Emptied(a.Ino)
	return c, k, a, h
}
