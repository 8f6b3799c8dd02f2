package compact

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/size"
)

// cluster is metadata with one node, and the Files that a Compactor gets.
type cluster struct {
	t       *testing.T
	kv      *stampedStore
	index   uint64
	session fs.Session
	mu      sync.Mutex // for Local and Repack
	follows bool       // the node does not lead
	asked   int        // how often Leader was called
	remaps  bool       // Repack changes the files
	moved   [][]state.MappedExtent
	fail    func() error // what Repack does
	paused  func()       // if not nil, it is called before each page but the first
}

func newCluster(t *testing.T, level uint64) *cluster {
	c := &cluster{t: t, kv: &stampedStore{Memory: state.NewMemory(), written: map[string]uint64{}}, fail: func() error { return nil }}
	c.do(&command.Init{Cluster: "c", Replicas: 1, MinReplicas: 1, InlineMax: 4096, SessionTimeout: 1,
		Founders: []fs.NodeInfo{{ID: "n", Addr: "a"}}})
	c.do(&command.RaiseLevel{Level: level})
	c.session = c.do(&command.OpenSession{}).Session
	c.do(&command.AllocInos{Session: c.session.ID, Epoch: c.session.Epoch, N: 20_000})
	return c
}

func (c *cluster) do(cmd command.Command) state.Reply {
	c.t.Helper()
	c.index++
	c.kv.index = c.index
	a, err := state.Apply(c.kv, c.index, cmd)
	if err != nil || a.Err != fs.CodeOK || a.Tx != nil && a.Tx.Err != fs.CodeOK {
		c.t.Fatalf("%T: %+v, %v", cmd, a, err)
	}
	return a
}

func (c *cluster) tx(blobs []fs.BlobInfo, ops ...fs.Op) {
	c.t.Helper()
	c.do(&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: c.session.ID, Seq: c.index}, Epoch: c.session.Epoch, Ops: ops,
		Blobs: blobs, Replicas: 1}})
}

// sparse creates a file with one byte of a blob of 4 MiB.
func (c *cluster) sparse(ino fs.Ino) {
	c.t.Helper()
	info := fs.BlobInfo{ID: fs.BlobID{Session: c.session.ID, Counter: uint64(ino)}, Length: fs.BlobMax,
		Replicas: []fs.NodeID{"n"}}
	c.tx([]fs.BlobInfo{info}, &fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular},
		&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 1, Blob: info.ID}}})
}

// full creates a file that is all of a blob.
func (c *cluster) full(ino fs.Ino) {
	c.t.Helper()
	info := fs.BlobInfo{ID: fs.BlobID{Session: c.session.ID, Counter: uint64(ino)}, Length: 10, Replicas: []fs.NodeID{"n"}}
	c.tx([]fs.BlobInfo{info}, &fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular},
		&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 10, Blob: info.ID}}})
}

func (c *cluster) Leader() (uint64, bool) {
	if c.asked++; c.asked > 1 && c.paused != nil {
		c.paused()
	}
	return 1, !c.follows
}

func (c *cluster) Local(fn func(state.View, uint64) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fn(state.NewView(c.kv), c.index)
}

func (c *cluster) Repack(_ context.Context, list []state.MappedExtent) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moved = append(c.moved, list)
	if err := c.fail(); err != nil {
		return 0, err
	}
	if c.remaps {
		c.remap(list)
	}
	return sizeOf(list).bytes, nil
}

func (c *cluster) round() (uint64, error) { return c.compactor().Round(c.t.Context()) }

func (c *cluster) compactor() *Compactor {
	return New(Config{Meta: c, Files: func(context.Context) (Files, error) { return c, nil }})
}

func TestRound_LooksAtAllFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		for ino := fs.Ino(2); ino < 2*pageExtents+10; ino++ {
			if ino%1000 == 0 {
				c.sparse(ino)
			} else {
				c.full(ino)
			}
		}
		if moved, err := c.round(); moved != 2 || err != nil || len(c.moved) != 1 {
			t.Errorf("%d bytes were moved, %v, to %d blobs, want 2 in one", moved, err, len(c.moved))
		}
	})
}

// Storage nodes read a whole chunk for each of the bytes that are left.
func TestRound_ReadsNoMoreThanItMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		const files = 512
		for ino := fs.Ino(2); ino < 2+files; ino++ {
			c.sparse(ino)
		}
		start := time.Now()
		if moved, err := c.round(); moved != files || err != nil {
			t.Errorf("%d bytes were moved, %v", moved, err)
		}
		const atOnce = fs.BlobMax
		want := time.Duration(files*blob.ChunkSize-atOnce) * time.Second / (16 << 20)
		if took := time.Since(start); took < want {
			t.Errorf("the round took %v, want at least %v", took, want)
		}
	})
}

func TestRun_WaitsForChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		c.sparse(2)
		c.remaps = true
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go New(Config{Meta: c, Files: func(context.Context) (Files, error) { return c, nil }, Every: time.Minute,
			Logger: slog.New(slog.DiscardHandler)}).Run(ctx)
		for range 2 {
			c.moved = nil
			c.sparse(fs.Ino(3 + c.asked))
			time.Sleep(10 * time.Hour)
			synctest.Wait()
			if len(c.moved) != 1 {
				t.Errorf("after one change, data was moved %d times in ten hours", len(c.moved))
			}
		}
	})
}

func TestRound_NeedsTheLeaderAndTheFeatureLevel(t *testing.T) {
	old := newCluster(t, 1)
	old.sparse(2)
	follower := newCluster(t, state.NewestLevel)
	follower.sparse(2)
	follower.follows = true
	for _, c := range []*cluster{old, follower} {
		if moved, err := c.round(); moved != 0 || err != nil || c.moved != nil {
			t.Errorf("%d bytes were moved, %v", moved, err)
		}
	}
}

// The last file of a page is overwritten before the next page is read.
func TestRound_MovesNoByteTwiceIfAFileChangesBetweenTwoPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		last := fs.Ino(pageExtents)
		for ino := fs.Ino(2); ino < last; ino++ {
			c.full(ino)
		}
		inline := func(off uint64) fs.Extent { return fs.Extent{Off: off, Len: 4000, Data: make([]byte, 4000)} }
		c.tx(nil, &fs.Create{Parent: fs.RootIno, Name: "last", Ino: last, Type: fs.TypeRegular},
			&fs.Write{Ino: last, Extents: []fs.Extent{inline(0), inline(4000)}})
		c.paused = func() {
			c.paused = nil
			c.tx(nil, &fs.Write{Ino: last, Extents: []fs.Extent{inline(7000), inline(11_000), inline(15_000)}})
		}
		if _, err := c.round(); err != nil || len(c.moved) != 1 {
			t.Fatalf("%d blobs, %v", len(c.moved), err)
		}
		end := uint64(0)
		for _, e := range c.moved[0] {
			if e.Off < end {
				t.Errorf("the extent [%d, %d) is moved after another one that ends at %d", e.Off, e.End(), end)
			}
			end = e.End()
		}
		if len(c.moved[0]) != 4 {
			t.Errorf("%d extents were moved, want 2 from each page", len(c.moved[0]))
		}
	})
}

// While a batch is collected, one of its files is removed, and the blob deleted.
func TestRound_LeavesOutWhatIsGone(t *testing.T) {
	c := newCluster(t, state.NewestLevel)
	c.sparse(2)
	c.sparse(3)
	list, err := state.NewView(c.kv).MappedExtents(0, 0, 10)
	if err != nil || len(list) != 2 {
		t.Fatal(list, err)
	}
	c.tx(nil, &fs.Setattr{Ino: 2, Set: fs.SetSize})
	if list, err = New(Config{Meta: c}).present(list); err != nil || len(list) != 1 || list[0].Ino != 3 {
		t.Errorf("%+v, %v; want only the extent of inode 3", list, err)
	}
}

func TestRound_GoesOnAfterAFailureAndGivesUpAfterMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		for ino := range fs.Ino(2 * failuresMax * batchExtents) {
			if ino >= 2 {
				c.sparse(ino)
			}
		}
		broken := errors.New("broken")
		c.fail = func() error {
			if len(c.moved) == 2 {
				return broken
			}
			return nil
		}
		if _, err := c.round(); !errors.Is(err, broken) || len(c.moved) != 2*failuresMax {
			t.Errorf("after one failure: %d blobs, %v", len(c.moved), err)
		}
		c.moved, c.fail = nil, func() error { return broken }
		if _, err := c.round(); !errors.Is(err, broken) || len(c.moved) != failuresMax {
			t.Errorf("if everything fails: %d blobs, %v", len(c.moved), err)
		}
	})
}

// The data of the first files cannot be moved, and stays so.
func TestRound_BeginsWhereTheLastOneGaveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, state.NewestLevel)
		bad := fs.Ino(failuresMax * batchExtents)
		for ino := fs.Ino(2); ino < bad+2*batchExtents; ino++ {
			c.sparse(ino)
		}
		c.fail = func() error {
			if c.moved[len(c.moved)-1][0].Ino < bad {
				return fs.ErrUnavailable
			}
			return nil
		}
		compactor := c.compactor()
		if moved, err := compactor.Round(t.Context()); moved != 0 || !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the first round has moved %d bytes, %v", moved, err)
		}
		if moved, err := compactor.Round(t.Context()); moved == 0 || err != nil {
			t.Errorf("the second round has moved %d bytes, %v", moved, err)
		}
		c.moved = nil
		if _, err := compactor.Round(t.Context()); !errors.Is(err, fs.ErrUnavailable) || c.moved[0][0].Ino != 2 {
			t.Errorf("the third round has begun with inode %d, %v; want the first file", c.moved[0][0].Ino, err)
		}
	})
}

// slowFiles takes as long for each batch as a lane may read for it.
type slowFiles struct{}

func (slowFiles) Repack(ctx context.Context, list []state.MappedExtent) (uint64, error) {
	return sizeOf(list).bytes, retry.Sleep(ctx, time.Second/4)
}

func TestSize_CompactionKeepsUpWithTheNodes(t *testing.T) {
	size.Flat(t, size.N(1, 10), "nodes", func(nodes int) (costs size.Costs) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, state.NewestLevel)
			for n := 1; n < nodes; n++ {
				c.do(&command.PutNode{Node: fs.NodeInfo{ID: fs.NodeID(fmt.Sprint(n))}, Storing: true})
			}
			const half, filesPerNode = fs.BlobMax / 2, 16
			for ino := fs.Ino(2); ino < fs.Ino(2+filesPerNode*nodes); ino++ {
				c.sparse(ino)
				id := fs.BlobID{Session: c.session.ID, Counter: uint64(ino)}
				c.tx(nil, &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: half, Blob: id}}})
			}
			began := time.Now()
			files := func(context.Context) (Files, error) { return slowFiles{}, nil }
			moved, err := New(Config{Meta: c, Files: files}).Round(t.Context())
			if err != nil || moved != uint64(filesPerNode*nodes)*half {
				t.Errorf("%d bytes were moved, %v", moved, err)
			}
			costs = size.Costs{"simulated seconds to compact 32 MiB for each node": time.Since(began).Seconds()}
		})
		return costs
	})
}

func TestRound_IsDueAgainWithoutChangesOnlyAfterAFailure(t *testing.T) {
	c := newCluster(t, state.NewestLevel)
	c.sparse(2)
	compactor := c.compactor()
	for _, failure := range []error{fs.ErrUnavailable, nil} {
		if !compactor.isDue() {
			t.Fatal("no round is due")
		}
		c.fail = func() error { return failure }
		if _, err := compactor.Round(t.Context()); !errors.Is(err, failure) {
			t.Fatalf("the round returns %v, want %v", err, failure)
		}
	}
	if compactor.isDue() {
		t.Error("a third round is due")
	}
}
