package raftmeta

import (
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/internal/simnet"
	"dfs/test/must"
)

func TestOrphans_LiveWhilePinnedAndAreReapedAfter(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		st := c.attach(s.Session)
		pinned := s.create("pinned")
		c.must(c.leader(), s.tx(pinned))
		if a, err := c.leader().Pin(c.ctx(), s.Session, pinned.Ino); err != nil || a.Ino != pinned.Ino {
			t.Fatal(a, err)
		}
		c.must(c.leader(), s.tx(&fs.Unlink{Parent: fs.RootIno, Name: "pinned", Time: 6}))
		free := c.orphan(s, "free")
		must.Happen(c.t, waitMax, "the one that nobody pins is reaped", func() bool { return !c.exists(free) })
		if !c.exists(pinned.Ino) {
			t.Fatal("a pinned inode was reaped")
		}
		if _, err := c.leader().Pin(c.ctx(), s.Session, free); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("pinning what is gone: %v", err)
		}
		if err := beat(st, 1, pinned.Ino, 999); err != nil {
			t.Fatal(err)
		}
		must.Happen(c.t, waitMax, "the other is reaped after it was unpinned", func() bool { return !c.exists(pinned.Ino) })
		must.Happen(c.t, waitMax, "nothing is pinned, nor marked as being reaped", c.leader().probe().NothingPinned)
	})
}

func TestExpiredSession_LosesItsPins(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 1, 300*time.Millisecond, nil)
		s := c.session()
		file := s.create("a")
		c.must(c.leader(), s.tx(file))
		if _, err := c.leader().Pin(c.ctx(), s.Session, file.Ino); err != nil {
			t.Fatal(err)
		}
		c.must(c.leader(), s.tx(&fs.Unlink{Parent: fs.RootIno, Name: "a", Time: 6}))
		must.Happen(c.t, waitMax, "the orphan is reaped when its session is over", func() bool { return !c.exists(file.Ino) })
	})
}

// A new leader deletes no orphans before every live session has reported its pins or has ended.
func TestPins_SurviveFailOverAndHoldTheReaper(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := shortSessions(t, 3, 4*time.Second, nil)
		keeps, late := c.session(), c.session()
		st := c.attach(keeps.Session)
		c.attach(late.Session)
		kept, free := c.pinnedOrphan(keeps, "a"), c.pinnedOrphan(keeps, "b")
		old := c.leader().cfg.ID
		c.stop(old)
		if err := beat(st, 1); err == nil {
			t.Error("a stream outlived its leader")
		}
		st = c.attach(keeps.Session, kept)
		if err := beat(st, 2); err != nil {
			t.Fatal(err)
		}
		// late has not attached, so nothing may be deleted for several rounds.
		for end := time.Now().Add(500 * time.Millisecond); time.Now().Before(end); time.Sleep(pollPause) {
			if !c.exists(free) || !c.exists(kept) {
				t.Fatal("an orphan was reaped before every session had told its pins")
			}
		}
		lateSt := c.attach(late.Session, free)
		if err := beat(lateSt, 1); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(300 * time.Millisecond); time.Now().Before(end); time.Sleep(pollPause) {
			if !c.exists(free) || !c.exists(kept) {
				t.Fatal("a pinned orphan was reaped")
			}
		}
		if err := beat(st, 3, kept); err != nil {
			t.Fatal(err)
		}
		must.Happen(c.t, waitMax, "what is not pinned any more is reaped", func() bool { return !c.exists(kept) })
		if !c.exists(free) {
			t.Error("what the late session pins was reaped")
		}
	})
}

// pinnedOrphan creates a file without a name that the session has pinned at this leader.
func (c *testCluster) pinnedOrphan(s *testSession, name string) fs.Ino {
	c.t.Helper()
	file := s.create(name)
	c.must(c.leader(), s.tx(file))
	if _, err := c.leader().Pin(c.ctx(), s.Session, file.Ino); err != nil {
		c.t.Fatal(err)
	}
	c.must(c.leader(), s.tx(&fs.Unlink{Parent: fs.RootIno, Name: name, Time: 6}))
	return file.Ino
}

func TestPin_OfAFileThatWasLinkedWhileItWasReaped_CanBeRepeated(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s, n := c.session(), c.leader()
		marked, release := make(chan struct{}), make(chan struct{})
		c.onStep(n.cfg.ID, "reap.propose", func() error { close(marked); <-release; return nil })
		file := s.create("")
		file.Parent = 0
		c.must(n, s.tx(file))
		<-marked
		c.must(n, s.tx(&fs.Link{Ino: file.Ino, Parent: fs.RootIno, Name: "a", Time: 6}))
		if _, err := n.Pin(c.ctx(), s.Session, file.Ino); !fs.MayRetry(err) {
			t.Errorf("got %v, want an error after which the mount tries again", err)
		}
		close(release)
		must.Happen(c.t, waitMax, "it can be pinned", func() bool {
			_, err := n.Pin(c.ctx(), s.Session, file.Ino)
			return err == nil
		})
	})
}

// While an orphan is being deleted, no session can pin it. If it was pinned before that, it is not
// deleted.
func TestPinAndReap_ExcludeEachOther(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		n := c.leader()
		reaping, release := make(chan struct{}, 1), make(chan struct{})
		c.onStep(n.cfg.ID, "reap.propose", func() error {
			select {
			case reaping <- struct{}{}:
				<-release
			default:
			}
			return nil
		})
		ino := c.orphan(s, "a")
		<-reaping // marked, not yet proposed
		if _, err := n.Pin(c.ctx(), s.Session, ino); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("pinned what is being reaped: %v", err)
		}
		close(release)
		must.Happen(c.t, waitMax, "it is reaped", func() bool { return !c.exists(ino) })
		// Now the pin is registered first, but its call has not read the inode yet.
		file := s.create("b")
		c.must(n, s.tx(file))
		looked := make(chan error, 1)
		registered, look := make(chan struct{}), make(chan struct{})
		c.onStep(n.cfg.ID, "pin.registered", func() error { close(registered); <-look; return nil })
		go func() {
			_, err := n.Pin(c.ctx(), s.Session, file.Ino)
			looked <- err
		}()
		<-registered
		c.must(n, s.tx(&fs.Unlink{Parent: fs.RootIno, Name: "b", Time: 6}))
		if n.probe().Reapable(file.Ino) {
			t.Error("the reaper has marked an inode that is being pinned")
		}
		close(look)
		if err := <-looked; err != nil {
			t.Errorf("the pin: %v", err)
		}
	})
}

func TestReap_OfAFileOfManyExtentsTakesSeveralCommands(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		n := c.leader()
		file := s.create("a")
		c.must(n, s.tx(file))
		st := c.attach(s.Session, file.Ino)
		for k := range 3 {
			w := &fs.Write{Ino: file.Ino, Time: 1}
			for i := range 2000 {
				w.Extents = append(w.Extents, fs.Extent{Off: uint64(k*4000+2*i) * 8192, Len: 1, Data: []byte{1}})
			}
			c.must(n, s.tx(w))
		}
		c.must(n, s.tx(&fs.Unlink{Parent: fs.RootIno, Name: "a", Time: 6}))
		before := n.raft.Load().LastIndex()
		if err := beat(st, 1, file.Ino); err != nil {
			t.Fatal(err)
		}
		must.Happen(c.t, waitMax, "it is reaped", func() bool { return !c.exists(file.Ino) })
		if entries := n.raft.Load().LastIndex() - before; entries < 2 {
			t.Errorf("6000 extents were freed by %d commands", entries)
		}
	})
}

// pinned returns how many sessions have pinned an inode at the leader.
func (c *testCluster) pinned(ino fs.Ino) int {
	c.t.Helper()
	return c.leader().probe().PinCount(ino)
}

// The first keepalive of a stream completes the list of pins. The leader removes pins from before
// the stream that are not on the list. It keeps those that calls of Pin have added meanwhile.
func TestFirstBeat_ForgetsOldPinsThatAreNotTold(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		files := map[string]fs.Ino{}
		for _, name := range []string{"before", "told", "late", "meanwhile"} {
			file := s.create(name)
			c.must(c.leader(), s.tx(file))
			files[name] = file.Ino
		}
		pin := func(name string) {
			t.Helper()
			if _, err := c.leader().Pin(c.ctx(), s.Session, files[name]); err != nil {
				t.Fatal(err)
			}
		}
		pin("before")
		pin("told")
		pin("late")
		st := c.attach(s.Session, files["told"])
		pin("meanwhile")
		for name, ino := range files {
			if c.pinned(ino) != 1 {
				t.Errorf("%s: pinned by %d sessions before the first beat", name, c.pinned(ino))
			}
		}
		if err := st.Send(fs.Keepalive{Seq: 1, Pins: []fs.Ino{files["late"]}}); err != nil {
			t.Fatal(err)
		}
		if err := beat(st, 2); err != nil { // any other beat forgets nothing
			t.Fatal(err)
		}
		for name, want := range map[string]int{"before": 0, "told": 1, "late": 1, "meanwhile": 1} {
			if got := c.pinned(files[name]); got != want {
				t.Errorf("%s: pinned by %d sessions, want %d", name, got, want)
			}
		}
	})
}

// A call of Pin succeeds at the old leader after the session has made its list for Attach.
func TestPinThatTheListOfAttachMissed_HoldsTheReaperOfTheNextLeader(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.attach(s.Session)
		missed := c.pinnedOrphan(s, "a") // after a list without it was made
		c.stop(c.leader().cfg.ID)
		st := c.attach(s.Session)
		leads := c.leader()
		for end := time.Now().Add(10 * fast.Reap); time.Now().Before(end); time.Sleep(pollPause) {
			if !c.exists(missed) {
				t.Fatal("it was reaped before the session had told all its pins")
			}
		}
		if err := st.Send(fs.Keepalive{Seq: 1, Pins: []fs.Ino{missed}}); err != nil {
			t.Fatal(err)
		}
		free := c.orphan(s, "b")
		must.Happen(c.t, waitMax, "what nobody pins is reaped", func() bool { return !c.exists(free) })
		if !c.exists(missed) || c.leader() != leads {
			t.Error("it was reaped, or the leader changed again")
		}
		if err := beat(st, 2, missed); err != nil {
			t.Fatal(err)
		}
		must.Happen(c.t, waitMax, "it is reaped when it is unpinned", func() bool { return !c.exists(missed) })
	})
}
