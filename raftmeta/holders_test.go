package raftmeta

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/leader"
	"dfs/test/must"
)

// storageWorld is a cluster whose members call Join again and again, like dfsnode, so that the leader
// may leave them without metadata.
type storageWorld struct {
	*testCluster
	wishes map[fs.NodeID]fs.MetadataWish
}

// newStorageWorld starts a cluster of one node.
func newStorageWorld(t *testing.T, tune func(*Config)) *storageWorld {
	w := &storageWorld{wishes: map[fs.NodeID]fs.MetadataWish{}}
	w.testCluster = newCluster(t, 1, func(c *Config) {
		c.Metadata = fs.MetadataAuto
		c.Timings.Release, c.Timings.Forsake = 300*time.Millisecond, time.Second
		c.Reach = func(context.Context, string) error { return nil }
		if tune != nil {
			tune(c)
		}
	})
	w.alive(nodeID(0), fs.NodeAlive)
	return w
}

func (w *storageWorld) alive(id fs.NodeID, s fs.NodeState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gossip[id] = fs.NodeInfo{ID: id, State: s, Load: fs.Load{DiskTotalBytes: 1000, DiskFreeBytes: 500}}
}

// add starts nodes from the i-th to the last one, which join.
func (w *storageWorld) add(from, to int) {
	w.t.Helper()
	for i := from; i < to; i++ {
		w.start(nodeID(i))
		w.alive(nodeID(i), fs.NodeAlive)
		w.call()
	}
}

// call makes all running nodes call Join once. It returns those that the leader leaves without
// metadata.
func (w *storageWorld) call() (without []fs.NodeID) {
	for _, id := range w.ids() {
		info := w.info(id, "")
		if wish, ok := w.wishes[id]; ok {
			info.Metadata = wish
		}
		if j, err := w.leader().Join(w.ctx(), info, "test-cluster"); err == nil && !j.Metadata {
			without = append(without, id)
		}
	}
	return without
}

// holding returns the members in Raft's configuration.
func (w *storageWorld) holding() (ids []fs.NodeID) {
	for _, s := range w.leader().adapter.Servers() {
		ids = append(ids, consensus.NodeOf(s.ID))
	}
	slices.Sort(ids)
	return ids
}

func (w *storageWorld) holds(id fs.NodeID) bool { return slices.Contains(w.holding(), id) }

func TestManyMembers_SevenHoldTheMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		w.add(1, 10)
		must.Happen(w.t, waitMax, "five vote", func() bool { return len(voting(w.leader())) == 5 })
		if ids := w.holding(); len(ids) != 7 {
			t.Errorf("%v hold the metadata, not seven members", ids)
		}
		if without := w.call(); len(without) != 3 {
			t.Errorf("%v are told that they hold no metadata, not three members", without)
		}
		must.Happen(w.t, waitMax, "all members count for min-replicas, also those without metadata", func() bool {
			s, err := w.leader().Status(w.ctx())
			return err == nil && len(s.Nodes) == 10 && !slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return !n.Storing })
		})
		s, err := w.leader().Status(w.ctx())
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range s.Nodes {
			if !n.Member || n.Metadata != w.holds(n.ID) {
				t.Errorf("the status of %s: member %v, metadata %v", n.ID, n.Member, n.Metadata)
			}
		}
	})
}

// A member without metadata takes the place of one that is gone, and also that of one that was removed.
func TestHolderThatIsGone_IsReplaced(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		w.add(1, 9)
		must.Happen(w.t, waitMax, "five vote", func() bool { return len(voting(w.leader())) == 5 })
		gone := w.holding()[slices.IndexFunc(w.holding(), func(id fs.NodeID) bool { return id != w.leader().cfg.ID })]
		w.stop(gone)
		w.alive(gone, fs.NodeDead)
		must.Happen(w.t, waitMax, "another member has the metadata", func() bool {
			w.call()
			return len(w.holding()) == 7 && !w.holds(gone) && len(voting(w.leader())) == 5
		})
		removed := w.follower().cfg.ID
		if err := w.leader().RemoveNode(w.ctx(), removed, true); err != nil {
			t.Fatal(err)
		}
		w.stop(removed)
		must.Happen(w.t, waitMax, "the last member gets the metadata", func() bool {
			w.call()
			return len(w.holding()) == 7 && !w.holds(removed)
		})
		w.start(gone) // its old metadata is worth nothing
		w.alive(gone, fs.NodeAlive)
		must.Happen(w.t, waitMax, "the leader tells it so", func() bool { return slices.Contains(w.call(), gone) })
	})
}

// After an upgrade, too many members hold the metadata. They give it up one after the other.
func TestTooManyHolders_Release(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		for i := 1; i < 9; i++ {
			w.wishes[nodeID(i)] = fs.MetadataAlways
		}
		w.add(1, 9)
		must.Happen(w.t, waitMax, "all nine members of an old version hold the metadata", func() bool {
			w.call() // a node repeats Join until the leader has accepted it
			return len(w.holding()) == 9
		})
		clear(w.wishes)
		must.Happen(w.t, waitMax, "two have given up the metadata", func() bool {
			w.call()
			return len(w.holding()) == 7 && len(voting(w.leader())) == 5
		})
	})
}

// Members that do not want the metadata give it up when three others have it, even the leader.
func TestUnwillingMembers_ReleaseTheMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, func(c *Config) {
			if c.ID == nodeID(0) || c.ID == nodeID(1) {
				c.Metadata = fs.MetadataNo
			}
		})
		w.add(1, 3)
		must.Happen(w.t, waitMax, "all of three vote, because there are no others", func() bool { return len(voting(w.leader())) == 3 })
		w.add(3, 6)
		must.Happen(w.t, waitMax, "only the willing hold the metadata", func() bool {
			w.call()
			return slices.Equal(w.holding(), []fs.NodeID{nodeID(2), nodeID(3), nodeID(4), nodeID(5)})
		})
	})
}

// Each member that gives up the metadata restarts parts of its process. If all did that at once, file data could
// not be read.
func TestUnwillingMembers_LeaveOneAfterTheOther(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const release = time.Second
		w := newStorageWorld(t, func(c *Config) { c.Voters, c.Timings.Release = 3, release })
		w.add(1, 5)
		must.Happen(w.t, waitMax, "three of five vote", func() bool { return len(voting(w.leader())) == 3 && len(w.holding()) == 5 })
		for _, s := range w.leader().adapter.Servers() {
			if s.Suffrage != raft.Voter {
				w.wishes[consensus.NodeOf(s.ID)] = fs.MetadataNo
			}
		}
		var left []time.Time
		must.Happen(w.t, waitMax, "two have given up the metadata", func() bool {
			w.call()
			for range 5 - len(w.holding()) - len(left) {
				left = append(left, time.Now())
			}
			return len(left) == 2
		})
		if apart := left[1].Sub(left[0]); apart < release/2 {
			t.Errorf("they did that %v apart", apart)
		}
	})
}

// While an older version runs on one member, nobody is left without metadata: that member could not say
// so to others.
func TestOlderMember_EverybodyHoldsTheMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, func(c *Config) { c.beforeLevels = true })
		w.add(1, 9)
		if ids := w.holding(); len(ids) != 9 {
			t.Errorf("only %v hold the metadata", ids)
		}
	})
}

// Two processes with the name of a member without metadata must not replace each other all the time.
func TestSecondProcessWithTheNameOfAStorageMember_IsRefused(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		w.add(1, 8)
		without := w.call()
		if len(without) != 1 {
			t.Fatalf("%v hold no metadata", without)
		}
		second := w.info(without[0], "")
		second.Addr, second.Directory = "elsewhere:1", "0123456789abcdef"
		if _, err := w.leader().Join(w.ctx(), second, "test-cluster"); fs.CodeOf(err) != fs.CodeBusy {
			t.Errorf("the second process gets %v", err)
		}
		if i := slices.IndexFunc(w.leader().roster.Members(), func(m fs.NodeInfo) bool {
			return m.ID == without[0]
		}); w.leader().roster.Members()[i].Addr != addrOf(without[0]) {
			t.Error("others look for the member where the second process is")
		}
		second.Addr = addrOf(without[0]) // the first one has ended, because the address is free
		if _, err := w.leader().Join(w.ctx(), second, "test-cluster"); err != nil {
			t.Errorf("the next process gets %v", err)
		}
		if slices.ContainsFunc(w.leader().adapter.Servers(), func(s raft.Server) bool {
			return consensus.NodeOf(s.ID) == without[0]
		}) {
			t.Error("it is in Raft's configuration")
		}
	})
}

// A member whose disk has no space for metadata could not keep up with the log.
func TestMemberWithAFullDisk_DoesNotGetTheMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		w := newStorageWorld(t, nil)
		w.add(1, 4)
		w.start(nodeID(4))
		full := fs.NodeInfo{ID: nodeID(4), State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 1000, MetaFull: true}}
		w.report(full)
		if without := w.call(); !slices.Equal(without, []fs.NodeID{full.ID}) {
			t.Errorf("%v hold no metadata", without)
		}
		if slices.ContainsFunc((&leaderTerm{n: w.leader()}).LogSpace(), func(s leader.LogSpace) bool { return s.Full }) {
			t.Error("its disk counts as space for the log, so new files are refused, and the trash is purged")
		}
		w.alive(full.ID, fs.NodeAlive)
		must.Happen(w.t, waitMax, "it gets the metadata when there is space", func() bool { return len(w.call()) == 0 })
	})
}

// A firewall may hide some members from the leader. While it tries to reach them, others can join.
func TestMemberThatCannotBeReached_DelaysNobody(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		trying, release := make(chan struct{}), make(chan struct{})
		w := newStorageWorld(t, func(c *Config) {
			c.Reach = func(context.Context, string) error {
				select {
				case trying <- struct{}{}:
					<-release
				case <-release:
				}
				return fs.ErrUnavailable
			}
		})
		defer close(release)
		w.wishes[nodeID(1)], w.wishes[nodeID(2)], w.wishes[nodeID(3)] = fs.MetadataYes, fs.MetadataYes, fs.MetadataNo
		w.add(1, 4)
		<-trying
		joined := make(chan error, 1)
		go func() {
			_, err := w.leader().Join(w.ctx(), w.info(nodeID(1), ""), "test-cluster")
			joined <- err
		}()
		select {
		case err := <-joined:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(2 * time.Second):
			t.Error("a Join waits for the member that cannot be reached")
		}
	})
}
