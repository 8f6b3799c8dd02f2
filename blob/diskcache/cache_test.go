package diskcache

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blob"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/test/dice"
	"dfs/test/must"
	"dfs/test/tier"
)

// source is a store with some blobs that counts the reads.
type source struct {
	*memstore.Store
	gets atomic.Int64
}

func (s *source) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	s.gets.Add(1)
	return s.Store.Get(ctx, info, off, n)
}

// world is a source with blobs of some sizes, and a directory for a cache.
type world struct {
	t     *testing.T
	dir   string
	src   *source
	blobs []*blob.Blob
}

func newWorld(t *testing.T, sizes ...int) *world {
	w := &world{t: t, dir: t.TempDir(), src: &source{Store: memstore.New(memstore.Config{})}}
	for n, size := range sizes {
		data := make([]byte, size)
		for i := range data {
			data[i] = byte(dice.Rand().Uint32())
		}
		b := blob.New(fs.BlobID{Session: 7, Counter: uint64(n + 1)}, data)
		if _, err := w.src.Stage(t.Context(), blob.Tx{ID: fs.TxID{Session: 7, Seq: 1}, Epoch: 1}, b); err != nil {
			t.Fatal(err)
		}
		w.blobs = append(w.blobs, b)
	}
	return w
}

func (w *world) open(max int64) *Cache {
	w.t.Helper()
	c, err := Open(Config{Dir: w.dir, Cluster: "c1", Max: max, Logger: slog.New(slog.DiscardHandler)}, w.src)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// read reads a range and returns whether the source was asked.
func (w *world) read(c *Cache, n int, off, length uint32) (asked bool) {
	w.t.Helper()
	before := w.src.gets.Load()
	info := w.blobs[n].Info(nil)
	r, err := c.Get(w.t.Context(), &info, off, length)
	var got []byte
	if err == nil {
		got, err = r.Verify(&info, off, length)
	}
	if err != nil || !bytes.Equal(got, w.blobs[n].Data[off:off+length]) {
		w.t.Fatalf("read [%d, %d) of blob %d: %d bytes, %v", off, off+length, n, len(got), err)
	}
	return w.src.gets.Load() > before
}

// settle waits until the cache has written what it has read.
func (w *world) settle(c *Cache, n int, off, length uint32) {
	w.t.Helper()
	for end := time.Now().Add(10 * time.Second); w.read(c, n, off, length); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatal("nothing is cached")
		}
	}
}

func TestCache_AnswersLaterReadsAlsoAfterARemount(t *testing.T) {
	w := newWorld(t, 300_000, 1000)
	c := w.open(1 << 20)
	if !w.read(c, 0, 70_000, 10) {
		t.Fatal("a new cache has data")
	}
	w.settle(c, 0, 70_000, 10)
	w.settle(c, 0, 299_990, 10)
	w.settle(c, 1, 0, 1000)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = w.open(1 << 20)
	if w.read(c, 0, 65_536, 65_536) || w.read(c, 0, 290_000, 5) || w.read(c, 1, 5, 5) {
		t.Error("data is gone after a remount")
	}
	if !w.read(c, 0, 0, 100_000) {
		t.Error("the cache answers with a chunk that it has never read")
	}
}

func TestCache_DamagedFilesAreReadAgain(t *testing.T) {
	tier.Slow.Test(t)
	for name, damage := range map[string]func([]byte) []byte{
		"a flipped bit in the data":     func(p []byte) []byte { p[dataOff+70_000] ^= 1; return p },
		"a flipped bit in the checksum": func(p []byte) []byte { p[25] ^= 1; return p },
		"another length":                func(p []byte) []byte { p[8]++; return p },
		"cut short":                     func(p []byte) []byte { return p[:dataOff+5] },
		"empty":                         func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 200_000)
			c := w.open(1 << 20)
			w.settle(c, 0, 0, 200_000)
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			path := c.path(w.blobs[0].ID)
			data, err := os.ReadFile(path)
			if err == nil {
				err = os.WriteFile(path, damage(data), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			c = w.open(1 << 20)
			if !w.read(c, 0, 0, 200_000) { // read checks the data
				t.Error("the damage is not noticed")
			}
			w.settle(c, 0, 0, 200_000)
		})
	}
}

func TestCache_KeepsItsBound(t *testing.T) {
	tier.Slow.Test(t)
	w := newWorld(t, 200_000, 200_000, 200_000, 200_000)
	c := w.open(500_000)
	for n := range 4 {
		w.settle(c, n, 0, 200_000)
	}
	if w.read(c, 3, 0, 10) || !w.read(c, 0, 0, 10) {
		t.Error("the wrong blob was evicted")
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if _, _, used := c.Stats(); used > 500_000 {
		t.Errorf("the cache takes %d bytes", used)
	}
	must.Do(w.open(10).Close()) // waits for the scan
	left, err := filepath.Glob(filepath.Join(w.dir, "c1", "7-*"))
	if err != nil || len(left) > 0 {
		t.Errorf("with a smaller bound these files are left: %v, %v", left, err)
	}
}

func TestCache_ServesOneMountAtATime(t *testing.T) {
	w := newWorld(t)
	w.open(1 << 20)
	if _, err := Open(Config{Dir: w.dir, Cluster: "c1", Max: 1, Logger: slog.New(slog.DiscardHandler)},
		w.src); !errors.Is(err, fs.ErrBusy) {
		t.Errorf("a second mount: %v", err)
	}
}

func TestCache_ReadsGoOnWhenItsDiskIsGone(t *testing.T) {
	w := newWorld(t, 200_000)
	c := w.open(1 << 20)
	w.settle(c, 0, 0, 70_000)
	if err := os.RemoveAll(c.dir); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		w.read(c, 0, 0, 200_000)
	}
}

// A session that is restricted to a subtree gets a part of a chunk, which others must not get.
func TestCache_IsNotUsedForPartsOfBlobs(t *testing.T) {
	w := newWorld(t, 200_000)
	c := w.open(1 << 20)
	w.settle(c, 0, 0, 200_000)
	info := w.blobs[0].Info(nil)
	before := w.src.gets.Load()
	if _, err := c.Get(blob.WithFileRef(t.Context(), blob.FileRef{Session: 1}), &info, 5, 5); err != nil &&
		w.src.gets.Load() == before {
		t.Error(err)
	}
	if w.src.gets.Load() == before {
		t.Error("the answer came from the cache")
	}
}

// trimming trims its replies, as a storage node does if the reader allows it.
type trimming struct{ Blobs }

func (s trimming) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := s.Blobs.Get(ctx, info, off, n)
	if err == nil {
		r.Trim(off, n)
	}
	return r, err
}

func TestNodeThatTrims_StillFillsTheCacheWithWholeChunks(t *testing.T) {
	w := newWorld(t, 400_000)
	c := w.open(1 << 30)
	c.Blobs = trimming{w.src}
	w.read(c, 0, 100_000, 110_000)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if w.read(w.open(1<<30), 0, blob.ChunkSize, 3*blob.ChunkSize) {
		t.Error("the chunks were not cached")
	}
}

func TestEarlierFiles_AreReadBeforeTheScanHasFoundThem(t *testing.T) {
	w := newWorld(t, 1000, 1000)
	c := w.open(1 << 20)
	for _, b := range w.blobs {
		must.Succeed(t, c.Keep(t.Context(), new(b.Info(nil)), 0, 1000))
	}
	clear(c.files)
	c.lru.Init()
	c.used, c.scanning = 0, true
	if w.read(c, 0, 0, 1000) {
		t.Error("the read went to the cluster")
	}
	one := c.used
	c.scan(must.Get(os.Open(c.dir)))
	if c.used != 2*one || c.lru.Back().Value.(*file).id != w.blobs[0].ID {
		t.Errorf("two files of %d bytes count as %d, or the used one would be evicted first", one, c.used)
	}
}

func TestDamageInAFileThatIsInUse_IsNotReturned(t *testing.T) {
	w := newWorld(t, 1000)
	c, b := w.open(1<<20), w.blobs[0]
	must.Succeed(t, c.Keep(t.Context(), new(b.Info(nil)), 0, 1000))
	data := must.Get(os.ReadFile(c.path(b.ID)))
	data[dataOff] ^= 1
	must.Do(os.WriteFile(c.path(b.ID), data, 0o600))
	if !w.read(c, 0, 0, 1000) {
		t.Error("the damage is not noticed")
	}
}

func TestCallerThatReusesItsBuffer_DoesNotSpoilTheCache(t *testing.T) {
	w := newWorld(t, 1000)
	c := w.open(1 << 20)
	c.saving.Lock()
	clear(must.Get(c.Get(t.Context(), new(w.blobs[0].Info(nil)), 0, 1000)).Data)
	c.saving.Unlock()
	must.Do(c.Close())
	if w.read(w.open(1<<20), 0, 0, 1000) {
		t.Error("the blob is not cached")
	}
}

// garbling damages its replies, as a network may.
type garbling struct{ Blobs }

func (s garbling) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r := must.Get(s.Blobs.Get(ctx, info, off, n))
	r.Data[0] ^= 1
	return &blob.Range{Off: r.Off, Data: r.Data, Sums: r.Sums}, nil
}

func TestKeep_SucceedsOnlyIfTheRightBytesAreCached(t *testing.T) {
	w := newWorld(t, 1000, 1000)
	c := w.open(1 << 20)
	keep := func(n int) error { return c.Keep(t.Context(), new(w.blobs[n].Info(nil)), 0, 1000) }
	c.Blobs = garbling{w.src}
	if err := keep(0); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("a damaged reply: %v", err)
	}
	c.Blobs = w.src
	must.Succeed(t, keep(0), c.Close(), os.Rename(c.path(w.blobs[0].ID), c.path(w.blobs[1].ID)))
	c = w.open(1 << 20)
	if err := keep(1); err != nil || w.read(c, 1, 0, 1000) {
		t.Errorf("the file of another blob counts as this one: %v", err)
	}
	must.Do(os.RemoveAll(c.dir))
	if err := keep(0); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the directory: %v", err)
	}
}

func TestKeep_AddsTheMissingChunksToThoseThatAreCached(t *testing.T) {
	const size = 3 * blob.ChunkSize
	w := newWorld(t, size)
	c, info := w.open(1<<20), new(w.blobs[0].Info(nil))
	must.Succeed(t, c.Keep(t.Context(), info, 0, 1), c.Keep(t.Context(), info, 0, 2*blob.ChunkSize),
		c.Keep(t.Context(), info, size-1, 1))
	if w.read(c, 0, 0, size) {
		t.Error("a chunk is not cached")
	}
}

// Two clusters use the same ids, and the files have the plain data of all users.
func TestCachedFiles_ArePrivateAndNamedByClusterAndBlob(t *testing.T) {
	w := newWorld(t, 1000)
	must.Succeed(t, w.open(1<<20).Keep(t.Context(), new(w.blobs[0].Info(nil)), 0, 1))
	for _, name := range []string{"c1", "c1/7-1"} {
		if info, err := os.Stat(filepath.Join(w.dir, name)); err != nil || info.Mode()&0o077 != 0 {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
	}
}
