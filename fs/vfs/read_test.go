package vfs

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestSequentialReader_FindsItsDataFetchedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := w.mount(t, Config{})
		want := pattern(1, 24<<20)
		h := a.create("f")
		h.mustWrite(t, want, 0)
		h.mustFlush(t)
		b := w.mount(t, Config{ReadAhead: 4 << 20})
		hb := b.open("f", rw)
		const step = 128 << 10
		p := make([]byte, step)
		for off := 0; off < 3<<20; off += step {
			if _, err := hb.Read(ctxT(t), p, uint64(off)); err != nil || !bytes.Equal(p, want[off:off+step]) {
				t.Fatalf("read at %d: %v", off, err)
			}
		}
		must.Happen(t, waitMax, "data is fetched ahead", func() bool { return b.reader.Cache().Bytes() >= 6<<20 })
		if n := b.reader.Cache().Bytes(); n > 9<<20 {
			t.Fatalf("%d bytes were fetched for a reader at 3 MiB", n)
		}
		if calls := b.sw.count("get"); calls > 24 {
			t.Fatalf("%d fetches", calls)
		}
	})
}

func TestRandomReader_FetchesLittleMoreThanItReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a := w.mount(t, Config{})
		h := a.create("f")
		h.mustWrite(t, pattern(1, 20<<20), 0)
		h.mustFlush(t)
		b := w.mount(t, Config{})
		hb := b.open("f", rw)
		for i := range 20 {
			off := uint64(i*7%20) << 20
			if _, err := hb.Read(ctxT(t), make([]byte, 4096), off+500_000); err != nil {
				t.Fatal(err)
			}
		}
		if n := b.reader.Cache().Bytes(); n > 20*2*64<<10+1<<20 {
			t.Fatalf("%d bytes were fetched", n)
		}
	})
}

func TestBlobCache_StaysWithinItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{CacheSize: 300_000})
		h := m.create("f")
		want := pattern(1, 5<<20)
		h.mustWrite(t, want, 0)
		h.mustFlush(t)
		h.mustBe(t, want)
		must.Happen(t, waitMax, "the cache is within its bound", func() bool { return m.reader.Cache().Bytes() <= 300_000 })
	})
}

func TestConcurrentReaders_ShareOneFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{ReadAhead: -1})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		h.mustFlush(t)
		g := m.block("get")
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				if _, err := h.Read(ctxT(t), make([]byte, 100), 0); err != nil {
					t.Error(err)
				}
			})
		}
		<-g.reached
		close(g.open)
		wg.Wait()
		if n := m.sw.count("get"); n != 1 {
			t.Fatalf("%d fetches", n)
		}
	})
}

func TestReadBehindTheKnownEnd_SeesWhatAnotherMountAppended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := a.create("f")
		hb := b.open("f", rw)
		ha.mustWrite(t, []byte("appended"), 0)
		ha.mustFlush(t)
		p := make([]byte, 20)
		if n, err := hb.Read(ctxT(t), p, 0); err != nil || string(p[:n]) != "appended" {
			t.Fatalf("%q, %v", p[:n], err)
		}
	})
}

func TestHugeHole_CostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("end"), fs.SizeMax-3)
		h.mustFlush(t)
		p := bytes.Repeat([]byte{1}, 10)
		if n, err := h.Read(ctxT(t), p, fs.SizeMax-10); n != 10 || err != nil || string(p) != "\x00\x00\x00\x00\x00\x00\x00end" {
			t.Fatalf("%d, %q, %v", n, p, err)
		}
		_, err := h.Write(ctxT(t), []byte("x"), fs.SizeMax)
		mustBeErr(t, err, fs.ErrFileTooBig)
		if at, err := h.Seek(ctxT(t), 0, SeekData); err != nil || at != fs.SizeMax-3 {
			t.Fatalf("data at %d, %v", at, err)
		}
		truncate(t, m, h, 0)
		h.mustBe(t, nil)
	})
}

func TestSeekHole_FindsTheEndOfAFileThatIsTooFragmentedToBeRemembered(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{InlineMax: 5}) // so that neighbours are not merged
		m := w.mount(t, Config{})
		h := m.create("f")
		size := uint64(0)
		for size < 3*(64<<10+10*fs.LayoutMax) {
			var ops []fs.Op
			for range 8 {
				op := &fs.Write{Ino: h.Ino(), Time: 1}
				for range extentsPerOp {
					op.Extents = append(op.Extents, fs.Extent{Off: size, Len: 3, Data: []byte{1, 2, 3}})
					size += 3
				}
				ops = append(ops, op)
			}
			if _, err := m.writer.Do(ctxT(t), ops...); err != nil {
				t.Fatal(err)
			}
		}
		if at, err := h.Seek(ctxT(t), 5, SeekHole); err != nil || at != size {
			t.Fatalf("hole at %d, %v, want the end, %d", at, err, size)
		}
	})
}

// A mount can read without a request what it has written lately.
func TestNewFiles_AreReadWithoutACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		var files []*Handle
		for i := range 5 {
			h := m.create(fmt.Sprint(i))
			h.mustWrite(t, pattern(i, 10_000), 0)
			files = append(files, h)
		}
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		asked := m.asked(func() {
			for i, h := range files {
				h.mustBe(t, pattern(i, 10_000))
			}
		}, "layout", "get")
		if asked > 0 {
			t.Errorf("%d calls", asked)
		}
	})
}

// The same is true for a file that another mount has written to since this one last read it.
func TestWrittenFile_IsReadWithWhatOthersHaveWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.leased(t, Config{InlineMax: 10}), w.leased(t, Config{InlineMax: 10})
		h := a.create("f")
		o := b.open("f", rw)
		want := make([]byte, 8*5000)
		for i := range 8 {
			part := pattern(i, 5000)
			copy(want[i*5000:], part)
			one := []*Handle{h, o}[i%2]
			one.mustWrite(t, part, uint64(i*5000))
			if i%3 > 0 {
				one.mustFlush(t)
			}
			one.mustBe(t, want[:(i+1)*5000])
		}
	})
}

// A mount that reads many small files of another mount does not need a request for each of them.
func TestSmallFiles_AreReadTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, size := range []int{1000, 10_000} {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{})
			for i := range 50 {
				m.create(fmt.Sprint(i)).mustWrite(t, pattern(i, size), 0)
			}
			if err := m.Sync(ctxT(t)); err != nil {
				t.Fatal(err)
			}
			other := w.leased(t, Config{})
			d, err := other.OpenDir(ctxT(t), fs.RootIno)
			if err != nil {
				t.Fatal(err)
			}
			defer d.Release()
			if err := d.Read(ctxT(t), 0, func(fs.Dirent) bool { return true }); err != nil {
				t.Fatal(err)
			}
			asked := other.asked(func() {
				for i := range 50 {
					other.open(fmt.Sprint(i), rw).mustBe(t, pattern(i, size))
				}
			}, "lookup", "getattr", "pin", "layout", "get")
			if asked > 3 {
				t.Errorf("%d calls for 50 files of %d bytes, %d %d %d %d %d", asked, size, other.sw.count("lookup"),
					other.sw.count("getattr"), other.sw.count("pin"), other.sw.count("layout"), other.sw.count("get"))
			}
		}
	})
}

func TestReadPages_ReturnsCachedBytesWithoutACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 900_000), 0)
		h.mustWrite(t, pattern(2, 900_000), 1_500_000) // behind a hole
		h.mustFlush(t)
		h.mustWrite(t, pattern(3, 5000), 400_000) // not flushed
		h.mustWrite(t, pattern(4, 10), 850_000)
		want := h.content(t)
		for _, s := range []fs.Range{{From: 0, To: 100}, {From: 0, To: 1 << 20}, {From: 390_000, To: 410_000},
			{From: 402_000, To: 1_600_000}, {From: 0, To: 2_400_000}, {From: 3_000_000, To: 3_000_100}} {
			p := make([]byte, s.To-s.From)
			data, _, err := h.ReadPages(ctxT(t), p, s.From)
			if err != nil {
				t.Fatal(err)
			}
			from, to := min(s.From, uint64(len(want))), min(s.To, uint64(len(want)))
			if got := slices.Concat(data...); !bytes.Equal(got, want[from:to]) {
				t.Errorf("[%d, %d) in %d parts: %s", s.From, s.To, len(data), diff(got, want[from:to]))
			}
			if s.To-s.From > 1<<20 && bytes.Contains(p, want[500_000:500_100]) {
				t.Errorf("[%d, %d) was copied", s.From, s.To)
			}
		}
	})
}

// cp skips what lseek calls a hole, so a hole too early would lose data.
func TestSeekAndFileReader_GoOnBehindTheExtentsOfOneReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = fs.LayoutMax + 10
		w, ctx := newWorld(t, memleader.Config{}), ctxT(t)
		writer := w.mount(t, Config{InlineMax: -1})
		h, id := writer.stored("f", []byte{1}), w.onlyBlob(t)
		var extents []fs.Extent // all map the same byte, so they cannot be merged
		for off := uint64(1); off < n; off++ {
			extents = append(extents, fs.Extent{Off: off, Len: 1, Blob: id})
		}
		for part := range slices.Chunk(extents, extentsPerOp) {
			must.Get(writer.writer.Do(ctx, &fs.Write{Ino: h.Ino(), Extents: part}))
		}
		must.Get(writer.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 2 * n}))
		h.mustFlush(t)
		m := w.mount(t, Config{})
		if at, err := m.open("f", 0).Seek(ctx, 0, SeekHole); at != n || err != nil {
			t.Errorf("the hole is at %d, want %d: %v", at, n, err)
		}
		r, got := must.Get(m.OpenReader(ctx, h.Ino())), make([]byte, n)
		defer r.Release()
		must.Get(r.Read(ctx, got, 0))
		if want := bytes.Repeat([]byte{1}, n); !bytes.Equal(got, want) {
			t.Error(diff(got, want))
		}
	})
}

// A storage node refuses data that the file does not map any more.
func TestRead_ThatAStorageNodeRefusesAsksForTheLayoutAgain(t *testing.T) {
	race(t, Config{ReadAhead: -1}, func(t *testing.T, _ *world, m, other *mount) {
		other.stored("f", pattern(1, 100_000))
		m.sw.hook("get", func() error {
			if m.sw.count("get") == 1 {
				return fs.ErrAccess
			}
			return nil
		})
		m.open("f", 0).mustBe(t, pattern(1, 100_000))
	})
}

func TestFetchedLayout_IsNotUsedAfterALaterFlush(t *testing.T) {
	l := fetchedLayout{Layout: &fs.Layout{Attr: fs.Attr{Version: 5}}}
	if !l.covers(0, 5) || l.covers(0, 6) {
		t.Error("the layout must serve for its own Version, and not for the next")
	}
}

func TestSeek_FindsAHoleAtTheEndOfOneReply(t *testing.T) {
	lay := &fs.Layout{Attr: fs.Attr{Size: 30, Used: 20}, Extents: []fs.Extent{{Len: 10}}, More: 20}
	if at, found, err := seek(lay, 0, SeekHole); at != 10 || !found || err != nil {
		t.Errorf("%d, %v, %v", at, found, err)
	}
}
