package raftmeta

import (
	"fmt"
	"sync/atomic"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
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
