package raftmeta

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

func (c *testCluster) plan(id fs.NodeID) *fs.Removal {
	c.t.Helper()
	plan, err := c.leader().Removal(c.ctx(), id)
	if err != nil {
		c.t.Fatal(err)
	}
	return plan
}

// isOut fails the test unless a node is neither in the state nor in Raft's configuration.
func (c *testCluster) isOut(id fs.NodeID) {
	c.t.Helper()
	n := c.leader()
	for _, m := range n.roster.Members() {
		if m.ID == id {
			c.t.Errorf("%s is recorded", id)
		}
	}
	for _, s := range n.adapter.Servers() {
		if consensus.NodeOf(s.ID) == id {
			c.t.Errorf("%s is in the configuration", id)
		}
	}
}

func TestRemoveNode_TakesItOutForGood(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f, leader := c.follower(), c.leader()
		if err := leader.RemoveNode(c.ctx(), f.cfg.ID, false); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("a node that is alive: %v", err)
		}
		if plan := c.plan(f.cfg.ID); !plan.Alive || !plan.Voter || plan.VotersLeft != 2 || plan.VotersAlive != 2 || plan.Removed {
			t.Errorf("the plan is %+v", plan)
		}
		if err := leader.RemoveNode(c.ctx(), f.cfg.ID, true); err != nil {
			t.Fatal(err)
		}
		c.isOut(f.cfg.ID)
		must.Happen(c.t, waitMax, "it reads in the log that it is out", func() bool {
			removed, err := f.roster.Removed(f.cfg.ID)
			return removed && err == nil
		})
		if err := leader.RemoveNode(c.ctx(), f.cfg.ID, false); err != nil {
			t.Errorf("a second time: %v", err)
		}
		if plan := c.plan(f.cfg.ID); !plan.Removed || len(plan.Objections()) > 0 {
			t.Errorf("the plan is now %+v", plan)
		}
		if _, err := leader.Join(c.ctx(), fs.NodeInfo{ID: f.cfg.ID, Addr: "elsewhere:1"},
			"test-cluster"); !errors.Is(err, fs.ErrRemoved) {
			t.Errorf("it joins again: %v", err)
		}
		for _, err := range []error{leader.RemoveNode(c.ctx(), "never was", true), func() error {
			_, err := leader.Removal(c.ctx(), "never was")
			return err
		}()} {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a node that never was: %v", err)
			}
		}
		if err := f.RemoveNode(c.ctx(), leader.cfg.ID, true); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("at a follower: %v", err)
		}
		c.stop(f.cfg.ID)
		if err := leader.RemoveNode(c.ctx(), leader.cfg.ID, true); !errors.Is(err, fs.ErrNotLeader) {
			t.Errorf("the leader itself: %v", err)
		}
		must.Happen(c.t, waitMax, "another one leads", func() bool { return c.leader().cfg.ID != leader.cfg.ID })
		if err := c.leader().RemoveNode(c.ctx(), leader.cfg.ID, true); err != nil {
			t.Error(err)
		}
		c.isOut(leader.cfg.ID)
		last := c.leader()
		if err := last.RemoveNode(c.ctx(), last.cfg.ID, true); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("the last node: %v", err)
		}
	})
}

func TestRemoveNode_ThatWouldLeaveNoQuorumIsRefusedAlways(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, dead := c.leader(), c.follower()
		c.stop(dead.cfg.ID)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead.cfg.ID).Alive })
		var other fs.NodeID
		for _, id := range c.ids() {
			if id != leader.cfg.ID {
				other = id
			}
		}
		if err := leader.RemoveNode(c.ctx(), other, true); !errors.Is(err, fs.ErrInvalid) {
			t.Fatalf("one of two that answer: %v", err)
		}
		if len(leader.roster.Members()) != 3 {
			t.Errorf("members %v", leader.roster.Members())
		}
		if err := leader.RemoveNode(c.ctx(), dead.cfg.ID, false); err != nil {
			t.Errorf("the dead one: %v", err)
		}
		c.isOut(dead.cfg.ID)
	})
}

func TestRemoveNode_SparesTheLastReplicaOfABlob(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader, dead, s := c.leader(), c.follower(), c.session()
		var others []fs.NodeID
		for _, id := range c.ids() {
			if id != dead.cfg.ID {
				others = append(others, id)
			}
		}
		file := s.create("a")
		c.must(leader, s.tx(file))
		safe := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: []fs.NodeID{dead.cfg.ID, others[0]}}
		lone := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 2}, Length: 10, Replicas: []fs.NodeID{dead.cfg.ID, others[1]}}
		elsewhere := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 3}, Length: 10, Replicas: others}
		tx := s.tx(&fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: safe.ID},
			{Off: 10, Len: 10, Blob: lone.ID}, {Off: 20, Len: 10, Blob: elsewhere.ID}}})
		tx.Blobs = []fs.BlobInfo{safe, lone, elsewhere}
		c.must(leader, tx)
		if _, err := leader.change(c.ctx(), &command.SetReplicas{Blob: lone.ID, Remove: others[1:]}); err != nil {
			t.Fatal(err)
		}
		c.stop(dead.cfg.ID)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead.cfg.ID).Alive })
		if plan := c.plan(dead.cfg.ID); plan.Blobs != 2 || plan.Last != 1 {
			t.Errorf("the plan is %+v", plan)
		}
		if err := leader.RemoveNode(c.ctx(), dead.cfg.ID, false); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("a node with the last replica of a blob: %v", err)
		}
		if err := leader.RemoveNode(c.ctx(), dead.cfg.ID, true); err != nil {
			t.Error(err)
		}
		must.Happen(c.t, waitMax, "only the blob that nobody else has lists the node", func() (done bool) {
			err := leader.local(func(s *storage.ReadView) error {
				blobs, err := s.Blobs(fs.BlobID{}, 10)
				listing := slices.DeleteFunc(blobs, func(b state.BlobRecord) bool {
					return !slices.Contains(b.Replicas, dead.cfg.ID)
				})
				done = len(listing) == 1 && listing[0].ID == lone.ID
				return err
			})
			return err == nil && done
		})
	})
}

func TestRemoveNode_ReliesOnNoCopyInDoubt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var answers []map[fs.NodeID]string // to the next questions
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.Doubts = func(context.Context) (doubts map[fs.NodeID]string, _ error) {
				if len(answers) > 0 {
					doubts, answers = answers[0], answers[1:]
				}
				return doubts, nil
			}
		})
		leader, dead, s := c.leader(), c.follower().cfg.ID, c.session()
		file, holder := s.create("a"), leader.cfg.ID
		blob := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: []fs.NodeID{dead, holder}}
		tx := s.tx(file, &fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: blob.ID}}})
		tx.Blobs = []fs.BlobInfo{blob}
		c.must(leader, tx)
		c.stop(dead)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead).Alive })
		doubt := map[fs.NodeID]string{holder: "it opens a disk"}
		for when, list := range map[string][]map[fs.NodeID]string{"before": {doubt}, "after": {nil, doubt}} {
			answers = list
			if err := leader.RemoveNode(c.ctx(), dead, false); !errors.Is(err, fs.ErrBusy) || !strings.Contains(err.Error(), doubt[holder]) {
				t.Fatalf("with a doubt %s the count: %v", when, err)
			}
		}
		must.Succeed(t, leader.RemoveNode(c.ctx(), dead, false))
	})
}

// The node could be back, with an empty disk, when the leader next looks which nodes live.
func TestRemoveNode_HeedsADoubtAboutANodeThatHasJustStopped(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var doubts func() map[fs.NodeID]string
		c := newCluster(t, 5, func(cfg *Config) {
			cfg.Doubts = func(context.Context) (map[fs.NodeID]string, error) { return doubts(), nil }
		})
		leader, dead, s := c.leader(), c.follower().cfg.ID, c.session()
		c.stop(dead)
		file, holder := s.create("a"), c.follower().cfg.ID
		blob := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: []fs.NodeID{dead, holder}}
		tx := s.tx(file, &fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: blob.ID}}})
		tx.Blobs = []fs.BlobInfo{blob}
		c.must(leader, tx)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead).Alive })
		asked := 0
		doubts = func() map[fs.NodeID]string {
			if asked++; asked == 1 {
				return nil
			}
			c.stop(holder)
			must.Happen(c.t, waitMax, "the leader misses the holder", func() bool { return !c.plan(holder).Alive })
			return map[fs.NodeID]string{holder: "it is silent"}
		}
		if err := leader.RemoveNode(c.ctx(), dead, false); !errors.Is(err, fs.ErrBusy) || !strings.Contains(err.Error(), "it is silent") {
			t.Error(err)
		}
	})
}

func TestRemoveNode_OutlastsALongCountUnlessAnotherNodeDies(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		var counting atomic.Pointer[func()]
		c := newCluster(t, 5, func(cfg *Config) {
			cfg.Faults = func(step string) error {
				if f := counting.Load(); f != nil && step == "remove.count" {
					(*f)()
				}
				return nil
			}
		})
		leader, dead := c.leader(), c.follower().cfg.ID
		c.stop(dead)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead).Alive })
		other := c.follower().cfg.ID
		dawdle := func() { time.Sleep(leader.cfg.Timings.Operation + time.Second) }
		counting.Store(new(func() { c.stop(other); dawdle() }))
		if err := leader.RemoveNode(c.ctx(), dead, false); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("another node has died during the count: %v", err)
		}
		counting.Store(&dawdle)
		if err := leader.RemoveNode(c.ctx(), dead, false); err != nil {
			t.Error(err)
		}
		c.isOut(dead)
	})
}

func TestRemoveNode_RefusesACommitInFlightThatTheCountWouldMiss(t *testing.T) {
	commitDuringCount(t, true, fs.CodeConflict, nil)
}

func TestRemoveNode_FailsIfAnOlderMountCommitsDuringTheCount(t *testing.T) {
	commitDuringCount(t, false, fs.CodeOK, fs.ErrBusy)
}

func commitDuringCount(t *testing.T, checksVotes bool, wantCommit fs.Code, wantRemoval error) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		must.Happen(c.t, waitMax, "votes can be void", func() bool { return c.level(c.leader().cfg.ID) >= state.LevelVoidVotes })
		leader, dead, s := c.leader(), c.follower().cfg.ID, c.session()
		file := s.create("a")
		c.must(leader, s.tx(file))
		c.stop(dead)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead).Alive })
		b := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: append(c.ids(), dead)}
		tx := s.tx(&fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: b.ID}}})
		tx.Blobs = []fs.BlobInfo{b}
		if checksVotes {
			tx.StagedAfter = leader.raft.Load().CommitIndex()
		}
		var result *fs.TxResult
		c.onStep(leader.cfg.ID, "remove.count", func() (err error) {
			result, err = leader.Commit(c.ctx(), tx)
			return err
		})
		if err := leader.RemoveNode(c.ctx(), dead, false); !errors.Is(err, wantRemoval) {
			t.Errorf("the removal: %v, want %v", err, wantRemoval)
		}
		if result.Err != wantCommit {
			t.Errorf("the commit during the count: %+v", result)
		}
	})
}

// The only replica of an erasure-coded blob is not the last one: others can compute it.
func TestRemoveNode_DoesNotSpareACodedBlob(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		must.Happen(c.t, waitMax, "the cluster knows stripes", func() bool { return c.level(c.leader().cfg.ID) >= state.LevelStripes })
		leader, dead, s := c.leader(), c.follower(), c.session()
		file := s.create("a")
		c.must(leader, s.tx(file))
		b := fs.BlobInfo{ID: fs.BlobID{Session: s.ID, Counter: 1}, Length: 10, Replicas: c.ids()}
		tx := s.tx(&fs.Write{Ino: file.Ino, Time: 1, Extents: []fs.Extent{{Len: 10, Blob: b.ID}}})
		tx.Blobs = []fs.BlobInfo{b}
		c.must(leader, tx)
		others := slices.DeleteFunc(c.ids(), func(id fs.NodeID) bool { return id == dead.cfg.ID })
		parity := fs.BlobInfo{ID: fs.BlobID{Session: fs.ParitySession, Counter: 1}, Length: 10, Replicas: []fs.NodeID{leader.cfg.ID}}
		if _, err := leader.change(c.ctx(), &command.MakeStripe{Data: []command.SetReplicas{{Blob: b.ID, Remove: others}},
			Sums: [][]byte{{1}}, Parity: []fs.BlobInfo{parity}}); err != nil {
			t.Fatal(err)
		}
		c.stop(dead.cfg.ID)
		must.Happen(c.t, waitMax, "the leader misses it", func() bool { return !c.plan(dead.cfg.ID).Alive })
		if plan := c.plan(dead.cfg.ID); plan.Blobs != 1 || plan.Last != 0 {
			t.Errorf("the plan is %+v", plan)
		}
		if err := leader.RemoveNode(c.ctx(), dead.cfg.ID, false); err != nil {
			t.Error(err)
		}
	})
}

// The state has recorded the removal, but the leader died before it changed Raft's configuration.
func TestRemovalHalfDone_IsFinishedByTheLeader(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		f := c.follower()
		if _, err := c.leader().change(c.ctx(), &command.RemoveNode{Node: f.cfg.ID}); err != nil {
			t.Fatal(err)
		}
		must.Happen(c.t, waitMax, "it is out of the configuration", func() bool {
			return !slices.Contains(voting(c.leader()), string(f.cfg.ID))
		})
		c.isOut(f.cfg.ID)
	})
}

// A leader that is to be removed hands over, and the caller asks its successor at once.
func TestRemoveNode_AtANewLeaderWaitsForTheFirstRepliesOfTheVoters(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old, slow := c.leader(), c.follower()
		c.setCut(slow.cfg.ID, true)
		c.session() // so that the other follower has the longer log
		old.transferLeadership()
		must.Happen(c.t, waitMax, "another one leads", func() bool { return c.leader() != old })
		if _, err := c.leader().leading(c.ctx()); err != nil {
			t.Fatal(err)
		}
		heal := time.AfterFunc(20*time.Millisecond, func() { c.setCut(slow.cfg.ID, false) })
		defer heal.Stop()
		if err := c.leader().RemoveNode(c.ctx(), old.cfg.ID, true); err != nil {
			t.Fatal(err)
		}
		c.isOut(old.cfg.ID)
	})
}
