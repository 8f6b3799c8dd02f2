package vfs

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/memleader"
)

// meter counts what a mount fetches. It trims the replies as a storage node does.
type meter struct {
	Blobs
	gets, bytes atomic.Int64
}

func (m *meter) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := m.Blobs.Get(ctx, info, off, n)
	if err != nil {
		return nil, err
	}
	r = &blob.Range{Off: r.Off, Data: r.Data, Sums: r.Sums} // not verified yet
	if blob.WantsTrim(ctx) {
		r.Trim(off, n)
	}
	m.gets.Add(1)
	m.bytes.Add(int64(len(r.Data)))
	return r, nil
}

func (w *world) metered(t *testing.T, cfg Config) (*mount, *meter) {
	counts := new(meter)
	w.wrapBlobs = func(b Blobs) Blobs { counts.Blobs = b; return counts }
	defer func() { w.wrapBlobs = nil }()
	return w.mount(t, cfg), counts
}

// newWorldWith returns a world with the files "0", "1" and so on. File i has size bytes of content,
// from the offset i on.
func newWorldWith(t *testing.T, files, size int) (w *world, content []byte) {
	w, content = newWorld(t, memleader.Config{}), make([]byte, files+size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	m := w.mount(t, Config{DirtyMax: 1 << 30})
	for i := range files {
		m.create(fmt.Sprint(i)).mustWrite(t, content[i:i+size], 0)
	}
	if err := m.Sync(ctxT(t)); err != nil {
		t.Fatal(err)
	}
	return w, content
}

func (h *Handle) mustHave(t *testing.T, content []byte, off, n int) {
	t.Helper()
	p := make([]byte, n)
	if k, err := h.Read(ctxT(t), p, uint64(off)); err != nil || !bytes.Equal(p[:k], content[off:off+n]) {
		t.Errorf("read %d bytes at %d: got %d, %v", n, off, k, err)
	}
}

func TestSmallFiles_BringTheirNeighboursOnlyWhileTheseAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files, size = 600, 110_000
		w, content := newWorldWith(t, files, size)
		m, fetched := w.metered(t, Config{CacheSize: 8 << 20})
		read := func(i int) { m.open(fmt.Sprint(i), rw).mustHave(t, content[i:], 0, size) }
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(files) {
			read(i)
		}
		if n := fetched.bytes.Swap(0); n > files*size*12/10 {
			t.Errorf("in random order, %d bytes were fetched to read %d", n, files*size)
		}
		fetched.gets.Store(0)
		for i := range files {
			read(i)
		}
		if n, gets := fetched.bytes.Load(), fetched.gets.Load(); n > files*size*11/10 || gets > files/3 {
			t.Errorf("in order, %d bytes were fetched by %d requests to read %d", n, gets, files*size)
		}
	})
}

func TestLargeFile_IsReadAheadOnlyForASequentialReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, step = 48 << 20, 128 << 10
		w, content := newWorldWith(t, 1, size)
		for _, c := range []struct {
			name   string
			offset func(i int) int // of the read with this number
			reads  int
			extra  int64 // bytes that may be fetched and not read
		}{
			{"all of it", func(i int) int { return i * step }, size / step, 0},
			{"its start", func(int) int { return 0 }, 1, 4 * step},
			{"strides", func(i int) int { return i << 20 }, 48, 4 * step},
			{"records at random", func(i int) int { return (i/4*7+6)%48<<20 + i%4*step }, 4 * 48, 16 * step},
		} {
			m, fetched := w.metered(t, Config{})
			h := m.open("0", rw)
			for i := range c.reads {
				h.mustHave(t, content, c.offset(i), step)
			}
			if n, read := fetched.bytes.Load(), int64(c.reads*step); n > read+c.extra {
				t.Errorf("%s: %d bytes were fetched to read %d", c.name, n, read)
			}
		}
	})
}

func TestRandomReadsOfManyThreads_AreInFlightTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const threads = 64
		w, content := newWorldWith(t, 1, threads*blob.ChunkSize)
		m := w.mount(t, Config{ReadAhead: -1})
		h, ctx := m.open("0", rw), ctxT(t)
		var waiting atomic.Int32
		all := make(chan struct{})
		m.sw.hook("get", func() error {
			if waiting.Add(1) == threads {
				close(all)
			}
			select {
			case <-all:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		var reads sync.WaitGroup
		for i := range threads {
			reads.Go(func() { h.mustHave(t, content, i*blob.ChunkSize, 4096) })
		}
		reads.Wait()
	})
}
