package raftmeta

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// wipe stops a node, deletes its metadata, and starts it again with the same name.
func (c *testCluster) wipe(id fs.NodeID) *Node {
	c.t.Helper()
	dir := c.node(id).cfg.Dir
	c.stop(id)
	if err := os.RemoveAll(dir); err != nil {
		c.t.Fatal(err)
	}
	return c.start(id)
}

// all waits until the given number of servers vote, each node has one server, and all have the same
// state.
func (c *testCluster) all(voters int) {
	c.t.Helper()
	must.Happen(c.t, waitMax, fmt.Sprintf("%d nodes vote", voters), func() bool {
		v := voting(c.leader())
		return len(v) == voters && len(slices.Compact(v)) == voters
	})
	c.converge()
}

func TestReplacedDisk_JoinsAsALearnerAndVotesAgain(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("precious")))
		f := c.follower()
		old := f.server
		fresh := c.wipe(f.cfg.ID)
		if fresh.server == old {
			t.Fatalf("the new directory has the old one's identity, %s", old)
		}
		c.rejoin(f.cfg.ID)
		c.all(3)
		for _, server := range c.leader().adapter.Servers() {
			if server.ID == old {
				t.Errorf("the lost server is still in the configuration: %+v", server)
			}
		}
		c.stop(c.leader().cfg.ID) // now the vote of the new one is needed
		if _, err := c.leader().Lookup(c.ctx(), fs.RootIno, "precious"); err != nil {
			t.Error(err)
		}
	})
}

// The leader may die between the removal of the lost server and the joining of the new one. The new
// one repeats its call.
func TestReplacedDisk_SurvivesTheLeadersDeathHalfWay(t *testing.T) {
	for _, step := range []string{"remove.server.before", "replace.removed"} {
		t.Run(step, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, 5, func(cfg *Config) { cfg.Voters = 5 })
				f, leader := c.follower(), c.leader()
				c.onStep(leader.cfg.ID, step, func() error { return errors.New("killed") })
				c.wipe(f.cfg.ID)
				must.Happen(c.t, waitMax, "the leader comes to the step", func() bool {
					_, err := leader.Join(c.ctx(), c.info(f.cfg.ID, ""), "test-cluster")
					return err != nil && err.Error() == fmt.Sprintf("join %s: killed", f.cfg.ID)
				})
				c.stop(leader.cfg.ID)
				c.rejoin(f.cfg.ID)
				c.start(leader.cfg.ID)
				c.all(5)
			})
		})
	}
}

// A new server that loses its disk again while it is a learner leaves nothing behind.
func TestReplacedDisk_AgainWhileALearner(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		id := c.follower().cfg.ID
		for range 3 {
			c.wipe(id)
			c.rejoin(id)
		}
		c.all(3)
		if n := len(c.leader().adapter.Servers()); n != 3 {
			t.Errorf("%d servers in the configuration", n)
		}
	})
}

// Two processes have the same name. The first one stays, and the other one gets an error.
func TestNameThatIsTaken_IsRefused(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for _, n := range []*Node{c.leader(), c.follower()} {
			_, err := c.leader().Join(c.ctx(), fs.NodeInfo{ID: n.cfg.ID, Addr: "elsewhere:1", Directory: "other",
				Level: state.NewestLevel}, "")
			if !errors.Is(err, fs.ErrExist) {
				t.Errorf("a second %s joins: %v", n.cfg.ID, err)
			}
		}
		c.all(3)
	})
}

// The old disk returns. Its server is not in the configuration, so it neither votes nor leads.
func TestOldDirectory_ComesBackWithoutAVote(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		kept := f.cfg.Dir + ".kept"
		c.stop(f.cfg.ID)
		if err := os.Rename(f.cfg.Dir, kept); err != nil {
			t.Fatal(err)
		}
		c.start(f.cfg.ID)
		c.rejoin(f.cfg.ID)
		c.all(3)

		c.stop(f.cfg.ID)
		if err := errors.Join(os.RemoveAll(f.cfg.Dir), os.Rename(kept, f.cfg.Dir)); err != nil {
			t.Fatal(err)
		}
		back := c.start(f.cfg.ID)
		if back.server != f.server {
			t.Fatalf("the old directory was %s and is %s", f.server, back.server)
		}
		leader := c.leader()
		other := slices.DeleteFunc(c.ids(), func(id fs.NodeID) bool { return id == back.cfg.ID || id == leader.cfg.ID })[0]
		c.setCut(leader.cfg.ID, true) // so that it cannot hand over
		c.stop(leader.cfg.ID)         // what is left of the three voters is one: with the old server's vote it would be two
		for end := time.Now().Add(10 * fast.Heartbeat); time.Now().Before(end); time.Sleep(fast.Heartbeat / 10) {
			if back.IsLeader() || c.node(other).IsLeader() {
				t.Fatal("a server that was replaced has voted or leads")
			}
		}
		c.setCut(leader.cfg.ID, false)
		c.start(leader.cfg.ID)
		c.rejoin(f.cfg.ID) // the one that replaced it is gone: now it may take its place again
		c.all(3)
	})
}
