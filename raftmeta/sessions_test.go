package raftmeta

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

// shortSessions returns a cluster with a short session time-out.
func shortSessions(t *testing.T, n int, timeout time.Duration, tune func(*Config)) *testCluster {
	t.Helper()
	init := testInit()
	init.SessionTimeout = timeout.Milliseconds()
	return newClusterOf(t, n, init, tune)
}

// attach attaches to the current leader. Before the first keepalive, a new leader does not know all
// pins of the session.
func (c *testCluster) attach(s fs.Session, pins ...fs.Ino) fs.Stream {
	c.t.Helper()
	var st fs.Stream
	must.Happen(c.t, waitMax, "the session attaches", func() (ok bool) {
		var err error
		st, err = c.leader().Attach(c.ctx(), s, fs.Held{Pins: pins})
		return err == nil
	})
	return st
}

// beat sends a keepalive and waits for the answer.
func beat(st fs.Stream, seq uint64, unpins ...fs.Ino) error {
	if err := st.Send(fs.Keepalive{Seq: seq, Unpins: unpins}); err != nil {
		return err
	}
	for {
		n, err := st.Recv()
		if err != nil || n.Ack >= seq {
			return err
		}
	}
}

// orphan creates a file without a name.
func (c *testCluster) orphan(s *testSession, name string) fs.Ino {
	c.t.Helper()
	file := s.create(name)
	c.must(c.leader(), s.tx(file))
	c.must(c.leader(), s.tx(&fs.Unlink{Parent: fs.RootIno, Name: name, Time: 6}))
	return file.Ino
}

func (c *testCluster) exists(ino fs.Ino) bool {
	c.t.Helper()
	var err error
	must.Happen(c.t, waitMax, "the inode can be asked for", func() bool {
		_, err = c.leader().Getattr(c.ctx(), ino)
		return err == nil || errors.Is(err, fs.ErrNotExist)
	})
	return err == nil
}

func TestSilentSession_ExpiresAndIsFenced(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 3, 400*time.Millisecond, nil)
		live, silent := c.session(), c.session()
		st := c.attach(live.Session)
		dead := c.attach(silent.Session)
		opened := time.Now()
		seq := uint64(0)
		must.Happen(c.t, waitMax, "the silent session is over", func() bool {
			seq++
			if err := beat(st, seq); err != nil {
				t.Fatalf("the session that beats: %v", err)
			}
			_, err := c.leader().Commit(c.ctx(), silent.tx(silent.create("x")))
			silent.seq--
			return errors.Is(err, fs.ErrFenced)
		})
		if d := time.Since(opened); d < 400*time.Millisecond {
			t.Errorf("it was over after %v already", d)
		}
		if _, err := dead.Recv(); err != nil { // news, or the end
			t.Log(err)
		}
		must.Happen(c.t, waitMax, "its stream has ended", func() bool { return dead.Send(fs.Keepalive{Seq: 9}) != nil })
		must.Happen(c.t, waitMax, "the leader's table has followed the state", func() bool {
			_, err := c.leader().Attach(c.ctx(), silent.Session, fs.Held{})
			return errors.Is(err, fs.ErrFenced)
		})
		if _, err := c.leader().Pin(c.ctx(), silent.Session, fs.RootIno); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("pin after the end: %v", err)
		}
		if _, err := c.leader().AllocInos(c.ctx(), silent.Session, 1); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("allot after the end: %v", err)
		}
		c.converge()
		for _, id := range c.ids() {
			n := c.node(id)
			if !n.Fenced(silent.Epoch, silent.ID) || n.Fenced(live.Epoch, live.ID) || n.Fenced(1<<40, 1<<40) {
				t.Errorf("%s: fenced: silent %v, live %v, unknown %v", id, n.Fenced(silent.Epoch, silent.ID),
					n.Fenced(live.Epoch, live.ID), n.Fenced(1<<40, 1<<40))
			}
		}
	})
}

func TestClosedSession_IsOver(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		st := c.attach(s.Session)
		if err := errors.Join(c.leader().CloseSession(c.ctx(), s.Session), c.leader().CloseSession(c.ctx(), s.Session)); err != nil {
			t.Fatal(err)
		}
		if err := st.Send(fs.Keepalive{Seq: 1}); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("a beat after the close: %v", err)
		}
		if _, err := c.leader().Commit(c.ctx(), s.tx()); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("a commit after the close: %v", err)
		}
	})
}

func TestStream_TellsTheNodes(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.mu.Lock()
		c.gossip["n2"] = fs.NodeInfo{ID: "n2", State: fs.NodeAlive, Zone: "z2", Load: fs.Load{DiskFreeBytes: 7}}
		c.mu.Unlock()
		st := c.attach(c.session().Session)
		wait := func(what string, ok func(fs.NodeInfo) bool) {
			t.Helper()
			must.Happen(c.t, waitMax, what, func() bool {
				n, err := st.Recv()
				if err != nil {
					t.Fatal(err)
				}
				for _, info := range n.Nodes {
					if info.ID == "n2" && info.Addr == addrOf("n2") && ok(info) {
						return len(n.Nodes) == 3
					}
				}
				return false
			})
		}
		wait("the nodes are told", func(n fs.NodeInfo) bool {
			return n.State == fs.NodeAlive && n.Load.DiskFreeBytes == 7 && n.Zone == "z2"
		})
		c.mu.Lock()
		c.gossip["n2"] = fs.NodeInfo{ID: "n2", State: fs.NodeDead}
		c.mu.Unlock()
		wait("a change is told", func(n fs.NodeInfo) bool { return n.State == fs.NodeDead })
	})
}

func TestAttachAnew_EndsTheOlderStream(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		old := c.attach(s.Session)
		st := c.attach(s.Session)
		if err := old.Send(fs.Keepalive{Seq: 1}); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("the older stream: %v", err)
		}
		if err := beat(st, 1); err != nil {
			t.Error(err)
		}
		if err := st.Close(); err != nil {
			t.Error(err)
		}
		if _, err := st.Recv(); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("a closed stream: %v", err)
		}
	})
}

// A new leader gives live sessions the full time-out, however long the election took.
func TestFreshLeader_GivesSessionsAFullTimeout(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 3, 700*time.Millisecond, nil)
		s := c.session()
		for i := range 20 { // enough for orphans and answers to be there
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		leader := c.leader().cfg.ID
		for _, id := range c.ids() {
			if id != leader {
				c.stop(id)
			}
		}
		c.stop(leader)                        // last, so that nobody can take over
		_ = retry.Sleep(c.ctx(), time.Second) // longer than timeout and margin: but nobody led
		for i := range 3 {
			c.start(nodeID(i))
		}
		st := c.attach(s.Session)
		if err := beat(st, 1); err != nil {
			t.Fatal(err)
		}
		c.must(c.leader(), s.tx(s.create("after")))
	})
}

// A leader that was replaced must not answer keepalives, even before it knows that, because the new
// leader may be ending the session.
func TestDeposedLeader_AnswersNoBeat(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.NoLease = true })
		s := c.session()
		st := c.attach(s.Session)
		if err := beat(st, 1); err != nil {
			t.Fatal(err)
		}
		c.setCut(c.leader().cfg.ID, true)
		if err := beat(st, 2); err == nil {
			t.Error("a leader that is cut off has answered")
		}
	})
}

// Once the end of a session was proposed, the leader does not answer the session any more.
func TestExpiringSession_IsNotAnswered(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		st := c.attach(s.Session)
		n := c.leader()
		c.onStep(n.cfg.ID, "propose.before", func() error { return fs.ErrUnavailable })
		if list := n.probe().Silence(s.ID, time.Hour); len(list) != 1 || list[0] != s.ID {
			t.Fatalf("silent sessions: %v", list)
		}
		if list := n.probe().Silence(s.ID, time.Hour); len(list) != 0 {
			t.Errorf("a session is expired twice: %v", list)
		}
		_, errAttach := n.Attach(c.ctx(), s.Session, fs.Held{})
		_, errPin := n.Pin(c.ctx(), s.Session, fs.RootIno)
		for i, err := range []error{st.Send(fs.Keepalive{Seq: 1}), errAttach, errPin} {
			if !errors.Is(err, fs.ErrUnavailable) {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

func TestUnknownSession_IsFenced(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.leader()
		bad := fs.Session{ID: 77, Epoch: 5}
		_, errAttach := n.Attach(c.ctx(), bad, fs.Held{})
		_, errPin := n.Pin(c.ctx(), bad, 1)
		_, errAlloc := n.AllocInos(c.ctx(), bad, 1)
		s := c.session()
		wrong := s.Session
		wrong.Epoch++
		_, errEpoch := n.Attach(c.ctx(), wrong, fs.Held{})
		for i, err := range []error{errAttach, errPin, errAlloc, errEpoch} {
			if !errors.Is(err, fs.ErrFenced) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		if _, err := n.change(c.ctx(), &command.EndSession{Session: 77, Epoch: 5}); err != nil {
			t.Errorf("ending a session that never was: %v", err)
		}
	})
}

func TestCourteousSession_SurvivesSilenceBeforeItsFirstKeepalive(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 1, time.Second, nil)
		s, err := c.leader().OpenSession(c.ctx(), fs.Mount{Path: "/mnt", Courteous: true})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if c.leader().Fenced(s.Epoch, s.ID) {
			t.Error("the session has ended, although nobody needed it")
		}
	})
}
