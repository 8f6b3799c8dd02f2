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

// The rename waits for the write, and keeps the lease on the directory meanwhile.
func TestWriteThatWaitsForAReservation_KeepsItsSessionAlthoughALeaseIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Nodes: []fs.NodeInfo{{ID: "n1"}}, Expires: true, TimeoutMillis: 2000})
		w.setQuota(t, "", 7, fs.Limits{Bytes: 100_000})
		m, other := w.mount(t, Config{}).knows(), w.mount(t, Config{}).knows()
		mine, theirs := m.create("mine"), other.create("theirs")
		for _, h := range []*Handle{mine, theirs} {
			must.Get(h.f.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetUID, UID: 7}))
			must.Do(h.f.Sync(ctxT(t)))
		}
		theirs.mustWrite(t, make([]byte, 40_000), 0)

		session, attr := m.Session(), must.Get(m.Lookup(ctxT(t), fs.RootIno, "mine"))
		inThreads(3, func(i int) {
			switch time.Sleep(time.Duration(i) * 100 * time.Millisecond); i {
			case 0:
				_, _ = mine.Write(t.Context(), make([]byte, 70_000), 0) // the session tells the outcome
			case 1:
				_, _, _ = m.RenameWith(t.Context(), Entry{Parent: fs.RootIno, Name: "mine", Attr: attr},
					NewName{Parent: fs.RootIno, Name: "new"}, Metadata{})
			case 2:
				other.mkdir(fs.RootIno, "d")
			}
		})
		if time.Sleep(time.Second); m.Session() != session {
			t.Error("the mount has lost its session")
		}
	})
}
