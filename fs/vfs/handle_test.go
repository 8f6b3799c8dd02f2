package vfs

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestRemovedDirectory_ReadsAsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 60})
		m := w.mount(t, Config{})
		a, err := m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o755)
		if err != nil {
			t.Fatal(err)
		}
		d, err := m.OpenDir(ctxT(t), a.Ino)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Rmdir(ctxT(t), fs.RootIno, "d"); err != nil {
			t.Fatal(err)
		}
		if err := d.Read(ctxT(t), 0, func(fs.Dirent) bool { t.Error("an entry"); return true }); err != nil {
			t.Fatal(err)
		}
		d.Release()
		mustBeErr(t, d.Read(ctxT(t), 0, nil), fs.ErrClosed)
		must.Happen(t, waitMax, "the directory is reaped", func() bool {
			_, err := m.Getattr(ctxT(t), a.Ino)
			return fs.CodeOf(err) == fs.CodeNotExist
		})
	})
}

func TestHandle_ThatWasWritableWhenLocksWereLostFailsEachCall(t *testing.T) {
	race(t, Config{}, func(t *testing.T, w *world, m, _ *mount) {
		h := m.stored("f", pattern(1, 2*cloneMin))
		mustLock(t, m.stored("lock", nil), rangeLock(1, fs.LockWrite, 0, 0), fs.LockGranted)
		before := WithOrigin(ctxT(t), m.OriginOf(1))
		replaceSession(t, w, m)
		ctx, sound := ctxT(t), m.create("sound")
		m.open("f", rw).mustWrite(t, []byte("x"), 0) // the mount has the exclusive lease again
		_, _, _, opened := m.Open(before, h.Ino(), 0)
		for name, err := range map[string]error{
			"open that began before": opened,
			"close":                  h.Flush(ctx),
			"clone":                  errOf(h.CopyTo(ctx, sound, fs.Clone{Len: cloneMin})),
			"lock":                   errOf(h.Lock(ctx, rangeLock(2, fs.LockWrite, 0, 0), false)),
			"seek":                   errOf(h.Seek(ctx, 0, SeekData)),
			"link":                   errOf(h.LinkNew(ctx, fs.RootIno, "link")),
			"write pages":            errOf(h.WritePages(ctx, make([]byte, mapped.PageSize), 0)),
		} {
			if !errors.Is(err, fs.ErrFenced) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestAllocateAndCopy_RefuseRangesThatCannotWork(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h, ctx := m.stored("f", []byte("content")), ctxT(t)
		mustBeErr(t, h.Allocate(ctx, fs.Allocate{Off: fs.SizeMax, Len: 1, KeepSize: true}), fs.ErrFileTooBig)
		mustBeErr(t, errOf(h.CopyTo(ctx, h, fs.Clone{DstOff: 2, Len: 3})), fs.ErrInvalid)
		h.mustBe(t, []byte("content"))
	})
}

func TestCopy_WritesAtItsOffsetAndTakesSetIDBits(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		src, ctx := m.stored("src", []byte("ab")), ctxT(t)
		reader := must.Get(m.OpenReader(ctx, src.Ino()))
		defer reader.Release()
		for name, copyTo := range map[string]func(context.Context, *Handle, fs.Clone) (uint64, error){
			"handle": src.CopyTo, "reader": reader.CopyTo,
		} {
			h := m.stored(name, []byte("1234"))
			setattr(t, m, h.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o4755})
			must.Get(copyTo(ctx, m.open(name, rw|syscall.O_APPEND), fs.Clone{DstOff: 1, Len: 2, KillPriv: true}))
			h.mustBe(t, []byte("1ab4"))
			if mode := m.attr(h.Ino()).Mode; mode != 0o755 {
				t.Errorf("%s: the mode is %o", name, mode)
			}
		}
	})
}

func TestCloneInSteps_ReturnsWhatItHasCopiedBeforeAnError(t *testing.T) {
	n, err := cloneInSteps(fs.Clone{Len: 8}, func(part fs.Clone) (uint64, error) {
		switch {
		case part.Len > 4:
			return 0, fs.ErrTooManyExtents
		case part.SrcOff > 0:
			return 0, fs.ErrQuota
		}
		return part.Len, nil
	})
	if n != 4 || err != nil {
		t.Errorf("%d bytes, %v", n, err)
	}
}

func TestUncachedAppend_GoesToTheEndOfTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, ha, _ := contendedFile(t, newWorld(t, memleader.Config{}))
		a.open("f", rw|syscall.O_APPEND|OpenUncached).mustWrite(t, []byte("!"), 0)
		ha.mustBe(t, []byte("other!"))
	})
}
