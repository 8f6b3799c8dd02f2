package vfs

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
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

func TestJobThatHasLostChanges_CannotPublishOrSyncADirectory(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("a", []byte("a"))
		m.stored("b", []byte("b"))
		upload, a, b := m.nameless([]byte("new")), m.entryOf("a"), m.entryOf("b")
		ctx, to := WithJob(ctxT(t), 1), NewName{Parent: fs.RootIno, Name: "new"}
		m.writer.Losses().Record(m.stored("lost", nil).Ino(), losses.OfName, fs.ErrStale, losses.Authors{1})
		_, _, linked := upload.LinkWith(ctx, to, Metadata{})
		_, _, renamed := m.RenameWith(ctx, a, to, Metadata{})
		for name, err := range map[string]error{
			"link":         linked,
			"rename":       renamed,
			"replace":      errOf(upload.Replace(ctx, a.guard())),
			"replace from": errOf(m.ReplaceFrom(ctx, &a.Attr, b, "aside", Metadata{})),
			"fsync":        m.openRoot().Fsync(ctx),
		} {
			if !errors.Is(err, ErrJobLost) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestFailedFsync_CountsForItsJobOnlyIfItReportsTheEndOfASession(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		for cause, next := range map[error]error{fs.ErrFenced: nil, fs.ErrNoSpace: ErrJobLost} {
			h, ctx := m.createKnown(cause.Error()), WithJob(ctxT(t), 1)
			m.writer.Losses().Record(h.Ino(), losses.OfData, cause, losses.Authors{1})
			mustBeErr(t, h.Fsync(ctx, false), cause)
			mustBeErr(t, h.Fsync(ctx, false), next)
		}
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
