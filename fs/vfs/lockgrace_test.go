package vfs

import (
	"context"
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

func TestLock_OutlivesASilenceInWhichOthersChangeOtherNames(t *testing.T) {
	create := func(name string) func(*mount, fs.Ino) {
		return func(m *mount, dir fs.Ino) { m.mustMake(dir, name, fs.TypeRegular) }
	}
	for name, c := range map[string]struct {
		meanwhile func(m *mount, dir fs.Ino)
		keeps     bool
	}{
		"another name":  {create("theirs"), true},
		"the same name": {create("ours"), false},
		"a chmod": {func(m *mount, dir fs.Ino) {
			must.Get(m.Setattr(ctxT(m.t), dir, fs.Setattr{Set: fs.SetMode, Mode: 0o700}))
		}, false},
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
			ours := holder.mustMake(dir, "ours", fs.TypeRegular)

			holder.sw.set("*", fs.ErrUnavailable)
			time.Sleep(15 * time.Second)
			c.meanwhile(other, dir)
			must.Succeed(t, other.Sync(ctxT(t)))
			holder.sw.set("*", nil)
			must.Happen(t, waitMax, "the mount is back", holder.cache.Valid)

			if lost := h.LockLost(); (lost == nil) != c.keeps {
				t.Fatalf("the loss of the lock is %v", lost)
			}
			if !c.keeps {
				_ = holder.Sync(ctxT(t)) // takes the error of the conflict
			} else {
				must.Get(holder.Lookup(ctxT(t), dir, "theirs"))
				other.mustFind(dir, "ours", ours)
			}
		})
	}
}
