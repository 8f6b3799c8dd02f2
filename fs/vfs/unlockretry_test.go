package vfs

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

// SQLite's mapping says how much of its log is valid. The first attempt to unlock drops the pages of the
// mapping, and later attempts must still flush the log first.
func TestMapping_KeepsTheLockUntilOtherFilesAreFlushed(t *testing.T) {
	mappers(t, 2, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		m, k, l := mounts[0], all[0], rangeLock(1, fs.LockWrite, 0, 0)
		log := m.stored("log", nil)
		mustLock(t, k.h, l, fs.LockGranted)
		_ = all[1].load(0)
		k.add(0)
		m.sw.set("stage", fs.ErrUnavailable) // only the log needs a blob
		log.mustWrite(t, pattern(1, 100_000), 0)
		_, err := k.h.Unlock(ctxT(t), l)
		mustBeErr(t, err, fs.ErrUnavailable)
		time.Sleep(time.Minute)
		if len(w.meta.Locks()) != 1 {
			t.Error("the lock is released before the log is flushed")
		}
		m.sw.set("stage", nil)
		must.Happen(t, waitMax, "the lock is released", func() bool { return len(w.meta.Locks()) == 0 })
	})
}
