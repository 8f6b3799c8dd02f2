package vfs

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func TestLoss_IsToldToItsJobAndToNoOther(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		const synced, wrote, named, ended = 1, 2, 3, 4
		made := 0
		mkdir := func(job Job) error {
			made++
			_, err := a.Mkdir(WithJob(ctxT(t), job), Caller{}, fs.RootIno, fmt.Sprint(made), 0o755)
			return err
		}
		h := a.create("f")
		mustBeErr(t, errors.Join(mkdir(synced), a.Sync(ctxT(t))), nil)
		_, err := h.Write(WithJob(ctxT(t), wrote), []byte("new"), 0)
		mustBeErr(t, errors.Join(err, mkdir(named), mkdir(ended)), nil)
		a.crash(nil)
		a.upgrade()
		a.crash(nil)
		a.ForgetJobs(func(job Job) bool { return job == ended })
		mustBeErr(t, errors.Join(mkdir(synced), mkdir(ended)), nil)
		a.create("done").mustFlush(t)
		fsync := func(job Job) error { return a.open("done", rw).Fsync(WithJob(ctxT(t), job), false) }
		time.Sleep(time.Minute) // the time counts from the first report
		mustBeErr(t, fsync(wrote), ErrJobLost)
		mustBeErr(t, mkdir(named), ErrJobLost)
		told := time.Now()
		time.Sleep(2 * time.Second)
		a.upgrade()
		a.crash(nil)
		time.Sleep(10*time.Second - time.Since(told))
		mustBeErr(t, mkdir(wrote), ErrJobLost)
		mustBeErr(t, mkdir(named), ErrJobLost)
		time.Sleep(100 * time.Millisecond)
		mustBeErr(t, errors.Join(mkdir(wrote), mkdir(named), fsync(wrote)), nil)
		a.upgrade()
		mustBeErr(t, fsync(named), ErrJobLost)
		mustBeErr(t, errors.Join(fsync(named), mkdir(named)), nil)
	})
}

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
		a.crash(nil)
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
