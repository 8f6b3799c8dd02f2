package raftmeta

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// report sets what gossip says about a node.
func (c *testCluster) report(n fs.NodeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gossip[n.ID] = n
}

func (c *testCluster) least(n *Node) int {
	c.t.Helper()
	s, err := n.Status(c.ctx())
	if err != nil {
		c.t.Fatal(err)
	}
	return s.MinReplicas
}

// leastStays fails the test if the number changes before the leader has checked the members several
// times.
func (c *testCluster) leastStays(n *Node, want int, why string) {
	c.t.Helper()
	for end := time.Now().Add(4 * fast.Heartbeat); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if got := c.least(n); got != want {
			c.t.Fatalf("%s: at least %d replicas, want %d", why, got, want)
		}
	}
}

func TestFounders_AreMembersThatStoreFromTheFirstMomentOn(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		stream, err := c.leader().Attach(c.ctx(), s.Session, fs.Held{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = stream.Close() }()
		first, err := stream.Recv()
		if err != nil || len(first.Nodes) != 3 || first.MinReplicas != 2 || s.MinReplicas != 2 {
			t.Errorf("the first notice is %+v (%v), the session needs %d", first, err, s.MinReplicas)
		}
	})
}

func TestNewMember_CountsOnceItTakesBlobs(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Voters = 1 }) // n2 learns, so that it may be cut off
		n, s := c.leader(), c.session()
		stream, err := n.Attach(c.ctx(), s.Session, fs.Held{})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = stream.Close() }()
		if got := c.least(n); got != 1 {
			t.Fatalf("a lone node: at least %d", got)
		}
		c.start("n2")
		c.join("n2", "")
		c.leastStays(n, 1, "a node that only joined")
		full := fs.NodeInfo{ID: "n2", State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 100, ReadOnly: true}}
		c.report(full)
		c.leastStays(n, 1, "a full one")
		well := full
		well.Load.ReadOnly = false
		c.setCut("n2", true)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool {
			term, _ := n.Leader()
			sent, _, ok := n.adapter.LastContact(term, c.node("n2").server)
			return ok && time.Since(sent) > 7*fast.Heartbeat // longer than Adapter.SilenceMax can be
		})
		c.report(well)
		c.leastStays(n, 1, "one that cannot be reached")
		c.setCut("n2", false)
		must.Happen(c.t, waitMax, "it counts", func() bool { return c.least(n) == 2 })
		must.Happen(c.t, waitMax, "the mount is told", func() bool {
			notice, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			return notice.MinReplicas == 2 && len(notice.Nodes) == 2
		})
		c.report(full)
		c.leastStays(n, 2, "a member that has become full")
		c.report(fs.NodeInfo{ID: "n2", State: fs.NodeDead})
		c.leastStays(n, 2, "a member that is called dead")
	})
}

func TestMemberThatDies_LosesItsVotes(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, dead, s := c.leader(), c.follower().cfg.ID, c.session()
		commit := func(stagedAfter uint64) *fs.TxResult {
			tx := s.tx()
			tx.Replicas, tx.StagedAfter = 3, stagedAfter
			tx.Blobs = []fs.BlobInfo{{ID: fs.BlobID{Session: tx.ID.Session, Counter: tx.ID.Seq}, Length: 1, Replicas: c.ids()}}
			return must.Get(leader.Commit(c.ctx(), tx))
		}
		before := commit(0).Index
		c.mu.Lock()
		c.gossip[dead] = fs.NodeInfo{ID: dead, State: fs.NodeDead}
		c.mu.Unlock()
		time.Sleep(time.Second)
		refused := commit(before)
		time.Sleep(time.Second)
		if again := commit(refused.Index); refused.Err != fs.CodeConflict || again.Err != fs.CodeOK {
			t.Errorf("the old vote gives %v, and a new one %v", fs.FromCode(refused.Err), fs.FromCode(again.Err))
		}
	})
}
