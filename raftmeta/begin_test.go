package raftmeta

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// A restarted node must know the members at once, and replay only what its state has not applied: the
// log since the newest snapshot may be long.
func TestRestart_BeginsWhereTheStateEnds(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		alone := func(id fs.NodeID, what string) {
			t.Helper()
			c.converge()
			applied, members := c.node(id).store.State.Applied(), c.node(id).adapter.Servers()
			c.stop(id)
			c.mu.Lock()
			c.cut[id] = true // so that it learns nothing from the others
			c.mu.Unlock()
			n := c.start(id)
			if got := n.raft.Load().Stats()["last_snapshot_index"]; got != fmt.Sprint(applied) {
				t.Errorf("%s: Raft begins after entry %s, want %d", what, got, applied)
			}
			if got := n.adapter.Servers(); !reflect.DeepEqual(got, members) {
				t.Errorf("%s: %s sees the members %v, want %v", what, id, got, members)
			}
			c.setCut(id, false)
		}
		id := c.follower().cfg.ID
		c.must(c.leader(), s.tx(s.create("a")))
		alone(id, "after the formation of the cluster")
		c.must(c.leader(), s.tx(s.create("b")))
		if err := c.leader().raft.Load().AddNonvoter("other", "other:1", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		c.must(c.leader(), s.tx(s.create("c")))
		alone(id, "with a new member")
		if err := c.node(id).raft.Load().Snapshot().Error(); err != nil && err != raft.ErrNothingNewToSnapshot {
			t.Fatal(err)
		}
		c.must(c.leader(), s.tx(s.create("d")))
		alone(id, "after a snapshot")
		c.must(c.leader(), s.tx(s.create("e")))
		c.converge()
	})
}

// The log may begin right after the newest snapshot. A restarted leader must still know the term of the
// last entry in the snapshot: without it, it cannot send the entries that follow to a new member.
func TestRestartedLeader_SendsTheLogAfterItsSnapshot(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.TrailingEntries = 2 })
		s, n := c.session(), c.leader()
		c.onStep("n1", "snapshot.persist", func() error {
			for i := range 5 { // more than TrailingEntries
				if _, err := n.Commit(c.ctx(), s.tx(s.create(fmt.Sprint("f", i)))); err != nil {
					return err
				}
			}
			return nil
		})
		snapshotNow(t, n)
		list, err := n.store.Snapshots.List()
		if err != nil || len(list) != 1 {
			t.Fatal(list, err)
		}
		if first, err := n.store.Log.FirstIndex(); err != nil || first != list[0].Index+1 {
			t.Fatalf("the log begins at entry %d (%v), and the snapshot ends at %d", first, err, list[0].Index)
		}
		c.stop("n1")
		c.start("n1")
		c.start("n9")
		if _, err := c.leader().Join(c.ctx(), c.info("n9", ""), ""); err != nil {
			t.Fatal(err)
		}
		c.converge()
	})
}

// The last entry before a snapshot may be one that does not change the state, such as the first one of a
// new leader.
func TestRestart_KeepsAStateThatEqualsTheSnapshot(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		c.stop("n1")
		c.start("n1")
		n := c.leader()
		snapshotNow(t, n)
		list, err := n.store.Snapshots.List()
		if err != nil || len(list) != 1 || list[0].Index <= n.store.State.Applied() {
			t.Fatalf("snapshots %+v, %v; the state ends at entry %d", list, err, n.store.State.Applied())
		}
		was := n.store.State.DatabaseName()
		c.stop("n1")
		if got := c.start("n1").store.State.DatabaseName(); got != was {
			t.Errorf("the state was restored from the snapshot: %s instead of %s", got, was)
		}
		c.must(c.leader(), s.tx(s.create("b")))
	})
}

// A node that waits until it knows all changes must not wait for entries that change nothing: another one
// may not come for long.
func TestStatus_SaysWhatWasChangedLast(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		if err := c.leader().raft.Load().AddNonvoter("other", "other:1", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		status, err := c.leader().Status(c.ctx())
		if err != nil || status.Changed == 0 || status.Applied < status.Commit {
			t.Fatalf("%+v, %v", status, err)
		}
		for _, id := range c.ids() {
			must.Happen(c.t, waitMax, "all nodes have the last change", func() bool { return c.node(id).store.State.Applied() >= status.Changed })
		}
	})
}
