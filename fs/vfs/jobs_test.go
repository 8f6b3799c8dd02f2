package vfs

import (
	"errors"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
)

func TestLoss_IsToldOnceToItsJobAndToNoOther(t *testing.T) {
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
		mustBeErr(t, a.create("done").Fsync(WithJob(ctxT(t), wrote), false), ErrJobLost)
		mustBeErr(t, mkdir(named), ErrJobLost)
		mustBeErr(t, errors.Join(mkdir(wrote), mkdir(named)), nil)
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
