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
	"dfs/raftmeta/state"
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
			"unlock":                 errOf(h.Unlock(ctx, rangeLock(2, fs.LockWrite, 0, 0))),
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
		mustBeErr(t, errOf(h.CopyTo(ctx, h, fs.Clone{SrcOff: 2, Len: 3})), fs.ErrInvalid)
		h.mustBe(t, []byte("content"))
		must.Get(h.CopyTo(ctx, h, fs.Clone{DstOff: 3, Len: 3})) // adjacent ranges do not overlap
		h.mustBe(t, []byte("concont"))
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
			must.Get(copyTo(ctx, m.open(name, rw|syscall.O_APPEND), fs.Clone{DstOff: 1, Len: 3, KillPriv: true}))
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

func TestAllocate_ExtendsOrZeroesAsItsModeSays(t *testing.T) {
	for want, op := range map[string]fs.Allocate{
		"abc":           {KeepSize: true},
		"abc\x00":       {},
		"a\x00\x00":     {Mode: fs.AllocateZero, KeepSize: true},
		"a\x00\x00\x00": {Mode: fs.AllocateZero},
	} {
		race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
			h := m.stored("f", []byte("abc"))
			op.Off, op.Len = 1, 3
			must.Succeed(t, h.Allocate(ctxT(t), op))
			h.mustBe(t, []byte(want))
		})
	}
}

func TestCloseLocks_ReleasesEveryRangeOfItsOwner(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h, last := m.stored("f", nil), rangeLock(1, fs.LockWrite, 1<<62, fs.LockEnd)
		mustLock(t, h, last, fs.LockGranted)
		if _, own, busy, err := h.TestLock(ctxT(t), rangeLock(2, fs.LockRead, 0, fs.LockEnd)); !own || !busy || err != nil {
			t.Errorf("own %v, busy %v, %v", own, busy, err)
		}
		must.Succeed(t, h.CloseLocks(ctxT(t), 1))
		mustLock(t, other.open("f", rw), last, fs.LockGranted)
	})
}

func TestOpen_NeedsThePermissionsOfItsAccessMode(t *testing.T) {
	for flags, want := range map[uint32]uint32{
		syscall.O_RDONLY: state.PermRead, syscall.O_WRONLY: state.PermWrite, rw: state.PermRead | state.PermWrite,
	} {
		if got := permissionsFor(flags); got != want {
			t.Errorf("flags %d need %o, want %o", flags, got, want)
		}
	}
}

func TestSeek_FindsNothingAtTheEndOfTheFile(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.stored("f", []byte("abc"))
		for _, whence := range []Whence{SeekData, SeekHole} {
			mustBeErr(t, errOf(h.Seek(ctxT(t), 3, whence)), ErrNoData)
		}
	})
}
