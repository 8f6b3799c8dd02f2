package raftmeta

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func (c *testCluster) join(id fs.NodeID, zone string) {
	c.t.Helper()
	if _, err := c.leader().Join(c.ctx(), c.info(id, zone), "test-cluster"); err != nil {
		c.t.Fatal(err)
	}
}

// rejoin repeats Join until the leader accepts the node, as dfsnode does.
func (c *testCluster) rejoin(id fs.NodeID) {
	c.t.Helper()
	must.Happen(c.t, waitMax, string(id)+" joins", func() bool {
		_, err := c.leader().Join(c.ctx(), c.info(id, ""), "test-cluster")
		return err == nil
	})
}

// voting returns the voters that a node knows.
func voting(n *Node) []string {
	var ids []string
	for _, id := range n.adapter.Voters() {
		ids = append(ids, string(consensus.NodeOf(id)))
	}
	slices.Sort(ids)
	return ids
}

func TestOneNodeGrows_ToFiveVotersAndALearner(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		for i := 1; i < 6; i++ {
			c.start(nodeID(i))
			c.join(nodeID(i), "")
			c.join(nodeID(i), "") // a repeated call changes nothing
		}
		must.Happen(c.t, waitMax, "five vote", func() bool { return len(voting(c.leader())) == 5 })
		c.converge() // the learner has the state too
		st, err := c.leader().Status(c.ctx())
		if err != nil {
			t.Fatal(err)
		}
		voters, members := 0, 0
		for _, n := range st.Nodes {
			if n.Voter {
				voters++
			}
			if n.Member {
				members++
			}
		}
		if voters != 5 || members != 6 || !st.Quorum || st.Cluster != "test-cluster" {
			t.Errorf("status: %+v", st)
		}
		learner := slices.IndexFunc(st.Nodes, func(n fs.NodeStatus) bool { return !n.Voter })
		if _, err := c.node(st.Nodes[learner].ID).Getattr(c.ctx(), fs.RootIno); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("a learner's answer: %v", err)
		}
	})
}

func TestFailedVoter_IsReplacedByALearner(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.start("n4")
		c.join("n4", "")
		failed := c.follower()
		if failed.cfg.ID == "n4" {
			failed = c.node("n2")
		}
		must.Happen(c.t, waitMax, "the fourth follows", func() bool { return c.node("n4").ClusterID() != "" })
		c.mu.Lock()
		c.gossip[failed.cfg.ID] = fs.NodeInfo{ID: failed.cfg.ID, State: fs.NodeDead}
		c.mu.Unlock()
		c.setCut(failed.cfg.ID, true)
		must.Happen(c.t, waitMax, "the learner votes in the failed one's place", func() bool {
			v := voting(c.leader())
			return len(v) == 3 && slices.Contains(v, "n4") && !slices.Contains(v, string(failed.cfg.ID))
		})
		if !slices.ContainsFunc(c.leader().roster.Members(), func(m fs.NodeInfo) bool { return m.ID == failed.cfg.ID }) {
			t.Error("the failed node was removed from the cluster")
		}
		c.setCut(failed.cfg.ID, false)
		c.converge()
	})
}

func TestFailedVoterWithoutALearner_Stays(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		c.setCut(f.cfg.ID, true)
		for end := time.Now().Add(3 * fast.Failed); time.Now().Before(end); time.Sleep(pollPause) {
			if v := voting(c.leader()); len(v) != 3 {
				t.Fatalf("the voters became %v", v)
			}
		}
	})
}

func TestJoin_OfAnotherClusterIsRefused(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		if _, err := c.leader().Join(c.ctx(), fs.NodeInfo{ID: "x", Addr: "x:1"}, "other"); !errors.Is(err, fs.ErrWrongCluster) {
			t.Errorf("join: %v", err)
		}
		if _, err := c.leader().Join(c.ctx(), fs.NodeInfo{ID: "x"}, ""); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("join without an address: %v", err)
		}
		if n := len(c.leader().adapter.Servers()); n != 1 {
			t.Errorf("%d members", n)
		}
		n := c.start("n2")
		if _, err := n.Join(c.ctx(), fs.NodeInfo{ID: "x", Addr: "x:1"}, ""); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("join at a node without a cluster: %v", err)
		}
	})
}

func TestJoin_AgainUpdatesAddressAndZone(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		_, err := c.leader().Join(c.ctx(), fs.NodeInfo{ID: f.cfg.ID, Addr: "elsewhere:1", Zone: "z", Directory: f.directory,
			Level: state.NewestLevel}, "")
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range c.leader().adapter.Servers() {
			if s.ID == f.server && (s.Address != "elsewhere:1" || s.Suffrage != raft.Voter) {
				t.Errorf("in the configuration: %+v", s)
			}
		}
		must.Happen(c.t, waitMax, "the new address is recorded", func() bool {
			return slices.ContainsFunc(c.leader().roster.Members(), func(m fs.NodeInfo) bool {
				return m.ID == f.cfg.ID && m.Addr == "elsewhere:1" && m.Zone == "z"
			})
		})
	})
}

func TestStatfs_ShowsWhatFitsOnTheLiveMembers(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.mu.Lock()
		for i, state := range []fs.NodeState{fs.NodeAlive, fs.NodeSuspect, fs.NodeDead} {
			c.gossip[nodeID(i)] = fs.NodeInfo{ID: nodeID(i), State: state, Load: fs.Load{DiskTotalBytes: 300, DiskFreeBytes: 150}}
		}
		c.gossip["stranger"] = fs.NodeInfo{ID: "stranger", State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 9999}}
		c.mu.Unlock()
		f, err := c.leader().Statfs(c.ctx(), fs.RootIno)
		if err != nil || f.TotalBytes != 300 || f.FreeBytes != 150-space.Shown.Bytes(300) || f.Inodes != 1 {
			t.Errorf("%+v %v", f, err)
		}
	})
}

func TestStatfs_DividesByTheCopiesThatAreMade(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes, policy int
		total         uint64
	}{
		"one node":                     {nodes: 1, total: 600},
		"two nodes":                    {nodes: 2, total: 600},
		"four nodes":                   {nodes: 4, total: 800},
		"a policy with fewer replicas": {nodes: 3, policy: 2, total: 900},
		"a policy with more replicas":  {nodes: 4, policy: 4, total: 600},
		"more replicas than nodes":     {nodes: 3, policy: 5, total: 600},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, tc.nodes, nil)
				c.mu.Lock()
				for i := range tc.nodes {
					c.gossip[nodeID(i)] = fs.NodeInfo{ID: nodeID(i), State: fs.NodeAlive,
						Load: fs.Load{DiskTotalBytes: 600, DiskFreeBytes: 300 + space.Shown.Bytes(600)}}
				}
				c.mu.Unlock()
				if tc.policy != 0 {
					if err := c.leader().SetPolicy(c.ctx(), "/", fs.Policy{Replicas: tc.policy}); err != nil {
						t.Fatal(err)
					}
				}
				f, err := c.leader().Statfs(c.ctx(), fs.RootIno)
				if err != nil || f.TotalBytes != tc.total || f.FreeBytes != tc.total/2 {
					t.Errorf("%+v, %v; want %d bytes, half of them free", f, err, tc.total)
				}
			})
		})
	}
}

func TestTransactions_AreRemembered(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.Staged = func() []fs.TxStatus {
				return []fs.TxStatus{{ID: fs.TxID{Session: 9, Seq: 9}, State: fs.TxPrepared, Staged: []fs.NodeID{"n1"}}}
			}
		})
		n, s := c.leader(), c.session()
		file := s.create("a")
		c.must(n, s.tx(file))
		blob := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: []fs.NodeID{"n1", "n2"}}
		tx := s.tx(&fs.Write{Ino: file.Ino, Extents: []fs.Extent{{Len: 10, Blob: blob.ID}}, Time: 1})
		tx.Blobs = []fs.BlobInfo{blob}
		c.must(n, tx)
		refused := s.tx(s.create("a"))
		if r, err := n.Commit(c.ctx(), refused); err != nil || r.Err != fs.CodeExist {
			t.Fatalf("%+v %v", r, err)
		}
		list, err := n.Transactions(c.ctx(), 10)
		if err != nil || len(list) != 4 {
			t.Fatalf("%+v %v", list, err)
		}
		if list[0].State != fs.TxPrepared || list[1].ID != refused.ID || list[1].State != fs.TxAborted ||
			list[1].Err != fs.CodeExist ||
			list[2].State != fs.TxDecided || len(list[2].Blobs) != 1 {
			t.Errorf("%+v", list)
		}
		if got := list[3].Ops[0]; got != fmt.Sprintf("create 1/a → %d", file.Ino) {
			t.Errorf("described as %q", got)
		}
		if st, err := n.Transaction(c.ctx(), tx.ID); err != nil || st.ID != tx.ID {
			t.Errorf("%+v %v", st, err)
		}
		if _, err := n.Transaction(c.ctx(), fs.TxID{Session: 99}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("an unknown one: %v", err)
		}
		d := <-n.Decisions()
		if d.Tx != tx.ID || !d.Committed || len(d.Blobs) != 1 || d.Blobs[0] != blob.ID {
			t.Errorf("the blob store is told %+v", d)
		}
	})
}

func TestDecisions_OverflowIsTold(t *testing.T) {
	d := &decisions{queue: make(chan Decision, decisionsQueued)}
	n := &Node{decisions: d}
	for range decisionsQueued {
		d.queue <- Decision{}
	}
	if n.MissedDecisions() {
		t.Error("missed before anything was dropped")
	}
	tx := &fs.Tx{Blobs: make([]fs.BlobInfo, 1)}
	n.onDecided(1, txCommand(tx), okReply())
	if !n.MissedDecisions() || n.MissedDecisions() {
		t.Error("a dropped decision is not told once")
	}
	for i := range 2 * decisionsKept {
		n.onDecided(uint64(i), txCommand(&fs.Tx{ID: fs.TxID{Seq: uint64(i)}}), okReply())
	}
	last := d.last(3)
	if len(d.last(9999)) != decisionsKept || last[0].ID.Seq != 2*decisionsKept-1 || last[2].ID.Seq != 2*decisionsKept-3 {
		t.Errorf("remembered: %v", last)
	}
}

// layer is plain TCP as a raft.StreamLayer.
type layer struct{ net.Listener }

func (l layer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(address), timeout)
}

func openTCP(t *testing.T, dir string, id fs.NodeID, ln net.Listener) *Node {
	t.Helper()
	n, err := Open(Config{ID: id, Dir: dir, Addr: ln.Addr().String(), Transport: consensus.NewTransport(layer{ln}, nil),
		Timings:     fast,
		segmentSize: 1 << 20, stateTableSize: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	var ln net.Listener
	must.Happen(t, waitMax, "the port is free", func() (ok bool) {
		var err error
		ln, err = net.Listen("tcp", addr)
		return err == nil
	})
	return ln
}

// A node whose disk was lost returns with a new server id at its old address. It must not answer
// for the old server, and it can join.
func TestNewNodeAtAnOldAddress_DoesNotAnswerForTheOldOne(t *testing.T) {
	dir := t.TempDir()
	var nodes []*Node
	var servers []fs.NodeInfo
	for i := range 3 {
		ln := listen(t, "127.0.0.1:0")
		id := nodeID(i)
		nodes = append(nodes, openTCP(t, filepath.Join(dir, string(id)), id, ln))
		servers = append(servers, fs.NodeInfo{ID: id, Addr: ln.Addr().String(), Directory: nodes[i].directory})
	}
	defer func() {
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		}
	}()
	if err := nodes[0].Bootstrap(servers, testInit()); err != nil {
		t.Fatal(err)
	}
	leaderOf := func() (leader *Node) {
		must.Happen(t, waitMax, "there is a leader", func() bool {
			for _, n := range nodes {
				tellNothing(n)
				if _, err := n.Getattr(t.Context(), fs.RootIno); err == nil {
					leader = n
					return true
				}
			}
			return false
		})
		return leader
	}
	leader := leaderOf()
	lost := slices.IndexFunc(nodes, func(n *Node) bool { return n != leader })
	oldID, addr := nodes[lost].cfg.ID, nodes[lost].cfg.Addr
	if err := nodes[lost].Close(); err != nil {
		t.Fatal(err)
	}
	nodes[lost] = openTCP(t, filepath.Join(dir, "fresh"), "fresh", listen(t, addr))
	// Stop another node, too. If the new node answered for the old server, there would be a
	// majority.
	other := slices.IndexFunc(nodes, func(n *Node) bool { return n != leader && n != nodes[lost] })
	otherID, otherAddr := nodes[other].cfg.ID, nodes[other].cfg.Addr
	if err := nodes[other].Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := leader.OpenSession(t.Context(), fs.Mount{}); err == nil {
		t.Error("a command was committed by one of three nodes")
	}
	if has, err := nodes[lost].HasState(); has || err != nil {
		t.Errorf("the new node has taken what was meant for the old one (%v)", err)
	}
	nodes[other] = openTCP(t, filepath.Join(dir, string(otherID)), otherID, listen(t, otherAddr))
	must.Happen(t, waitMax, "the new node has joined", func() bool {
		_, err := leaderOf().Join(t.Context(), fs.NodeInfo{ID: "fresh", Addr: addr, Directory: nodes[lost].directory,
			Level: state.NewestLevel}, "")
		return err == nil
	})
	must.Happen(t, waitMax, "it has the state", func() bool { return nodes[lost].ClusterID() == "test-cluster" })
	for _, s := range leaderOf().adapter.Servers() {
		if consensus.NodeOf(s.ID) == oldID && !strings.HasSuffix(string(s.Address), ".invalid:0") {
			t.Errorf("the old node is still at %s", s.Address)
		}
	}
	must.Happen(t, waitMax, "it votes in the old one's place", func() bool {
		v := voting(leaderOf())
		return len(v) == 3 && slices.Contains(v, "fresh") && !slices.Contains(v, string(oldID))
	})
}
