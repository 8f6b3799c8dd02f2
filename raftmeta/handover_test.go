package raftmeta

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

func TestClose_HandsLeadershipOverAtOnce(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Timings.Heartbeat, cfg.Timings.Operation = 1500*time.Millisecond, 10*time.Second // a fail-over by time-out would take long
		})
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		old := c.leader()
		term := old.raft.Load().CurrentTerm()
		c.stop(old.cfg.ID)
		ids := c.ids()
		next := slices.IndexFunc(ids, func(id fs.NodeID) bool {
			rf := c.node(id).raft.Load()
			return rf.State() == raft.Leader && rf.CurrentTerm() == term+1
		})
		if next < 0 {
			t.Fatalf("nobody leads in term %d right after the old leader of term %d has closed", term+1, term)
		}
		for _, id := range ids {
			must.Happen(c.t, waitMax, fmt.Sprintf("%s follows the next leader", id), func() bool {
				_, leader := c.node(id).raft.Load().LeaderWithID()
				return leader == c.node(ids[next]).server
			})
			if now := c.node(id).raft.Load().CurrentTerm(); now != term+1 {
				t.Errorf("%s is in term %d, want %d", id, now, term+1)
			}
		}
		if _, err := c.leader().Lookup(c.ctx(), fs.RootIno, "a"); err != nil {
			t.Error(err)
		}
	})
}

// deafTransport sends no heartbeats to one server until a time.
type deafTransport struct {
	*simnet.Transport
	deaf *atomic.Pointer[deafness]
}

type deafness struct {
	server raft.ServerID
	until  time.Time
}

func (d deafTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	if now := d.deaf.Load(); now != nil && now.server == id && time.Now().Before(now.until) {
		return fmt.Errorf("not sent: %w", fs.ErrUnavailable)
	}
	return d.Transport.AppendEntries(id, at, req, resp)
}

// One follower learns later than the other that the leader hands over. Raft may choose either of them.
func TestTransferLeadership_WaitsForAFollowerThatLearnsOfItLate(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		for i := range 2 {
			deaf := &atomic.Pointer[deafness]{}
			c := newCluster(t, 3, func(cfg *Config) {
				cfg.Timings.Heartbeat, cfg.Timings.Operation = 1500*time.Millisecond, 10*time.Second
				cfg.Transport = deafTransport{cfg.Transport.(*simnet.Transport), deaf}
			})
			old := c.leader()
			followers := slices.DeleteFunc(c.ids(), func(id fs.NodeID) bool { return id == old.cfg.ID })
			deaf.Store(&deafness{c.node(followers[i]).server, time.Now().Add(500 * time.Millisecond)})
			old.transferLeadership()
			if old.raft.Load().State() == raft.Leader {
				t.Errorf("%s still leads; %s learned late that it hands over", old.cfg.ID, followers[i])
			}
		}
	})
}

// A restarted node does not know whether it had promised to follow a leader. It must wait until
// such a promise would have ended, even if it uses no leases itself: the leader may.
func TestRestart_WaitsOutThePromiseOfALease(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		for _, noLease := range []bool{false, true} {
			c := newCluster(t, 1, func(cfg *Config) { cfg.NoLease, cfg.Timings.Heartbeat = noLease, 700*time.Millisecond })
			c.stop("n1")
			began := time.Now()
			c.start("n1")
			if d := time.Since(began); d < 700*time.Millisecond {
				t.Errorf("noLease %v: the node took part again after %v", noLease, d)
			}
		}
	})
}

// In a cluster of two voters, the successor needs the vote of the old leader.
func TestGiveAway_WorksWithTwoVoters(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, func(cfg *Config) {
			cfg.Timings.Heartbeat, cfg.Timings.Operation = 1500*time.Millisecond, 10*time.Second
		})
		old := c.leader()
		term := old.raft.Load().CurrentTerm()
		old.transferLeadership()
		n := c.leader()
		if got := n.raft.Load().CurrentTerm(); n == old || got != term+1 {
			t.Errorf("%s leads in term %d after %s has given term %d away", n.cfg.ID, got, old.cfg.ID, term)
		}
	})
}
