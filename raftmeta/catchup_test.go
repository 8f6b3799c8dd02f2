package raftmeta

import (
	"fmt"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
	"dfs/test/tier"
)

// A member that restores a snapshot needs the log entries after it. A new snapshot would delete them.
func TestSnapshot_WaitsForAMemberThatRestoresTheLastOne(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var applied atomic.Uint64 // as all members report it
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.SnapshotBytes = 5, 1
			cfg.Details = func(fs.NodeID) NodeDetails { return NodeDetails{Applied: applied.Load()} }
		})
		s, n := c.session(), c.leader()
		for i := range 20 {
			c.must(n, s.tx(s.create(fmt.Sprint("a", i))))
		}
		c.report(fs.NodeInfo{ID: c.follower().cfg.ID, State: fs.NodeAlive})
		snapshotNow(t, n)
		r := &trimmer{n: n, written: n.store.Log.BytesWritten()}
		applied.Store(n.store.State.Applied())
		for i := 0; !r.snapshotDue(); i++ {
			if i == 100 {
				t.Fatal("no snapshot is due after 100 commands")
			}
			c.must(n, s.tx(s.create(fmt.Sprint("b", i))))
		}
		applied.Store(0)
		if r.snapshotDue() {
			t.Error("a snapshot is taken although a member restores the last one")
		}
		for i := 0; !r.snapshotDue(); i++ {
			if i == 1000 {
				t.Fatal("the log grows without bound while a member restores a snapshot")
			}
			c.must(n, s.tx(s.create(fmt.Sprint("c", i))))
		}
	})
}

// trim takes a snapshot as the trimmer does, and returns the first entry that is left.
func trim(t *testing.T, r *trimmer) (first uint64) {
	t.Helper()
	if !r.snapshotDue() {
		t.Fatal("no snapshot is due")
	}
	r.snapshot()
	return must.Get(r.n.store.Log.FirstIndex())
}

func TestSnapshot_KeepsTheEntriesOfAMemberThatIsDownOnlyOnce(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var applied atomic.Uint64
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries, cfg.TrailingEntries = 5, 2
			cfg.Details = func(fs.NodeID) NodeDetails { return NodeDetails{Applied: applied.Load()} }
		})
		s, n := c.session(), c.leader()
		work := func(name string, files int) {
			for i := range files {
				c.must(n, s.tx(s.create(fmt.Sprint(name, i))))
			}
		}
		work("a", 10)
		c.converge()
		applied.Store(n.store.State.Applied())
		c.stop(c.follower().cfg.ID)
		r := &trimmer{n: n}
		work("b", 50)
		if first := trim(t, r); first > applied.Load() || first == 1 {
			t.Errorf("the log begins at %d, and the member has applied %d", first, applied.Load())
		}
		work("c", 500)
		if first := trim(t, r); first+10 < n.store.State.Applied() {
			t.Errorf("after the second snapshot, the log still has the entries %d to %d", first, n.store.State.Applied())
		}
	})
}

func TestSnapshot_IsDueAfterFewEntriesThatChangeManyKeys(t *testing.T) {
	tier.Slow.Test(t)
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.leader()
		r := &trimmer{n: n}
		for n.store.State.KeysChanged() < replayKeysMin {
			if r.snapshotDue() {
				t.Fatalf("a snapshot is due after %d keys", n.store.State.KeysChanged())
			}
			s := c.session()
			var creates []fs.Op
			for i := range 1000 {
				creates = append(creates, s.create(fmt.Sprint(n.store.State.Applied(), "-", i)))
			}
			c.must(n, s.tx(creates...))
		}
		if first := trim(t, r); first == 1 {
			t.Error("a new member would get the whole log")
		}
		s := c.session()
		c.must(n, s.tx(s.create("last")))
		if r.snapshotDue() {
			t.Error("the next snapshot is due after one file")
		}
	})
}

func TestNewMember_GetsASnapshotInsteadOfALongReplay(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		simnet.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, nil)
			n := c.leader()
			for n.store.State.KeysChanged() < 2*newcomerKeysMin {
				s := c.session()
				var creates []fs.Op
				for i := range 1000 {
					creates = append(creates, s.create(fmt.Sprint(s.ID, "-", i)))
				}
				c.must(n, s.tx(creates...))
			}
			if restarts {
				c.stop(n.cfg.ID)
				c.start(n.cfg.ID)
				n = c.leader()
			}
			added := c.start("n2")
			c.join("n2", "")
			c.converge()
			if changed := added.store.State.KeysChanged(); changed > 100 || digest(t, added) != digest(t, n) {
				t.Errorf("restart %v: the new member has replayed the changes of %d keys, or has another state", restarts, changed)
			}
		})
	}
}
