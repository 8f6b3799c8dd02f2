package raftmeta

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

func TestSoleVoter_LeadsWithWhatItHas(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		for _, snapshots := range []bool{false, true} {
			c := newCluster(t, 3, nil)
			s := c.session()
			c.must(c.leader(), s.tx(s.create("a")))
			c.converge()
			survivor := c.follower()
			if snapshots {
				snapshotNow(t, survivor)
			}
			lost := slices.DeleteFunc(c.ids(), func(id fs.NodeID) bool { return id == survivor.cfg.ID })
			for _, id := range c.ids() {
				c.stop(id)
			}
			others, err := MakeSoleVoter(c.config(survivor.cfg.ID, nil))
			if err != nil || !slices.Equal(others, lost) {
				t.Fatalf("the others are %v, %v; want %v", others, err, lost)
			}
			back := c.start(survivor.cfg.ID)
			if _, err := c.leader().Lookup(c.ctx(), fs.RootIno, "a"); err != nil {
				t.Error(err)
			}
			if back.server == survivor.server {
				t.Error("the survivor still answers to those that were lost")
			}
			for _, id := range lost { // their disks are replaced
				if err := os.RemoveAll(c.config(id, nil).Dir); err != nil {
					t.Fatal(err)
				}
				c.start(id)
				c.rejoin(id)
			}
			c.all(3)
		}
	})
}

// A mount got its inode numbers when the survivor was down already.
func TestSoleVoter_MountsKeepTheirInodeNumbers(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		mountKeepsNumbers(t, newCluster(t, 3, nil), "n1")
	})
}

// The feature level was still the old one, because the other members had not been upgraded.
func TestSoleVoter_MountsKeepTheirInodeNumbersDuringAnUpgrade(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c, upgrade := newOldCluster(t, 3)
		upgrade("n1")
		mountKeepsNumbers(t, c, "n1")
	})
}

func mountKeepsNumbers(t *testing.T, c *testCluster, survivor fs.NodeID) {
	t.Helper()
	s := c.session()
	c.converge()
	c.stop(survivor)
	numbers, err := c.leader().AllocInos(c.ctx(), s.Session, 10)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range c.ids() {
		if id != survivor {
			c.stop(id)
		}
	}
	if _, err := MakeSoleVoter(c.config(survivor, nil)); err != nil {
		t.Fatal(err)
	}
	c.start(survivor)
	s.next = numbers.From
	c.must(c.leader(), s.tx(s.create("a")))
	if others, err := c.leader().AllocInos(c.ctx(), s.Session, 10); err != nil || others.From <= numbers.From+10 {
		t.Errorf("the numbers from %d on are given out again: %+v, %v", numbers.From, others, err)
	}
}

func TestSoleVoter_IsRefusedWithoutACluster(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		c.start("n1")
		if _, err := MakeSoleVoter(c.config("n1", nil)); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("while the node runs: %v", err)
		}
		c.stop("n1")
		if _, err := MakeSoleVoter(c.config("n1", nil)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without a cluster: %v", err)
		}
	})
}

// Another member may have a log that the sole voter does not know, and asks to join by itself.
func TestSoleVoter_RefusesMembersWithTheirOldMetadata(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.converge()
		survivor, term := c.follower(), uint64(0)
		for _, id := range c.ids() {
			term = max(term, c.node(id).raft.Load().CurrentTerm())
		}
		old := c.info(slices.DeleteFunc(c.ids(), func(id fs.NodeID) bool { return id == survivor.cfg.ID })[0], "")
		for _, id := range c.ids() {
			c.stop(id)
		}
		for _, known := range []int{2, 0} { // it may be repeated after a crash
			if others, err := MakeSoleVoter(c.config(survivor.cfg.ID, nil)); err != nil || len(others) != known {
				t.Fatalf("the others are %v, %v; want %d", others, err, known)
			}
		}
		back := c.start(survivor.cfg.ID)
		leader := c.leader()
		last, err := back.store.Log.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		for i := uint64(2); i <= last; i++ { // behind the configuration of the founders
			var entry raft.Log
			if err := back.store.Log.GetLog(i, &entry); err != nil {
				t.Fatal(err)
			}
			if entry.Type == raft.LogConfiguration && entry.Term <= term {
				t.Errorf("entry %d, the new configuration, has term %d: another survivor may have a command of that term there", i, entry.Term)
			}
		}
		old.Term = term
		if _, err := leader.Join(c.ctx(), old, "test-cluster"); !errors.Is(err, ErrOutdated) {
			t.Errorf("%s joins with its old metadata: %v", old.ID, err)
		}
		if n := len(leader.adapter.Servers()); n != 1 {
			t.Errorf("%d servers in the configuration", n)
		}
	})
}

// The first node that was made the only voter did not come up, so a second one was. When the first one comes
// back, its metadata must not be taken for that of the second one.
func TestRecoveryTerm_OfALaterRecoveryIsHigher(t *testing.T) {
	now := time.Date(2027, 2, 3, 4, 5, 6, 0, time.UTC)
	first, second := membership.RecoveryTerm(7, now), membership.RecoveryTerm(6, now.Add(time.Minute))
	if membership.RecoveredAt(first) >= membership.RecoveredAt(second) {
		t.Errorf("the terms are %d and %d", first, second)
	}
	for name, now := range map[string]time.Time{"the clock was set back": now.Add(-time.Hour),
		"the clock is not set": time.Unix(0, 0)} {
		if again := membership.RecoveryTerm(first+12, now); membership.RecoveredAt(again) <= membership.RecoveredAt(first) {
			t.Errorf("%s: the term after %d is %d", name, first+12, again)
		}
	}
}

// The process may be killed when it has stored only the new term. Then the old cluster may continue, and
// the metadata of its members is right, even if they do not know that term yet.
func TestSoleVoter_InterruptedRecoveryOutdatesNoMember(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.converge()
		killed, member := c.ids()[0], c.info(c.ids()[1], "")
		member.Term = c.leader().raft.Load().CurrentTerm()
		for _, id := range c.ids() {
			c.stop(id)
		}
		c.onStep(killed, "log.store", func() error { return errors.New("killed") })
		if _, err := MakeSoleVoter(c.config(killed, nil)); err == nil {
			t.Fatal("the recovery was not interrupted")
		}
		c.onStep(killed, "log.store", nil)
		for i := range 3 {
			c.start(nodeID(i))
		}
		must.Happen(c.t, waitMax, "the leader has the new term", func() bool { return c.leader().Recovered() > 0 })
		if _, err := c.leader().Join(c.ctx(), member, "test-cluster"); err != nil {
			t.Errorf("%s announces itself: %v", member.ID, err)
		}
	})
}

// A member without metadata may have the last copies of blobs that the recovered metadata lacks. So it must
// notice the recovery although the leader would give it the metadata at once, and also if it was killed when it
// had just given up its own.
func TestSoleVoter_RefusesStorageMembersUntilTheyKnowOfTheRecovery(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		first, member := nodeID(0), nodeID(1)
		dir := c.config(member, nil).Dir
		join := func(replace func(dir string) error) error {
			t.Helper()
			if replace != nil {
				c.stop(member)
				if err := replace(dir); err != nil {
					t.Fatal(err)
				}
				c.start(member)
			}
			info, err := c.info(member, ""), error(nil)
			if info.Term, err = c.node(member).Term(); err != nil {
				t.Fatal(err)
			}
			_, err = c.leader().Join(c.ctx(), info, "test-cluster")
			return err
		}
		c.start(member)
		if term, err := c.node(member).Term(); err != nil || term != 0 {
			t.Fatalf("a new node has the term %d, %v", term, err)
		}
		if err := c.node(member).Joined(fs.Joined{Cluster: "test-cluster"}); err != nil {
			t.Fatal(err)
		}

		c.stop(first)
		if _, err := MakeSoleVoter(c.config(first, nil)); err != nil {
			t.Fatal(err)
		}
		c.start(first)
		for name, replace := range map[string]func(string) error{"it was running": nil,
			"it has deleted its metadata": storage.Discard} {
			if err := join(replace); !errors.Is(err, ErrOutdated) {
				t.Errorf("%s: the member joins: %v", name, err)
			}
		}
		if n := len(c.leader().adapter.Servers()); n != 1 {
			t.Errorf("%d servers in the configuration", n)
		}
		if _, err := storage.SetFollowedAside(dir); err != nil {
			t.Fatal(err)
		}
		if err := join(nil); err != nil {
			t.Errorf("after it has noted the recovery: %v", err)
		}
		if aside, err := storage.HasAside(dir); err != nil || !aside {
			t.Errorf("the member does not know that it has to keep its blobs: %v, %v", aside, err)
		}
	})
}

// A leader of the old members must not tell a member of the recovered cluster to delete its metadata.
func TestOutdatedLeader_AcceptsNobodyWhoKnowsMore(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		recovered := fs.NodeInfo{ID: "n2", Addr: addrOf("n2"), Directory: "0123456789abcdef",
			Level: c.leader().cfg.newestLevel(), Term: membership.RecoveryTerm(1, time.Now())}
		if _, err := c.leader().Join(c.ctx(), recovered, "test-cluster"); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("it gets %v", err)
		}
		if members := c.leader().roster.Members(); len(members) != 1 {
			t.Errorf("the members are %+v", members)
		}
	})
}

// The log is only verified in part when it is opened. Another member may have an intact one.
func TestSoleVoter_NeedsAnIntactLog(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.segmentSize = 64 << 10 })
		s := c.session()
		file := s.create("a")
		c.must(c.leader(), s.tx(file))
		for range 10 { // so that the log has several files
			c.must(c.leader(), s.tx(setBigXattr(file.Ino)))
		}
		c.stop("n1")
		damageLog(t, c.config("n1", nil).Dir)
		defer func(old time.Duration) { storage.VerifyAtOpen = old }(storage.VerifyAtOpen)
		storage.VerifyAtOpen = 0
		if _, err := MakeSoleVoter(c.config("n1", nil)); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("a node with a damaged log becomes the only voter: %v", err)
		}
	})
}
