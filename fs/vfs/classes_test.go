package vfs

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// classCounter counts the requests to a store by the class of disks that they name.
type classCounter struct {
	Blobs
	mu     sync.Mutex
	counts map[string]int
}

func (c *classCounter) count(request string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[request]++
}

func (c *classCounter) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	c.count("stage " + b.Class)
	return c.Blobs.Stage(ctx, tx, b)
}

func (c *classCounter) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	c.count("get " + info.WantedClass)
	return c.Blobs.Get(ctx, info, off, n)
}

func (c *classCounter) take() (counts map[string]int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts, c.counts = c.counts, map[string]int{}
	return counts
}

func countingClasses(t *testing.T) (*world, *classCounter) {
	w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}})
	c := &classCounter{Blobs: w.store, counts: map[string]int{}}
	w.wrapBlobs = func(Blobs) Blobs { return c }
	return w, c
}

func TestFilesOfDifferentClasses_ShareNoBlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, requests := countingClasses(t)
		m := w.leased(t, Config{})
		dirs := []fs.Ino{m.mkdir(fs.RootIno, "fast"), m.mkdir(fs.RootIno, "slow"), fs.RootIno}
		must.Succeed(t, m.Sync(ctxT(t)))
		must.Succeed(t, w.meta.SetPolicy("/fast", fs.Policy{Class: fs.ClassSSD}))
		must.Succeed(t, w.meta.SetPolicy("/slow", fs.Policy{Class: fs.ClassHDD}))
		time.Sleep(5 * time.Second)
		for i := range 9 {
			_, h, err := m.Create(ctxT(t), Caller{}, dirs[i%3], fmt.Sprint(i), 0o644, rw)
			must.Succeed(t, err)
			h.mustWrite(t, pattern(1, 100_000), 0)
			h.Release()
		}
		must.Succeed(t, m.Sync(ctxT(t)))
		if got := requests.take(); !maps.Equal(got, map[string]int{"stage ssd": 1, "stage hdd": 1, "stage ": 1}) {
			t.Errorf("the requests are %v, want one blob of each class", got)
		}
	})
}

func TestRenamedFile_NamesItsClassInTheFlushOfTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, requests := countingClasses(t)
		must.Succeed(t, w.meta.SetPolicy("/", fs.Policy{Class: fs.ClassSSD}))
		m := w.leased(t, Config{})
		m.create("new").mustWrite(t, pattern(1, 100_000), 0)
		must.Succeed(t, m.Rename(ctxT(t), fs.RootIno, "new", fs.RootIno, "f", 0))
		must.Succeed(t, m.Sync(ctxT(t)))
		if got := requests.take(); !maps.Equal(got, map[string]int{"stage ssd": 1}) {
			t.Errorf("the requests are %v", got)
		}
	})
}

// The extents of a small file come with its inode, and those of a large one with a layout.
func TestWritersAndReaders_KnowTheClassOfTheRootsPolicy(t *testing.T) {
	for _, size := range []int{70_000, 3 << 20} {
		synctest.Test(t, func(t *testing.T) {
			w, requests := countingClasses(t)
			must.Succeed(t, w.meta.SetPolicy("/", fs.Policy{Class: fs.ClassSSD}))
			content := pattern(1, size)
			w.leased(t, Config{BlobSize: 128 << 10}).stored("f", content)
			w.leased(t, Config{}).open("f", rw).mustBe(t, content)
			if got := requests.take(); len(got) != 2 || got["stage ssd"] == 0 || got["get ssd"] == 0 {
				t.Errorf("the requests for %d bytes are %v", size, got)
			}
		})
	}
}
