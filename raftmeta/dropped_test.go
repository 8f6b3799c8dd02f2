package raftmeta

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
	"dfs/test/tier"
)

func isDropped(err error) bool {
	_, ok := errors.AsType[*DroppedError](err)
	return ok
}

// backUp copies the directory of a node, which it stops meanwhile.
func (c *testCluster) backUp(id fs.NodeID) string {
	c.t.Helper()
	c.stop(id)
	copied := filepath.Join(c.t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(filepath.Join(c.dir, string(id)))); err != nil {
		c.t.Fatal(err)
	}
	c.start(id)
	return copied
}

// restore replaces the directory of a stopped node by a copy. If unnoticed is set, the node cannot
// tell, as after a snapshot of its disk was rolled back.
func (c *testCluster) restore(id fs.NodeID, copied string, unnoticed bool) {
	c.t.Helper()
	dir := filepath.Join(c.dir, string(id))
	err := errors.Join(os.RemoveAll(dir), os.Rename(copied, dir))
	if unnoticed {
		err = errors.Join(err, os.Truncate(filepath.Join(dir, "wal", "mark"), 12))
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// forget commits files on n1 and n2 only, stops all nodes, and restores n2 from a copy that lacks
// the files. If elect is set, the copy lacks an election, too.
func (c *testCluster) forget(s *testSession, unnoticed, elect bool) {
	c.t.Helper()
	c.retry(s.tx(s.create("old")))
	c.converge()
	copied := c.backUp("n2")
	c.stop("n3")
	if elect {
		c.leader()
		c.setCut("n1", true)
		must.Happen(c.t, waitMax, "there is no leader", func() bool { return !c.node("n1").isRaftLeader() && !c.node("n2").isRaftLeader() })
		c.setCut("n1", false)
	}
	for i := range 10 {
		c.retry(s.tx(s.create(fmt.Sprint("acked", i))))
	}
	c.converge()
	c.setCut("n1", true) // so that no leadership is handed over
	c.stop("n1")
	c.stop("n2")
	c.setCut("n1", false)
	c.restore("n2", copied, unnoticed)
}

func (c *testCluster) mustHave(name string) {
	c.t.Helper()
	if _, err := c.leader().Explain(c.ctx(), "/"+name); err != nil {
		c.t.Errorf("%s is lost: %v", name, err)
	}
}

// mustElectNobody watches two nodes for many rounds of elections.
func (c *testCluster) mustElectNobody(a, b *Node) {
	c.t.Helper()
	end := time.Now().Add(10 * fast.Heartbeat)
	must.Happen(c.t, waitMax, "the rounds are over", func() bool {
		if a.isRaftLeader() || b.isRaftLeader() {
			c.t.Fatal("the old copy has elected a leader")
		}
		return time.Now().After(end)
	})
}

func TestRestoredVoter_ElectsNoLeaderThatLacksCommittedEntries(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.forget(c.session(), false, false)
		n2, n3 := c.start("n2"), c.start("n3")
		c.mustElectNobody(n2, n3)
		if !n2.Restored() || n3.Restored() {
			t.Errorf("restored: n2 %v, n3 %v", n2.Restored(), n3.Restored())
		}
		c.start("n1")
		c.mustHave("acked9")
		must.Happen(c.t, waitMax, "n2 has caught up", func() bool { return !n2.Restored() })
		c.converge()
		c.stop("n1")
		c.stop("n2")
		c.start("n2")
		c.mustHave("acked9") // n2 votes again
	})
}

// Such a copy does not even know who the voters are.
func TestRestoredVoter_WithoutALogDoesNotVote(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		var servers []fs.NodeInfo
		for i := range 3 {
			c.start(nodeID(i))
			servers = append(servers, c.info(nodeID(i), ""))
		}
		empty := c.backUp("n2")
		if err := c.node("n1").Bootstrap(servers, testInit()); err != nil {
			t.Fatal(err)
		}
		c.forget(c.session(), false, false)
		c.restore("n2", empty, false)
		c.mustElectNobody(c.start("n2"), c.start("n3"))
		c.start("n1")
		c.mustHave("acked9")
	})
}

func TestRestoredVoters_ElectALeaderWhenAllAnswer(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.retry(s.tx(s.create("f")))
		c.converge()
		ids, copies := c.ids(), map[fs.NodeID]string{}
		for _, id := range ids {
			copies[id] = c.backUp(id)
		}
		for _, id := range ids {
			c.stop(id)
			c.restore(id, copies[id], false)
		}
		for _, id := range ids {
			c.start(id)
		}
		c.mustHave("f")
		for _, id := range ids {
			must.Happen(c.t, waitMax, "no node is restored any more", func() bool { return !c.node(id).Restored() })
		}
	})
}

func TestDroppedEntries_TheNodeThatHasThemKeepsThem(t *testing.T) {
	tier.Slow.Test(t)
	for name, o := range map[string]struct {
		later                      int // entries in the new history
		snapshot, stateless, elect bool
	}{
		"the new log is shorter":                 {later: 1},
		"the new log is longer":                  {later: 40},
		"the leader sends a snapshot":            {later: 40, snapshot: true},
		"a term has had two leaders":             {later: 40, elect: true},
		"two leaders, and a snapshot":            {later: 40, elect: true, snapshot: true},
		"the node has lost its state in a crash": {later: 40, stateless: true},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 2 })
				s := c.session()
				c.forget(s, true, o.elect)
				if o.stateless {
					if err := os.Remove(filepath.Join(c.dir, "n1", "state", "CURRENT")); err != nil {
						t.Fatal(err)
					}
				}
				c.start("n2")
				c.start("n3")
				for i := range o.later {
					c.retry(s.tx(s.create(fmt.Sprint("later", i))))
				}
				if o.snapshot {
					c.converge()
					snapshotNow(t, c.node("n2"))
					snapshotNow(t, c.node("n3"))
				}
				// The term of n1 may be higher. Then the others must elect a leader first, which n1 can
				// be.
				for _, id := range []fs.NodeID{"n2", "n3", "n2", "n3"} {
					c.stop(id)
					c.start(id)
					c.leader()
				}
				n1 := c.start("n1")
				agreed := make(chan error, 1)
				ctx, cancel := context.WithCancel(c.ctx())
				go func() { agreed <- n1.WaitAgreed(ctx) }()
				err := c.stopped(n1)
				if cancel(); !isDropped(err) || errors.Is(err, fs.ErrCorrupt) {
					t.Fatalf("n1 has stopped with %v", err)
				}
				if <-agreed == nil {
					t.Error("n1 has agreed with the cluster, so it may have deleted blobs")
				}
				c.stop("n1")
				if _, err := c.open("n1"); !isDropped(err) {
					t.Fatalf("the next start: %v", err)
				}

				c.stop("n2")
				c.stop("n3")
				if _, err := MakeSoleVoter(c.config("n1", nil)); err != nil {
					t.Fatal(err)
				}
				c.start("n1")
				c.mustHave("acked9")
				if _, err := c.leader().Explain(c.ctx(), "/later0"); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("a file of the other history: %v", err)
				}
			})
		})
	}
}

func TestLastTime_IsThatOfTheLastChangeAfterARestart(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		id := c.follower().cfg.ID
		before := time.Now()
		c.retry(s.tx(s.create("f")))
		c.converge()
		c.stop(id)
		after := time.Now()
		c.retry(s.tx(s.create("g")))
		c.setCut(id, true)
		got, err := c.start(id).LastTime()
		if err != nil || got.Std().Before(before) || got.Std().After(after) {
			t.Errorf("got %v, %v; want a time between %v and %v", got.Std(), err, before, after)
		}
		c.stop(id)
		if _, last, err := MakeSoleVoterAsOf(c.config(id, nil)); err != nil || last != got {
			t.Errorf("the sole voter tells %v, %v; want %v", last.Std(), err, got.Std())
		}
	})
}
