package raftmeta

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

// newOldCluster returns a cluster of nodes from before feature levels, and a function that upgrades
// one of them.
func newOldCluster(t *testing.T, n int) (*testCluster, func(fs.NodeID)) {
	t.Helper()
	var mu sync.Mutex
	upgraded := map[fs.NodeID]bool{}
	c := newCluster(t, n, func(cfg *Config) {
		mu.Lock()
		defer mu.Unlock()
		cfg.beforeLevels = !upgraded[cfg.ID]
		cfg.Timings.Failed = time.Minute // no learner replaces a voter that is being upgraded
	})
	return c, func(id fs.NodeID) {
		mu.Lock()
		upgraded[id] = true
		mu.Unlock()
		c.stop(id)
		c.start(id)
	}
}

func (c *testCluster) level(id fs.NodeID) uint64 {
	c.t.Helper()
	level, err := machine.Level(c.node(id).store.State)
	if err != nil {
		c.t.Fatal(err)
	}
	return level
}

func TestFeatureLevel_OfANewClusterIsTheNewest(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, err := c.leader().Status(c.ctx())
		if err != nil || s.Level != state.NewestLevel {
			t.Errorf("status: %+v, %v", s, err)
		}
	})
}

func TestFeatureLevel_RisesWithTheLastUpgradedMember(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c, upgrade := newOldCluster(t, 3)
		c.start("n4")
		c.join("n4", "") // a learner, because three others vote
		for _, id := range []fs.NodeID{"n1", "n2", "n3"} {
			upgrade(id)
			c.leader()
		}
		if voters := voting(c.leader()); slices.Contains(voters, "n4") {
			t.Fatalf("the voters are %v", voters)
		}
		must.Happen(c.t, waitMax, "all members answer the leader, which tries to raise the level", func() bool {
			r, _ := c.leader().leader.get()
			return r != nil && !slices.ContainsFunc(c.ids(), func(id fs.NodeID) bool { return !r.members.Replies(id) }) &&
				r.members.RaiseLevel(c.ctx()) == nil
		})
		if level := c.level(c.leader().cfg.ID); level != 0 {
			t.Fatalf("with an old learner the level is %d", level)
		}
		upgrade("n4")
		for _, id := range c.ids() {
			must.Happen(c.t, waitMax, string(id)+" has the new level", func() bool { return c.level(id) == state.NewestLevel })
		}
		c.converge()
	})
}

func TestFeatureLevel_IsNotRaisedWhileAMemberIsDown(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		down := c.follower().cfg.ID
		known := func(level uint64) func() bool {
			return func() bool {
				r, _ := c.leader().leader.get()
				return r != nil && r.members.CommonLevel() == level
			}
		}
		must.Happen(c.t, waitMax, "the leader hears that all members know the newest level", known(state.NewestLevel))
		c.setCut(down, true)
		must.Happen(c.t, waitMax, "the leader does not rely on a member that is silent", known(0))
	})
}

func TestJoin_RefusesANodeThatDoesNotKnowTheFeatureLevel(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.start("n2")
		old := c.info("n2", "")
		old.Level = state.NewestLevel - 1
		_, err := c.leader().Join(c.ctx(), old, "test-cluster")
		if !errors.Is(err, fs.ErrNotSupported) || !strings.Contains(err.Error(), "install") {
			t.Errorf("join: %v", err)
		}
		if servers := c.leader().adapter.Servers(); len(servers) != 1 {
			t.Errorf("the servers are %v", servers)
		}
		c.join("n2", "") // after the upgrade
	})
}

// raiseTooFar changes a state as if a newer version of dfs had raised its feature level.
func raiseTooFar(t *testing.T, s *storage.StateDB) {
	t.Helper()
	snap, err := s.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	const counters = "!counters"
	value, err := snap.Reader().Get([]byte(counters))
	if err != nil || value[0] != 2 || value[len(value)-1] != state.NewestLevel {
		t.Fatalf("the counters are %x, %v; the feature level should be the last byte", value, err)
	}
	value = bytes.Clone(value)
	value[len(value)-1]++
	o := state.NewOverlay(snap.Reader())
	if err := errors.Join(o.Set([]byte(counters), value), s.Write(o, snap.Position, nil)); err != nil {
		t.Fatal(err)
	}
}

func TestNodeThatIsTooOldForItsState_DoesNotStart(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		cfg := c.leader().cfg
		c.stop(cfg.ID)
		s := openTestStorage(t, cfg.Dir)
		raiseTooFar(t, s.State)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.open(cfg.ID); !errors.Is(err, state.ErrTooOld) {
			t.Errorf("open: %v", err)
		}
	})
}

// A proposal without an answer may still be committed. Then an older node that has joined in the
// meantime would have to stop.
func TestJoin_RefusesAnOlderNodeWhileItIsUnknownWhetherTheLevelRises(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c, upgrade := newOldCluster(t, 1)
		c.start("n2") // it stays old
		errNoAnswer := errors.New("no answer")
		c.onStep("n1", "propose.before", func() error { return errNoAnswer })
		upgrade("n1")
		must.Happen(c.t, waitMax, "the leader has tried to raise the level", func() bool {
			r, _ := c.leader().leader.get()
			return r != nil && errors.Is(r.members.RaiseLevel(c.ctx()), errNoAnswer)
		})
		if _, err := c.leader().Join(c.ctx(), c.info("n2", ""), "test-cluster"); !errors.Is(err, fs.ErrNotSupported) {
			t.Errorf("join: %v", err)
		}
	})
}

func TestMaxLevel_HoldsTheLevelUntilTheLastMemberIsReleased(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const held = state.NewestLevel - 1
		var released sync.Map
		c := newCluster(t, 3, func(cfg *Config) {
			if _, ok := released.Load(cfg.ID); !ok {
				cfg.MaxLevel = held
			}
		})
		release := func(id fs.NodeID) {
			released.Store(id, true)
			c.stop(id)
			c.start(id)
			c.leader()
		}
		release("n1")
		release("n2")
		must.Happen(c.t, waitMax, "all members reply to the leader, which tries to raise the level", func() bool {
			r, _ := c.leader().leader.get()
			return r != nil && r.members.CommonLevel() == held && r.members.RaiseLevel(c.ctx()) == nil
		})
		if level := c.level(c.leader().cfg.ID); level != held {
			t.Fatalf("with a member that holds it the level is %d", level)
		}
		must.Happen(c.t, waitMax, "the leader and the member itself say who holds the level", func() bool {
			return !slices.ContainsFunc([]*Node{c.leader(), c.node("n3")}, func(n *Node) bool {
				s, err := n.Status(c.ctx())
				return err != nil || !slices.Equal(s.LevelHeldBy, []fs.NodeID{"n3"})
			})
		})
		release("n3")
		must.Happen(c.t, waitMax, "the level rises", func() bool { return c.level("n3") == state.NewestLevel })
		if s, err := c.leader().Status(c.ctx()); err != nil || len(s.LevelHeldBy) > 0 {
			t.Errorf("status after the release: %+v, %v", s, err)
		}

		released.Delete(fs.NodeID("n3"))
		c.stop("n3")
		if _, err := c.open("n3"); !errors.Is(err, fs.ErrInvalid) || !strings.Contains(err.Error(), "never falls") {
			t.Errorf("holding a level that the cluster has left: %v", err)
		}
	})
}

func TestMaxLevel_HoldsInARecovery(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		const held = state.NewestLevel - 1
		c := newCluster(t, 1, func(cfg *Config) { cfg.MaxLevel = held })
		cfg := c.leader().cfg
		c.stop(cfg.ID)
		tooLow := cfg
		tooLow.MaxLevel = 1 // too low for the commands of a recovery
		if _, err := MakeSoleVoter(tooLow); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("a recovery at level 1: %v", err)
		}
		if _, err := MakeSoleVoter(cfg); err != nil {
			t.Fatal(err)
		}
		c.start(cfg.ID)
		if level := c.level(c.leader().cfg.ID); level != held {
			t.Errorf("after the recovery the level is %d", level)
		}
	})
}
