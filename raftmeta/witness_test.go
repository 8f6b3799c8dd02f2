package raftmeta

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// joinAs makes a node call Join as at its start.
func (c *testCluster) joinAs(id fs.NodeID, witness bool) {
	c.t.Helper()
	info := c.info(id, "")
	info.Witness = witness
	_, err := c.leader().Join(c.ctx(), info, "test-cluster")
	must.Succeed(c.t, err)
}

func (c *testCluster) isWitness(id fs.NodeID) bool {
	for _, m := range c.leader().roster.Members() {
		if m.ID == id {
			return m.Witness
		}
	}
	return false
}

func TestWitness_LeadsOnlyWhileNoServerCan(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := &storageWorld{testCluster: newCluster(t, 3, nil)}
		witness := c.leader().cfg.ID
		setFull := func(full bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			for id := range c.nodes {
				c.gossip[id] = fs.NodeInfo{ID: id, State: fs.NodeAlive, Load: fs.Load{MetaFull: full && id != witness}}
			}
		}
		setFull(true)
		c.joinAs(witness, true)
		time.Sleep(3 * c.leader().cfg.Timings.Stable)
		if id := c.leader().cfg.ID; id != witness {
			t.Fatalf("%s leads, although it has no space", id)
		}
		setFull(false)
		serverLeads := func() bool { return c.leader().cfg.ID != witness }
		must.Happen(t, waitMax, "a server leads", serverLeads)

		for range 6 { // Raft alone would choose the witness about every other time
			before := c.node(witness).LeaderChanges()
			first := c.leader()
			time.Sleep(first.cfg.Timings.Heartbeat)
			first.transferLeadership()
			if time.Sleep(first.cfg.Timings.Stable); !serverLeads() || c.node(witness).LeaderChanges() != before+1 {
				t.Fatal("the leadership has not gone straight to the other server")
			}
		}

		c.stop(c.leader().cfg.ID)
		must.Happen(t, waitMax, "the remaining server leads", serverLeads)
		c.node(c.leader().cfg.ID).HandOverTo(witness)
		must.Happen(t, waitMax, "the witness hands back", serverLeads)
	})
}

func TestWitness_KeepsItsRoleUntilItJoinsWithoutIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		w.add(1, 2)
		id := nodeID(2)
		w.start(id)
		w.joinAs(id, true)
		w.alive(id, fs.NodeAlive)
		must.Happen(t, waitMax, "it votes, and counts for min-replicas", func() bool {
			return len(voting(w.leader())) == 3 && w.leader().roster.Records()[2].Storing
		})
		if err := w.leader().DrainNode(w.ctx(), id, false); !errors.Is(err, fs.ErrInvalid) || !w.isWitness(id) {
			t.Errorf("after an undrain with the result %v, it is a witness: %v", err, w.isWitness(id))
		}
		takesBlobs := func() bool { return !w.leader().roster.Nodes()[2].Load.ReadOnly }
		setServer := func(s fs.NodeState) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for i, state := range []fs.NodeState{fs.NodeAlive, s} {
				w.gossip[nodeID(i)] = fs.NodeInfo{ID: nodeID(i), State: state, Load: fs.Load{DiskTotalBytes: 1 << 40, DiskFreeBytes: 1 << 39}}
			}
		}
		if setServer(fs.NodeAlive); takesBlobs() {
			t.Error("mounts use the witness while both servers work")
		}
		if setServer(fs.NodeDead); !takesBlobs() {
			t.Error("mounts avoid the witness while a server is dead")
		}
		setServer(fs.NodeAlive)
		if w.joinAs(id, false); w.isWitness(id) || !takesBlobs() {
			t.Error("it has not become a server")
		}
	})
}

func TestWitness_JoinsAsAServerBelowItsFeatureLevel(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(c *Config) { c.MaxLevel = state.LevelWitnesses - 1 })
		if c.joinAs(nodeID(2), true); c.isWitness(nodeID(2)) {
			t.Error("the metadata has a role that older nodes do not know")
		}
	})
}
