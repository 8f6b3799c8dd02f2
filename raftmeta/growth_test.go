package raftmeta

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// Gossip does not know the third member, so the leader counts on the full one.
func TestFullDisk_OfANeededMemberStopsGrowthOnly(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s, n := c.session(), c.leader()
		file := s.create("a")
		made := s.tx(file)
		first := c.must(n, made)
		c.must(n, s.tx(&fs.Setxattr{Ino: file.Ino, Name: "user.a", Value: []byte("1"), Time: 5}))

		follower := c.follower().cfg.ID
		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive, Load: fs.Load{MetaFull: true}})
		refused := s.tx(s.create("b"))
		must.Happen(c.t, waitMax, "growth is refused", func() bool {
			r, err := n.Commit(c.ctx(), refused)
			if err != nil {
				t.Fatal(err)
			}
			if r.Err == fs.CodeOK { // the leader has not looked yet
				refused = s.tx(s.create("b" + refused.ID.String()))
			}
			return r.Err == fs.CodeNoSpace
		})
		if r, err := n.Commit(c.ctx(), made); err != nil || r.Err != fs.CodeOK || r.Index != first.Index {
			t.Errorf("what was committed before is answered with %+v, %v", r, err)
		}
		for _, op := range []fs.Op{
			&fs.Setattr{Ino: file.Ino, Set: fs.SetSize, Time: 6},
			&fs.Removexattr{Ino: file.Ino, Name: "user.a", Time: 6},
			&fs.Rename{Parent: fs.RootIno, Name: "a", NewParent: fs.RootIno, NewName: "c", Time: 6},
			&fs.Unlink{Parent: fs.RootIno, Name: "c", Time: 6},
		} {
			c.must(n, s.tx(op))
		}

		c.report(fs.NodeInfo{ID: follower, State: fs.NodeDead, Load: fs.Load{MetaFull: true}})
		must.Happen(c.t, waitMax, "a dead member does not count", func() bool {
			r, err := n.Commit(c.ctx(), s.tx(s.create("d")))
			return err == nil && r.Err == fs.CodeOK
		})
		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive})
		for range 3 {
			c.must(n, s.tx(s.create(s.tx().ID.String()))) // an older version tells nothing
		}
	})
}

// write returns an operation of a flush whose data is stored in the metadata.
func write(ino fs.Ino, data string) *fs.Write {
	return &fs.Write{Ino: ino, Extents: []fs.Extent{{Len: uint64(len(data)), Data: []byte(data)}}, Time: 5}
}

func TestFullDisk_TakesDataThatWasAcceptedBefore(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s, n, follower := c.session(), c.leader(), c.follower().cfg.ID
		file := s.create("a")
		c.must(n, s.tx(file))

		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive, Load: fs.Load{MetaFull: true, MetaFreeBytes: 10 << 20}})
		must.Happen(c.t, waitMax, "the leader knows", func() bool { _, full, _ := n.probe().LogSpace(); return full })
		if got, err := n.Commit(c.ctx(), s.tx(s.create("b"))); err != nil || got.Err != fs.CodeNoSpace {
			t.Errorf("a new file: %+v, %v", got, err)
		}
		c.must(n, s.tx(write(file.Ino, "accepted")))
		ofJournal := fs.WithLeases(c.ctx(), &fs.LeaseCall{Session: s.ID, Epoch: s.Epoch, Journal: true})
		if got, err := n.Commit(ofJournal, s.tx(s.create("c"))); err != nil || got.Err != fs.CodeOK {
			t.Errorf("a new file that a mount has acknowledged: %+v, %v", got, err)
		}
		if !n.probe().Event().Limits {
			t.Error("mounts are not told that they have to ask for room")
		}
		if _, err := n.Reserve(c.ctx(), s.Session, fs.Addition{Ino: file.Ino, Usage: fs.Usage{Bytes: 1}},
			fs.Return{}); !errors.Is(err, fs.ErrNoSpace) {
			t.Errorf("room for more data: %v", err)
		}

		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive, Load: fs.Load{MetaFull: true}})
		must.Happen(c.t, waitMax, "the leader knows", func() bool { _, _, empty := n.probe().LogSpace(); return empty })
		if got, err := n.Commit(c.ctx(), s.tx(write(file.Ino, "too much"))); err != nil || got.Err != fs.CodeNoSpace {
			t.Errorf("data for which there is no room at all: %+v, %v", got, err)
		}
	})
}

// A member has reported less free space than the log entries need that it has not written yet.
func TestFullDisk_RefusesNoDataWhileAMemberCatchesUp(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil) // whose gossip tells of nothing applied
		s := c.session()
		file := s.create("a")
		c.retry(s.tx(file))
		var much []fs.Op
		for range 50 {
			much = append(much, setBigXattr(file.Ino))
		}
		c.retry(s.tx(much...)) // on a busy machine, so large an entry may cost the leader its leadership
		n, follower := c.leader(), c.follower().cfg.ID
		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive, Load: fs.Load{MetaFreeBytes: 1 << 20}})
		must.Happen(c.t, waitMax, "the leader knows", func() bool { left, _, _ := n.probe().LogSpace(); return left <= 0 })
		flush, create := s.tx(write(file.Ino, "accepted")), s.tx(s.create("b"))
		for _, tx := range []*fs.Tx{flush, create} {
			if got, err := n.Commit(c.ctx(), tx); !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("while a member catches up: %+v, %v", got, err)
			}
		}
		must.Happen(c.t, waitMax, "mounts are told not to accept more, since the member does not catch up", func() bool {
			_, full, _ := n.probe().LogSpace()
			return full && n.probe().Event().Limits
		})
		c.report(fs.NodeInfo{ID: follower, State: fs.NodeAlive, Load: fs.Load{MetaFreeBytes: 100 << 20}})
		must.Happen(c.t, waitMax, "the leader knows", func() bool {
			left, full, _ := n.probe().LogSpace()
			return left > space.Accepted/2 && !full
		})
		c.must(n, flush) // the same transactions: nothing has decided them
		c.must(n, create)
	})
}

// fillDisk makes a node's disk look full, or empty again, to the node and to gossip.
func (c *testCluster) fillDisk(n *Node, full bool) {
	size, load := n.store.State.Size, fs.Load{MetaFreeBytes: 1 << 30}
	if full {
		size, load = func() int64 { return 1 << 55 }, fs.Load{MetaFull: true}
	}
	n.store.Disk.SetState(size)
	c.report(fs.NodeInfo{ID: n.cfg.ID, State: fs.NodeAlive, Load: load})
}

// roomyCluster returns three nodes that report much space.
func roomyCluster(t *testing.T) *testCluster {
	c := newCluster(t, 3, nil)
	for _, id := range c.ids() {
		c.fillDisk(c.node(id), false)
	}
	return c
}

// settle gives the leader time to look at the disks.
func settle() { time.Sleep(2 * time.Second) }

func TestFullDisk_OfAFollowerMakesItStepAsideUntilItHasSpace(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := roomyCluster(t)
		s, n, full := c.session(), c.leader(), c.follower()
		c.fillDisk(full, true)
		settle()
		created := c.must(n, s.tx(s.create("a")))
		settle()
		if last := full.raft.Load().LastIndex(); last >= created.Index {
			t.Errorf("the full node has written entry %d", last)
		}
		look := func(state.View, uint64, uint64) error { return nil }
		if err := full.View(look); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the full node shows its old state: %v", err)
		}
		c.fillDisk(full, false)
		c.converge()
		must.Succeed(t, full.View(look))
	})
}

func TestFullDisk_OfAFollowerThatIsNeededTakesRemovals(t *testing.T) {
	for name, fault := range map[string]func(c *testCluster, other *Node){
		"the other is full":                         func(c *testCluster, other *Node) { c.fillDisk(other, true) },
		"the other is cut off, but alive in gossip": func(c *testCluster, other *Node) { c.setCut(other.cfg.ID, true) },
		"all are full":                              func(c *testCluster, other *Node) { c.fillDisk(other, true); c.fillDisk(c.leader(), true) },
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := roomyCluster(t)
				s, n, full := c.session(), c.leader(), c.follower()
				c.fillDisk(full, true)
				settle()
				c.must(n, s.tx(s.create("a")))
				for _, id := range c.ids() {
					if other := c.node(id); other != n && other != full {
						fault(c, other)
					}
				}
				settle()
				c.retry(s.tx(&fs.Unlink{Parent: fs.RootIno, Name: "a", Time: 6}))
				if got, err := n.Commit(c.ctx(), s.tx(s.create("b"))); err != nil || got.Err != fs.CodeNoSpace {
					t.Errorf("a new file: %+v, %v", got, err)
				}
			})
		})
	}
}

func TestFullDisk_OfTheLeaderMakesAnotherNodeLead(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := roomyCluster(t)
		s, full := c.session(), c.leader()
		c.fillDisk(full, true)
		must.Happen(t, waitMax, "another node leads", func() bool { return c.leader() != full })
		c.retry(s.tx(s.create("a")))
	})
}

func TestFullDisk_OfAFollowerRefusesALargerSnapshot(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 1 })
		for _, id := range c.ids() {
			c.fillDisk(c.node(id), false)
		}
		s, n, full := c.session(), c.leader(), c.follower()
		c.fillDisk(full, true)
		settle()
		before, _ := full.progress.Now()
		for _, name := range []string{"a", "b", "c"} {
			file := s.create(name)
			c.must(n, s.tx(file, setBigXattr(file.Ino)))
		}
		must.Succeed(t, n.raft.Load().Snapshot().Error())
		time.Sleep(30 * time.Second) // longer than Raft's pause between two attempts
		if applied, _ := full.progress.Now(); applied > before {
			t.Errorf("the full node has gone from entry %d to %d", before, applied)
		}
		c.fillDisk(full, false)
		c.converge()
	})
}
