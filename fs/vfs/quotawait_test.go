package vfs

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// The leader waits for the deletions of a slow mount before it refuses the chown. That takes longer than a
// session has to release a lease.
func TestCallThatWaitsForAQuota_KeepsItsSessionAlthoughItsLeaseIsWanted(t *testing.T) {
	const limited, size = 7, 10_000
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}, ReapDelay: 5 * time.Second,
			Expires: true, TimeoutMillis: 2000})
		w.setQuota(t, "", limited, fs.Limits{Bytes: size * 3 / 2})
		m, slow, other := w.mount(t, Config{WriteThrough: true}).knows(), w.mount(t, Config{}).knows(), w.mount(t, Config{})
		dir := slow.mkdir(fs.RootIno, "d")
		slow.mkdir(dir, "e")
		chown := fs.Setattr{Set: fs.SetUID, UID: limited}
		next, old := m.create("next"), m.create("old")
		next.mustWrite(t, make([]byte, size), 0)
		old.mustWrite(t, make([]byte, size), 0)
		must.Get(m.Setattr(ctxT(t), old.Ino(), chown))
		old.Release()
		must.Do(slow.Sync(ctxT(t)))
		done := make(chan struct{})
		defer close(done)
		slow.sw.hook("flush.decide.before", func() error { <-done; return nil })
		must.Do(slow.Rmdir(ctxT(t), dir, "e"))
		must.Do(m.Unlink(ctxT(t), fs.RootIno, "old"))

		session := m.Session()
		inThreads(2, func(i int) {
			if i == 0 {
				_, _ = m.Setattr(t.Context(), next.Ino(), chown) // the session tells the outcome
				return
			}
			time.Sleep(100 * time.Millisecond)
			must.Get(other.Setattr(t.Context(), next.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o600}))
		})
		if time.Sleep(time.Second); m.Session() != session {
			t.Error("the mount has lost its session")
		}
	})
}
