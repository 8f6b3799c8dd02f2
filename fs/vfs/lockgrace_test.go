package vfs

import (
	"context"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// lockGrace is that of the default session time-out.
const lockGrace = 90 * time.Second

// absentHolder is a mount that has locked the file f, and is cut off.
type absentHolder struct {
	*world
	holder, other *mount
	own, theirs   *Handle
	since         time.Time
}

var contestedLock = rangeLock(1, fs.LockWrite, 0, 9)

// withAbsentHolder runs a test for each way in which the leader may know, or not know, of the lock.
func withAbsentHolder(t *testing.T, test func(*testing.T, *absentHolder)) {
	withAbsentHolderAfter(t, func(*absentHolder) {}, test)
}

func withAbsentHolderAfter(t *testing.T, last func(*absentHolder), test func(*testing.T, *absentHolder)) {
	for _, way := range []string{"known", "delegated", "new leader"} {
		runInFakeTime(t, way, func(t *testing.T) {
			a := &absentHolder{world: newWorld(t, memleader.Config{Expires: true})}
			cfg := Config{Boottime: uptime, Hard: true, Mount: fs.Mount{Path: "/mnt", Courteous: true}}
			a.holder, a.other = a.leased(t, cfg), a.leased(t, cfg)
			a.own = a.holder.createKnown("f")
			if way != "delegated" {
				a.theirs = a.other.open("f", rw)
			}
			mustLock(t, a.own, contestedLock, fs.LockGranted)
			time.Sleep(time.Minute) // the note is renewed several times
			last(a)
			a.since = time.Now()
			a.holder.sw.set("*", fs.ErrUnavailable)
			defer a.holder.sw.set("*", nil)
			if way == "new leader" {
				must.Succeed(t, a.meta.Failover())
			}
			time.Sleep(15 * time.Second)
			if a.theirs == nil {
				a.theirs = a.other.open("f", rw)
			}
			test(t, a)
		})
	}
}

func TestLock_OutlivesASilenceOf80Seconds(t *testing.T) {
	withAbsentHolder(t, func(t *testing.T, a *absentHolder) {
		unrelated := a.other.createKnown("g")
		mustLock(t, unrelated, contestedLock, fs.LockGranted)
		if waited := time.Since(a.since); waited > 20*time.Second {
			t.Errorf("a lock on another file has waited until %v after the cut", waited)
		}
		ctx, cancel := context.WithDeadline(t.Context(), a.since.Add(80*time.Second))
		defer cancel()
		for _, wait := range []bool{false, true} {
			if got, err := a.theirs.Lock(ctx, contestedLock, wait); err == nil && (wait || got != fs.LockBusy) {
				t.Fatalf("%v after the cut, a second request gets %v", time.Since(a.since), got)
			}
		}

		a.holder.sw.set("*", nil)
		must.Get(a.own.Write(ctxT(t), []byte("still mine"), 0))
		must.Succeed(t, a.own.Fsync(ctxT(t), false))
		mustLock(t, a.theirs, contestedLock, fs.LockBusy)
		must.Get(a.own.Unlock(ctxT(t), contestedLock))
		mustLock(t, a.theirs, contestedLock, fs.LockGranted)
	})
}

func TestLock_OfASilentMountGoesToAWaiterAfter90Seconds(t *testing.T) {
	withAbsentHolder(t, func(t *testing.T, a *absentHolder) {
		got := must.Get(a.theirs.Lock(t.Context(), contestedLock, true))
		if waited := time.Since(a.since); got != fs.LockGranted || (waited-lockGrace).Abs() > 5*time.Second {
			t.Errorf("the waiter gets %v after %v", got, waited)
		}
	})
}

func TestLock_ThatHasLapsedIsNotAwaitedAgainByTheNextLeader(t *testing.T) {
	withAbsentHolder(t, func(t *testing.T, a *absentHolder) {
		time.Sleep(lockGrace)
		must.Succeed(t, a.meta.Failover())
		began := time.Now()
		if must.Get(a.theirs.Lock(t.Context(), contestedLock, true)); time.Since(began) > 15*time.Second {
			t.Errorf("the request has waited for %v", time.Since(began))
		}
	})
}

func TestLockNote_LosesTheFilesThatAreClosed(t *testing.T) {
	runInFakeTime(t, "closed", func(t *testing.T) {
		w := newWorld(t, memleader.Config{Expires: true})
		m := w.leased(t, Config{Boottime: uptime, Mount: fs.Mount{Path: "/mnt", Courteous: true}})
		hasNote := func() (has bool) {
			w.meta.View(func(v state.View) { has = must.Get(v.Sessions())[0].Locks.Slots != 0 })
			return has
		}
		h := m.createKnown("f")
		if mustLock(t, h, contestedLock, fs.LockGranted); !hasNote() {
			t.Error("a lock was granted without a note")
		}
		must.Get(h.Unlock(ctxT(t), contestedLock))
		h.Release()
		if time.Sleep(time.Minute); hasNote() {
			t.Error("the note has stayed")
		}
	})
}

func TestLock_OutlivesASilenceInWhichOthersChangeItsDirectory(t *testing.T) {
	create := func(name string) func(*mount, fs.Ino) {
		return func(m *mount, dir fs.Ino) { m.mustMake(dir, name, fs.TypeRegular) }
	}
	for name, c := range map[string]struct {
		meanwhile    func(m *mount, dir fs.Ino)
		keepsSession bool
		conflicts    bool
	}{
		"another name":  {create("theirs"), true, false},
		"the same name": {create("ours"), false, true},
		"a chmod": {func(m *mount, dir fs.Ino) {
			must.Get(m.Setattr(ctxT(m.t), dir, fs.Setattr{Set: fs.SetMode, Mode: 0o700}))
		}, false, false},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w, cfg := newWorld(t, memleader.Config{Expires: true}), Config{Boottime: uptime, Hard: true}
			other := w.leased(t, cfg)
			dir := other.mkdir(fs.RootIno, "dir")
			locked := other.mustMake(dir, "locked", fs.TypeRegular)
			must.Succeed(t, other.Sync(ctxT(t)))
			cfg.Mount = fs.Mount{Path: "/mnt", Courteous: true}
			holder := w.leased(t, cfg)
			_, h, _, err := holder.Open(ctxT(t), locked, rw)
			must.Succeed(t, err)
			defer h.Release()
			mustLock(t, h, contestedLock, fs.LockGranted)
			ours, session := holder.mustMake(dir, "ours", fs.TypeRegular), holder.Session()

			holder.sw.set("*", fs.ErrUnavailable)
			time.Sleep(15 * time.Second)
			c.meanwhile(other, dir)
			must.Succeed(t, other.Sync(ctxT(t)))
			holder.sw.set("*", nil)
			must.Happen(t, waitMax, "the mount is back", holder.cache.Valid)

			err = holder.Sync(ctxT(t))
			if (err != nil) != c.conflicts || (holder.Session() == session) != c.keepsSession {
				t.Errorf("sync: %v; session %d after %d", err, holder.Session(), session)
			}
			must.Succeed(t, h.LockLost())
			if !c.conflicts {
				other.mustFind(dir, "ours", ours)
			}
		})
	}
}

// withConflict is withAbsentHolder for a holder that has unsynced writes to f and to another file. The
// other mount has changed that one since.
func withConflict(t *testing.T, path string, test func(*testing.T, *absentHolder)) {
	write := func(a *absentHolder) {
		s := newScript(a.holder)
		s.find("f")
		s.run("mkdir d; " + path + " > base; sync; " + path + " >> ours")
		a.own.mustWrite(a.holder.t, []byte("locked"), 0)
	}
	withAbsentHolderAfter(t, write, func(t *testing.T, a *absentHolder) {
		newScript(a.other).run(path + " >> theirs; sync")
		test(t, a)
	})
}

// The file may be the log of a database, whose program must not go on over a hole.
func TestLock_IsLostWithAConflictInItsDirectory(t *testing.T) {
	withConflict(t, "g", func(t *testing.T, a *absentHolder) {
		a.holder.sw.set("*", nil)
		if err := a.holder.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) || a.own.LockLost() == nil {
			t.Errorf("sync: %v; the loss of the lock: %v", err, a.own.LockLost())
		}
		a.other.mustHold(map[string]string{"d/": "", "f": "", "f!": "locked", "g": "basetheirs", "g!": "baseours"})
		mustLock(t, a.theirs, contestedLock, fs.LockGranted)
	})
}

func TestLock_IsLostIfTheMountIsUpgradedWhileItMoves(t *testing.T) {
	withConflict(t, "d/g", func(t *testing.T, a *absentHolder) {
		a.holder.sw.set("opensession", fs.ErrUnavailable)
		a.holder.sw.set("*", nil)
		must.Happen(t, waitMax, "the session is given up", func() bool { return a.holder.client.Session() == nil })
		if handover := a.holder.Leave(); !handover.EndedWithLocks {
			t.Error("the next process would not know that the lock is gone")
		}
	})
}

func TestLock_OutlivesAConflictInAnotherDirectory(t *testing.T) {
	withConflict(t, "d/g", func(t *testing.T, a *absentHolder) {
		a.holder.sw.set("closesession", fs.ErrUnavailable)
		time.AfterFunc(3*time.Second, func() { a.holder.sw.set("closesession", nil) })
		granted := underWay(func() error { return errOf(a.theirs.Lock(t.Context(), contestedLock, true)) })
		a.holder.sw.set("*", nil)
		if err := a.holder.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
			t.Errorf("sync: %v", err)
		}
		a.other.mustHold(map[string]string{"f": "locked", "d/": "", "d/g": "basetheirs", "d/g!": "baseours"})
		a.own.mustWrite(t, []byte(" still"), 6)
		a.own.mustFlush(t)

		a.holder.sw.set("*", fs.ErrUnavailable) // the next leader knows that the new session has a lock
		must.Succeed(t, a.meta.Failover())
		time.Sleep(time.Minute)
		a.holder.sw.set("*", nil)
		if len(granted) > 0 {
			t.Fatal("the lock has two holders")
		}
		must.Get(a.own.Unlock(ctxT(t), contestedLock))
		must.Succeed(t, <-granted)
	})
}

func TestLock_ThatOthersHaveHadIsNotMovedToTheNextSession(t *testing.T) {
	withConflict(t, "d/g", func(t *testing.T, a *absentHolder) {
		a.holder.sw.set("opensession", fs.ErrUnavailable)
		a.holder.sw.set("*", nil)
		must.Happen(t, waitMax, "the session is given up", func() bool { return a.holder.client.Session() == nil })
		must.Get(a.theirs.Lock(t.Context(), contestedLock, true))
		must.Get(a.theirs.Unlock(ctxT(t), contestedLock))
		a.holder.sw.set("opensession", nil)
		if err := a.holder.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) || a.own.LockLost() == nil {
			t.Errorf("sync: %v; the loss of the lock: %v", err, a.own.LockLost())
		}
		a.theirs.mustBe(t, nil)
		mustLock(t, a.theirs, contestedLock, fs.LockGranted)
	})
}
