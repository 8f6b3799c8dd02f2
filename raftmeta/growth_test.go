package raftmeta

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/space"
	"dfs/test/must"
)

func TestFullDisk_OfOneMemberStopsGrowthOnly(t *testing.T) {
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
