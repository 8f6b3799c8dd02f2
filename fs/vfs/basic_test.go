package vfs

import (
	"bytes"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestWrite_IsReadBackBeforeAndAfterFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, size := range []int{1, 100, fs.InlineMax, fs.InlineMax + 1, 100_000, 9 << 20} {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{})
			h := m.create("f")
			want := pattern(size, size)
			h.mustWrite(t, want, 0)
			h.mustBe(t, want)
			h.mustFlush(t)
			h.mustBe(t, want)
			w.mount(t, Config{}).open("f", rw).mustBe(t, want)
			w.audit(t)
		}
	})
}

func TestClosedFile_IsSeenByAnotherMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		h := a.create("f")
		h.mustWrite(t, []byte("hello"), 3)
		if err := h.Flush(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		b.open("f", rw).mustBe(t, []byte("\x00\x00\x00hello"))
	})
}

func TestSmallFile_IsStoredInTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, fs.InlineMax), 0)
		h.mustFlush(t)
		if n := m.sw.count("stage"); n != 0 {
			t.Fatalf("%d blobs were staged", n)
		}
	})
}

func TestSync_PacksSmallFilesIntoOneBlob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{InlineMax: -1})
		var files []*Handle
		for i := range 50 {
			h := m.create(string(rune('a' + i)))
			h.mustWrite(t, pattern(i, 10_000+i), 0)
			files = append(files, h)
		}
		if err := m.Sync(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		if n := m.sw.count("stage"); n != 1 {
			t.Fatalf("%d blobs were staged", n)
		}
		other := w.mount(t, Config{})
		for i := range files {
			other.open(string(rune('a'+i)), rw).mustBe(t, pattern(i, 10_000+i))
		}
		if n := other.sw.count("get"); n > 3 {
			t.Fatalf("the packed files were read back with %d fetches", n)
		}
	})
}

func TestAppend_GoesToTheEndOfFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		a.create("f")
		ha, hb := a.open("f", rw|syscall.O_APPEND), b.open("f", rw|syscall.O_APPEND)
		var want []byte
		for i := range 10 {
			for _, h := range []*Handle{ha, hb} {
				p := pattern(i, 7)
				h.mustWrite(t, p, 0) // the offset is ignored
				h.mustFlush(t)
				want = append(want, p...)
			}
		}
		ha.mustBe(t, want)
	})
}

func TestAppend_IsExactWithinOneMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		m.create("f")
		const writers, each = 8, 50
		done := make(chan error, writers)
		for i := range writers {
			h := m.open("f", rw|syscall.O_APPEND)
			go func() {
				var err error
				for range each {
					if _, e := h.Write(ctxT(t), bytes.Repeat([]byte{byte('a' + i)}, 10), 0); e != nil {
						err = e
					}
				}
				done <- err
			}()
		}
		for range writers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		got := m.open("f", rw).content(t)
		if len(got) != writers*each*10 {
			t.Fatalf("%d bytes, want %d", len(got), writers*each*10)
		}
		for i := 0; i < len(got); i += 10 {
			if !bytes.Equal(got[i:i+10], bytes.Repeat(got[i:i+1], 10)) {
				t.Fatalf("a record is torn at %d: %q", i, got[i:i+10])
			}
		}
	})
}

func TestTruncate_DoesNotLetALaterFlushTurnMtimeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		now := time.Unix(1000, 0)
		m := w.mount(t, Config{Now: func() time.Time { return now }})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		now = time.Unix(2000, 0)
		truncate(t, m, h, 2)
		h.mustFlush(t)
		for _, v := range []*mount{m, w.mount(t, Config{})} {
			if a, err := v.Getattr(ctxT(t), h.Ino()); err != nil || a.Mtime != fs.TimeOf(now) {
				t.Fatalf("mtime is %v, %v", a.Mtime.Std(), err)
			}
		}
	})
}

// After a crash of the mount, its last operations may be lost, but not earlier ones.
func TestTruncate_IsNotDurableWithoutTheWritesBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, size := range []uint64{5, 10, 100} {
			w := newWorld(t, memleader.Config{})
			m := w.start(t, Config{})
			h := m.createKnown("f")
			h.mustWrite(t, []byte("0123456789"), 0)
			setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: size})
			m.abandon()
			if err := w.meta.ExpireAll(); err != nil {
				t.Fatal(err)
			}
			w.dropUndecided(t)
			want := append([]byte("0123456789"), make([]byte, 90)...)[:size]
			if got := w.mount(t, Config{}).open("f", syscall.O_RDONLY).content(t); !bytes.Equal(got, want) &&
				string(got) != "0123456789" && len(got) > 0 {
				t.Errorf("cut to %d bytes it is %q", size, got)
			}
		}
	})
}

// Package managers allocate space for each new file, and linkers cut off what they have written too
// much.
func TestAllocateAndTruncate_OfANewFileNeedNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		h := m.create("f")
		want := append(pattern(1, 9_000), make([]byte, 1_000)...)
		commits := m.asked(func() {
			if err := h.Allocate(ctxT(t), fs.Allocate{Off: 2_000, Len: 3_000}); err != nil {
				t.Fatal(err)
			}
			if a := m.attr(h.Ino()); a.Size != 5_000 {
				t.Errorf("after the allocation the size is %d", a.Size)
			}
			h.mustWrite(t, pattern(1, 100_000), 0)
			truncate(t, m, h, 9_000)
			h.mustWrite(t, want[9_000:], 9_000)
		}, "commit")
		if commits > 0 {
			t.Errorf("%d commits", commits)
		}
		h.mustBe(t, want)
		h.mustFlush(t)
		w.mount(t, Config{}).open("f", rw).mustBe(t, want)
	})
}

// The session ends during fallocate(2), and another mount makes the file longer.
func TestAllocate_WhoseSessionEndsChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{WriteThrough: true}), w.mount(t, Config{})
		h := a.create("f")
		want := pattern(1, 5_000)
		a.once("op.decide.before", func() {
			expire(t, w, a)
			longer := b.open("f", rw)
			longer.mustWrite(t, want, 0)
			longer.mustFlush(t)
		})
		mustBeErr(t, h.Allocate(ctxT(t), fs.Allocate{Len: 100}), fs.ErrFenced)
		b.open("f", rw).mustBe(t, want)
	})
}

// A front end whose users expect durable replies gets one for a truncation, too.
func TestTruncate_WithWriteThroughIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.start(t, Config{WriteThrough: true})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100), 0)
		truncate(t, m, h, 50)
		m.abandon()
		if err := w.meta.ExpireAll(); err != nil {
			t.Fatal(err)
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, pattern(1, 100)[:50])
	})
}

// Data that is cut off is not flushed before.
func TestTruncate_FlushesNothingOfWhatItCutsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 100_000), 0)
		setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetSize})
		if n := m.sw.count("stage"); n != 0 {
			t.Errorf("%d blobs were made", n)
		}
	})
}

func TestTruncate_CutsDirtyAndDurableData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 10_000), 0)
		h.mustFlush(t)
		h.mustWrite(t, pattern(2, 10_000), 8_000)
		truncate(t, m, h, 9_000)
		truncate(t, m, h, 12_000)
		want := append(append([]byte{}, pattern(1, 10_000)[:8_000]...), pattern(2, 10_000)[:1_000]...)
		want = append(want, make([]byte, 3_000)...)
		h.mustBe(t, want)
		h.mustFlush(t)
		w.mount(t, Config{}).open("f", rw).mustBe(t, want)
		w.audit(t)
	})
}

// A stat reads the attributes, and then adds what is not flushed yet. If a truncation comes in between, it
// must not show the flushed size, which the file never had before or after.
func TestTruncate_IsOneStepForAStatAtTheSameTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.leased(t, Config{})
		h := m.create("f")
		h.mustWrite(t, pattern(1, 80), 0)
		h.mustFlush(t)
		h.mustWrite(t, pattern(2, 16), 80)
		early, _, ok := m.cache.Attr(h.Ino())
		if !ok {
			t.Fatal("the attributes are not known")
		}
		truncate(t, m, h, 24)
		if a := m.view(early, m.atimes.View()); a.Size != 24 {
			t.Errorf("after the truncation the size is %d", a.Size)
		}
		if a, err := m.Getattr(ctxT(t), h.Ino()); err != nil || a.Size != 24 {
			t.Errorf("later the size is %d, %v", a.Size, err)
		}
	})
}

func truncate(t testing.TB, m *mount, h *Handle, size uint64) {
	t.Helper()
	a, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: size})
	if err != nil || a.Size != size {
		t.Fatalf("truncate to %d: size %d, %v", size, a.Size, err)
	}
}

func TestSetMtime_SurvivesTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		if _, err := m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetMtime, Mtime: 42}); err != nil {
			t.Fatal(err)
		}
		h.mustFlush(t)
		for _, v := range []*mount{m, w.mount(t, Config{})} {
			if a, err := v.Getattr(ctxT(t), h.Ino()); err != nil || a.Mtime != 42 {
				t.Fatalf("mtime is %d, %v", a.Mtime, err)
			}
		}
		h.mustWrite(t, []byte("more"), 0)
		if a, _ := m.Getattr(ctxT(t), h.Ino()); a.Mtime == 42 {
			t.Fatal("a later write does not show in mtime")
		}
	})
}

func TestUnlinkedFile_WorksUntilReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		_, h, err := m.Create(ctxT(t), Caller{}, fs.RootIno, "f", 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, pattern(1, 10_000), 0)
		h.mustFlush(t)
		if err := m.Unlink(ctxT(t), fs.RootIno, "f"); err != nil {
			t.Fatal(err)
		}
		h.mustWrite(t, pattern(2, 10_000), 10_000)
		h.mustFlush(t)
		h.mustBe(t, append(pattern(1, 10_000), pattern(2, 10_000)...))
		if a, err := m.Getattr(ctxT(t), h.Ino()); err != nil || a.Nlink != 0 {
			t.Fatalf("nlink %d, %v", a.Nlink, err)
		}
		h.Release()
		must.Happen(t, waitMax, "the orphan is reaped", func() bool {
			_, err := m.Getattr(ctxT(t), h.Ino())
			return fs.CodeOf(err) == fs.CodeNotExist
		})
		w.audit(t)
	})
}

func TestTmpfile_CanBeLinked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		_, h, err := m.Tmpfile(ctxT(t), Caller{UID: 7}, fs.RootIno, 0o600, rw)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		h.mustWrite(t, []byte("x"), 0)
		if _, err := m.Link(ctxT(t), h.Ino(), fs.RootIno, "named"); err != nil {
			t.Fatal(err)
		}
		m.open("named", rw).mustBe(t, []byte("x"))
	})
}

func TestRename_FlushesTheNewFileFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		old := m.create("f")
		old.mustWrite(t, []byte("old"), 0)
		old.mustFlush(t)
		h := m.create("f.tmp")
		h.mustWrite(t, []byte("new content"), 0)
		if err := m.Rename(ctxT(t), fs.RootIno, "f.tmp", fs.RootIno, "f", 0); err != nil {
			t.Fatal(err)
		}
		w.mount(t, Config{}).open("f", rw).mustBe(t, []byte("new content"))
	})
}

func TestReadOnly_RefusesEveryChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		h := w.mount(t, Config{}).create("f")
		m := w.mount(t, Config{ReadOnly: true})
		ctx := ctxT(t)
		_, _, _, openErr := m.FS.Open(ctx, h.Ino(), rw)
		_, _, truncErr := m.Create(ctx, Caller{}, 1, "g", 0, rw)
		_, mkdirErr := m.Mkdir(ctx, Caller{}, 1, "d", 0)
		_, setErr := m.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetMode})
		_, linkErr := m.Link(ctx, h.Ino(), 1, "l")
		r := m.open("f", syscall.O_RDONLY)
		_, writeErr := r.Write(ctx, []byte("x"), 0)
		for i, err := range []error{openErr, truncErr, mkdirErr, setErr, linkErr, writeErr, m.Unlink(ctx, 1, "f"),
			m.Rmdir(ctx, 1, "f"), m.Rename(ctx, 1, "f", 1, "g", 0), m.Setxattr(ctx, 1, "user.a", nil, 0),
			m.Removexattr(ctx, 1, "user.a"), r.Allocate(ctx, fs.Allocate{Len: 1})} {
			if fs.CodeOf(err) != fs.CodeReadOnly {
				t.Errorf("change %d: %v", i, err)
			}
		}
		r.mustBe(t, nil)
	})
}

// These calls bypass the checks of Writer.Do and of a handle.
func TestReadOnly_RefusesTheChangesOfServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{ReadOnly: true})
		_, err := m.writer.DoAcquired(ctxT(t), &fs.Setattr{Ino: fs.RootIno, Set: fs.SetMode})
		mustBeErr(t, err, fs.ErrReadOnly)
		_, err = m.Repack(ctxT(t), nil)
		mustBeErr(t, err, fs.ErrReadOnly)
	})
}

func TestHandle_ThatIsForReadingOrReleasedChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := newWorld(t, memleader.Config{}).mount(t, Config{}), ctxT(t)
		h := m.stored("f", []byte("old"))
		reader, released := m.open("f", syscall.O_RDONLY), m.open("f", rw)
		released.Release()
		for other, want := range map[*Handle]error{reader: fs.ErrInvalid, released: fs.ErrClosed} {
			_, err := other.Write(ctx, []byte("new"), 0)
			mustBeErr(t, err, want)
			mustBeErr(t, other.Allocate(ctx, fs.Allocate{Len: 3, Mode: fs.AllocatePunch}), want)
		}
		mustBeErr(t, released.Flush(ctx), fs.ErrClosed)
		mustBeErr(t, released.Fsync(ctx, false), fs.ErrClosed)
		h.mustBe(t, []byte("old"))
	})
}

func TestOpen_KeepsTheCacheOnlyOfWhatNobodyChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		h := a.create("f")
		keep := func() bool {
			_, h2, keep, err := a.FS.Open(ctxT(t), h.Ino(), rw)
			if err != nil {
				t.Fatal(err)
			}
			h2.Release()
			return keep
		}
		keep()
		if !keep() {
			t.Fatal("an untouched file is not kept")
		}
		hb := b.open("f", rw)
		hb.mustWrite(t, []byte("b"), 0)
		hb.mustFlush(t)
		if keep() {
			t.Fatal("kept although another mount wrote")
		}
		keep()
		h.mustWrite(t, []byte("a"), 0)
		if keep() {
			t.Fatal("kept although this mount wrote: writes bypass the pages")
		}
		if !keep() {
			t.Fatal("not kept although nothing changed after the last open")
		}
	})
}

func TestReaddir_StreamsAllEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		const n = 3000
		for i := range n {
			if _, err := m.Mknod(ctxT(t), Caller{}, fs.RootIno, string(rune(0x4e00+i)), fs.TypeFIFO, 0, 0); err != nil {
				t.Fatal(err)
			}
		}
		d, err := m.OpenDir(ctxT(t), fs.RootIno)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Release()
		seen, after := map[string]bool{}, fs.Cookie(0)
		for {
			got := 0
			err := d.Read(ctxT(t), after, func(e fs.Dirent) bool {
				if got == 37 {
					return false
				}
				if seen[e.Name] || e.Cookie <= after {
					t.Fatalf("%s comes twice, or out of order", e.Name)
				}
				seen[e.Name], after = true, e.Cookie
				got++
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
			if got == 0 {
				break
			}
		}
		if len(seen) != n {
			t.Fatalf("%d entries", len(seen))
		}
		if calls := m.sw.count("readdir"); calls > 10 {
			t.Fatalf("%d calls to the leader", calls)
		}
	})
}
