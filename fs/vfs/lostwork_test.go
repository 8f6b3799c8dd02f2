package vfs

import (
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestCloseSync_CommitsAWrittenFile(t *testing.T) {
	runInFakeTime(t, "", func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{CloseSync: true})
		h := m.create("f")
		h.mustWrite(t, []byte("data"), 0)
		if err := h.Flush(ctxT(t)); err != nil || h.n.IsUnflushed() {
			t.Errorf("the file is not committed: %v", err)
		}
	})
}

func TestCloseSync_CommitsTheAttributesOfADirectory(t *testing.T) {
	runInFakeTime(t, "", func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).leased(t, Config{CloseSync: true})
		dir := must.Get(m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "d", 0o700)).Ino
		mustBeCommitted := func(err error) {
			t.Helper()
			if err != nil || !m.writer.IsIdle() {
				t.Fatalf("the change is not committed: %v", err)
			}
		}
		mustBeCommitted(errorOf(m.Setattr(ctxT(t), dir, fs.Setattr{Set: fs.SetMode, Mode: 0o750})))
		mustBeCommitted(m.Setxattr(ctxT(t), dir, "user.a", []byte("b"), 0))
		mustBeCommitted(m.Removexattr(ctxT(t), dir, "user.a"))
	})
}

func TestLostStores_FailTheMappingUntilItIsClosed(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		h, page := a.create("f"), make([]byte, mapped.PageSize)
		h.mustWrite(t, page, 0)
		h.mustFlush(t)
		id := a.keep(h)
		_, err := h.WritePages(ctxT(t), page, 0)
		mustBeErr(t, err, nil)
		a.crashWithoutLog(nil)
		_, _, err = a.handles[id].ReadPages(ctxT(t), page, 0)
		mustBeErr(t, err, fs.ErrFenced)
		a.upgrade()
		_, err = a.open("f", rw).WritePages(ctxT(t), page, 0)
		mustBeErr(t, err, fs.ErrFenced)
		a.handles[id].Release()
		_, err = a.open("f", rw).WritePages(ctxT(t), page, 0)
		mustBeErr(t, err, nil)
	})
}

func TestRefusedPages_FailTheMapping(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		h, page := a.create("f"), make([]byte, mapped.PageSize)
		a.keep(h)
		_, err := h.WritePages(ctxT(t), page, fs.SizeMax)
		mustBeErr(t, err, fs.ErrFileTooBig)
		_, _, err = h.ReadPages(ctxT(t), page, 0)
		mustBeErr(t, err, fs.ErrFenced)
	})
}

func TestRefusedPages_FailOnlyTheirOwnMappingAlsoAfterACrash(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		page := make([]byte, mapped.PageSize)
		failed, sound := a.keep(a.stored("f", page)), a.keep(a.stored("g", page))
		mustBeErr(t, errOf(a.handles[failed].WritePages(ctxT(t), page, fs.SizeMax)), fs.ErrFileTooBig)
		a.crash(nil)
		mustBeErr(t, a.handles[failed].LockLost(), fs.ErrFenced)
		mustBeErr(t, a.handles[sound].LockLost(), nil)
		mustBeErr(t, a.kept.mayStore(a.handles[failed].Ino()), fs.ErrFenced)

		a.handles[failed].Release()
		next := a.keep(a.create("next")) // it gets the record of the closed handle
		a.upgrade()
		must.Succeed(t, errOf(a.handles[next].WritePages(ctxT(t), page, 0)))
	})
}
