package vfs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func rangeLock(owner uint64, t fs.LockType, start, end uint64) fs.Lock {
	return fs.Lock{Kind: fs.LockRange, Owner: owner, Type: t, Start: start, End: end}
}

func mustLock(t *testing.T, h *Handle, l fs.Lock, want fs.LockState) {
	t.Helper()
	state, err := h.Lock(ctxT(t), l, false)
	if err != nil || state != want {
		t.Fatalf("lock %+v: state %d, %v; want %d", l, state, err, want)
	}
}

// once runs fn once, when the mount reaches a step.
func (m *mount) once(step string, fn func()) {
	var once sync.Once
	m.sw.hook(step, func() error {
		once.Do(fn)
		return nil
	})
}

// If the reply to a granted request is lost, the lock is released as soon as the leader can be
// asked.
func TestLock_WithoutAnAnswerIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: time.Second})
		h := m.create("f")
		m.sw.set("lock.answer", fs.ErrUnavailable)
		if _, err := h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9), false); !errors.Is(err, fs.ErrUnavailable) {
			t.Fatal(err)
		}
		if n := len(w.meta.Locks()); n != 1 {
			t.Fatalf("%d locks at the leader, the test is void", n)
		}
		m.sw.set("lock.answer", nil)
		must.Happen(t, waitMax, "it is given up", func() bool { return len(w.meta.Locks()) == 0 })
		mustLock(t, h, rangeLock(2, fs.LockWrite, 0, 9), fs.LockGranted)
	})
}

// heldRanges returns the locks at the leader, as in "0-4 read, 5-20 write".
func (w *world) heldRanges() string {
	var list []string
	for _, l := range w.meta.Locks() {
		list = append(list, fmt.Sprintf("%d-%d %v", l.Start, l.End, l.Type))
	}
	return strings.Join(list, ", ")
}

func TestLock_WithoutAnAnswerOverAHeldRangeLeavesTheOwnersLocks(t *testing.T) {
	const before = "2-3 read, 5-6 write, 8-20 write"
	for _, typ := range []fs.LockType{fs.LockRead, fs.LockWrite} {
		for level, after := range map[uint64]string{state.LevelDowngrades: before, state.LevelDowngrades - 1: ""} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, memleader.Config{Level: level})
				m := w.mount(t, Config{OpTimeout: time.Second})
				h := m.create("f")
				w.openElsewhere(t, "f")
				mustLock(t, h, rangeLock(1, fs.LockRead, 2, 3), fs.LockGranted)
				mustLock(t, h, rangeLock(1, fs.LockWrite, 5, 6), fs.LockGranted)
				mustLock(t, h, rangeLock(1, fs.LockWrite, 8, 20), fs.LockGranted)
				m.sw.set("lock.answer", fs.ErrUnavailable)
				_, err := h.Lock(ctxT(t), rangeLock(1, typ, 0, 9), false)
				mustBeErr(t, err, fs.ErrUnavailable)
				if w.heldRanges() == before {
					t.Fatal("the leader has granted nothing, the test is void")
				}

				m.sw.set("lock.answer", nil)
				must.Happen(t, waitMax, "the grant is undone", func() bool { return w.heldRanges() == after })
				if err := h.LockLost(); (err != nil) != (after == "") {
					t.Errorf("at level %d, after a request for a %v lock, the handle says %v", level, typ, err)
				}
			})
		}
	}
}

// waitFor requests a lock in the background, and returns when the leader has queued the request.
func (w *world) waitFor(ctx context.Context, t *testing.T, h *Handle, l fs.Lock) <-chan error {
	before, done := len(w.meta.Locks()), make(chan error, 1)
	go func() {
		_, err := h.Lock(ctx, l, true)
		done <- err
	}()
	must.Happen(t, waitMax, "the request waits", func() bool { return len(w.meta.Locks()) > before })
	return done
}

func TestInterruptedRequest_LeavesTheLockOfAnotherThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h, l := m.create("f"), rangeLock(1, fs.LockWrite, 0, 9)
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, theirs, l, fs.LockGranted)
		signalled, signal := context.WithCancel(ctxT(t))
		first, second := w.waitFor(signalled, t, h, l), w.waitFor(ctxT(t), t, h, l)
		back := make(chan struct{})
		m.sw.hook("lock", func() error { <-back; return nil })
		signal()
		synctest.Wait()
		must.Get(theirs.Unlock(ctxT(t), l))
		mustBeErr(t, <-first, context.Canceled)
		close(back)
		must.Succeed(t, <-second)
		must.Happen(t, waitMax, "all calls have ended", m.lockTable.Idle)
		if got := w.heldRanges(); got != "0-9 write" {
			t.Errorf("the leader has %q", got)
		}
	})
}

// The leader grants 0-19, and another thread unlocks 0-9 before the first one has learnt of the grant.
func TestInterruptedRequest_LeavesNoPartOfItsGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, theirs, rangeLock(1, fs.LockWrite, 10, 19), fs.LockGranted)
		signalled, signal := context.WithCancel(ctxT(t))
		waiting := w.waitFor(signalled, t, h, rangeLock(1, fs.LockWrite, 0, 19))
		m.once("lock", func() {
			signal()
			must.Get(theirs.Unlock(ctxT(t), rangeLock(1, fs.LockWrite, 10, 19)))
		})
		must.Get(h.Unlock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9)))
		mustBeErr(t, <-waiting, context.Canceled)
		must.Happen(t, waitMax, "the leader has no lock", func() bool { return w.heldRanges() == "" })
	})
}

func TestDowngrade_WithoutALeaderEndsInTheBackgroundBeforeTheNextRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: time.Second})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.sw.set("lock", fs.ErrUnavailable)
		mustLock(t, h, rangeLock(1, fs.LockRead, 0, 5), fs.LockGranted)
		m.sw.set("lock", nil)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 1), fs.LockGranted)
		if got := w.heldRanges(); got != "0-1 write, 2-5 read, 6-9 write" {
			t.Errorf("the leader has %s", got)
		}
	})
}

// The mount learns that its session is over only after the program has called.
func TestUnlock_OfAMountThatIsAwayReportsThatTheLockWasLost(t *testing.T) {
	for _, through := range []string{"the same handle", "a read-only handle"} {
		runInFakeTime(t, through, func(t *testing.T) {
			w := newWorld(t, memleader.Config{Expires: true})
			m, other := w.leased(t, Config{Boottime: uptime}), w.leased(t, Config{Boottime: uptime})
			h := m.create("f")
			theirs := other.open("f", rw)
			l := rangeLock(1, fs.LockWrite, 0, 9)
			mustLock(t, h, l, fs.LockGranted)
			if through == "a read-only handle" {
				h = m.open("f", syscall.O_RDONLY)
			}
			m.cutOff()
			mustLock(t, theirs, l, fs.LockGranted)
			m.sw.set("*", nil)
			_, err := h.Unlock(ctxT(t), l)
			mustBeErr(t, err, fs.ErrFenced)
		})
	}
}

// The request never reaches the leader. The mount has forgotten the old lock by then, so nobody
// else would release it.
func TestFlock_WhoseConversionFailsIsReleasedAtTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: 200 * time.Millisecond})
		h := m.create("f")
		w.openElsewhere(t, "f")
		l := fs.Lock{Kind: fs.LockFlock, Owner: 1, Type: fs.LockRead, End: fs.LockEnd}
		mustLock(t, h, l, fs.LockGranted)
		m.sw.set("lock", fs.ErrUnavailable)
		l.Type = fs.LockWrite
		_, err := h.Lock(ctxT(t), l, false)
		mustBeErr(t, err, fs.ErrUnavailable)
		m.sw.set("lock", nil)
		must.Happen(t, waitMax, "the leader has no lock", func() bool { return len(w.meta.Locks()) == 0 })
	})
}

// Without a leader a program does not hang in unlock. The lock is released in the background.
func TestUnlock_WithoutALeaderEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: 200 * time.Millisecond})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.sw.set("lock", fs.ErrUnavailable)
		_, err := h.Unlock(ctxT(t), rangeLock(1, fs.LockRead, 0, 9))
		mustBeErr(t, err, fs.ErrUnavailable)
		_, err = h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 20, 29), false)
		mustBeErr(t, err, fs.ErrUnavailable)
		m.sw.set("lock", nil)
		must.Happen(t, waitMax, "it is given up", func() bool { return len(w.meta.Locks()) == 0 })
	})
}

// A reply does not count if another leader took over while it was on its way.
func TestLock_GrantedByAnEarlierLeaderIsAskedForAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		m := w.mount(t, Config{})
		h := m.create("f")
		m.once("lock.answer", func() {
			told, _ := m.lockTable.Generation()
			if err := w.meta.Failover(); err != nil {
				t.Error(err)
			}
			must.Happen(t, waitMax, "the next leader was told", func() bool { now, _ := m.lockTable.Generation(); return now != told })
		})
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		if n := len(w.meta.Locks()); n != 1 {
			t.Errorf("the leader knows of %d locks", n)
		}
	})
}

// A lock that is being released is not reported to a new leader, because the old one may have given
// it to somebody else.
func TestUnlock_InProgressIsNotReportedToTheNextLeaderAsALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		m := w.mount(t, Config{})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 20, 29), fs.LockGranted)
		m.once("lock", func() {
			if err := w.meta.Failover(); err != nil {
				t.Error(err)
			}
			must.Happen(t, waitMax, "the next leader was told", func() bool { return len(w.meta.Locks()) > 0 })
			if list := w.meta.Locks(); len(list) != 1 || list[0].Start != 20 {
				t.Errorf("it was told %+v", list)
			}
		})
		if state, err := h.Unlock(ctxT(t), rangeLock(1, fs.LockRead, 0, 9)); err != nil || state != fs.LockGranted {
			t.Fatal(state, err)
		}
	})
}

// A reply counts only if the session is certainly alive.
func TestLock_DoesNotCountWhenTheSessionMayBeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		var slept atomic.Int64
		m := w.leased(t, Config{Boottime: func() time.Duration { return uptime() + time.Duration(slept.Load()) }})
		h := m.create("f")
		m.once("lock.answer", func() { slept.Add(int64(time.Second)) }) // the machine is suspended for as long as a session lives
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		if !m.cache.Valid() || m.sw.count("lock") < 2 {
			t.Errorf("believed in after %d calls, the session surely alive: %v", m.sw.count("lock"), m.cache.Valid())
		}
	})
}

// The leader learns with the next keepalive what was opened under a lease. Until then it refuses
// locks on it.
func TestLock_OfWhatWasOpenedUnderALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m, other := w.leased(t, Config{}), w.leased(t, Config{})
		theirs := other.create("f")
		m.open("f", rw).Release()
		must.Happen(t, waitMax, "the file is not pinned", func() bool { return !m.client.Pins.IsHeld(theirs.Ino()) })
		var h *Handle
		if n := m.asked(func() { h = m.open("f", rw) }, "pin"); n != 0 {
			t.Fatalf("opening asked %d times", n)
		}
		defer h.Release()
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
	})
}

func TestLostSession_FailsTheHandlesThatRelyOnALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		locked := m.create("f")
		guarded, reader := m.createKnown("g"), m.open("f", syscall.O_RDONLY)
		mustLock(t, locked, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		expire(t, w, m)
		must.Happen(t, waitMax, "a new session is open", func() bool { r := m.client.Session(); return r != nil && r.ID > 1 })
		_, err := locked.Write(ctxT(t), []byte("x"), 0)
		mustBeErr(t, err, fs.ErrFenced)
		_, err = locked.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9), false)
		mustBeErr(t, err, fs.ErrFenced)
		mustBeErr(t, locked.Fsync(ctxT(t), false), fs.ErrFenced)
		mustBeErr(t, errOf(locked.Unlock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9))), fs.ErrFenced)
		_, err = guarded.Write(ctxT(t), []byte("x"), 0)
		mustBeErr(t, err, fs.ErrFenced)
		mustBeErr(t, guarded.Allocate(ctxT(t), fs.Allocate{Len: 1}), fs.ErrFenced)
		mustBeErr(t, guarded.Fsync(ctxT(t), false), fs.ErrFenced)
		mustBeErr(t, guarded.Flush(ctxT(t)), fs.ErrFenced)
		reader.mustBe(t, nil)
		free := m.open("f", rw)
		free.mustWrite(t, []byte("x"), 0)
		free.mustFlush(t)
		mustLock(t, free, rangeLock(2, fs.LockWrite, 0, 9), fs.LockGranted)
	})
}

// The next owner of a lock sees what was written under it, without fsync.
func TestUnlock_MakesWritesVisible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := a.create("f")
		hb := b.open("f", rw)
		mustLock(t, ha, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		ha.mustWrite(t, []byte("written"), 0)
		granted := make(chan error, 1)
		go func() {
			_, err := hb.Lock(context.Background(), rangeLock(1, fs.LockRead, 0, 9), true)
			granted <- err
		}()
		must.Happen(t, waitMax, "the other mount waits", func() bool { return len(w.meta.Locks()) == 2 })
		if state, err := ha.Unlock(ctxT(t), rangeLock(1, fs.LockRead, 0, 9)); err != nil || state != fs.LockGranted {
			t.Fatal(state, err)
		}
		if err := <-granted; err != nil {
			t.Fatal(err)
		}
		hb.mustBe(t, []byte("written"))
	})
}

func TestRelease_FreesWhatWasTakenThroughTheHandle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		stays := m.create("f")
		_, h, _, err := m.Open(ctxT(t), stays.Ino(), rw)
		if err != nil {
			t.Fatal(err)
		}
		flock := fs.Lock{Kind: fs.LockFlock, Owner: 5, Type: fs.LockWrite, End: fs.LockEnd}
		mustLock(t, h, flock, fs.LockGranted)
		mustLock(t, h, rangeLock(5, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, stays, rangeLock(6, fs.LockWrite, 10, 19), fs.LockGranted)
		h.Release()
		flock.Owner = 6
		mustLock(t, stays, flock, fs.LockGranted) // at once, on this mount
		mustLock(t, stays, rangeLock(6, fs.LockWrite, 0, 9), fs.LockGranted)
		if !m.lockTable.Idle() {
			t.Error("something is left behind")
		}
	})
}

// A read lock that bridges two write locks adds one range. One within a write lock adds two.
func TestLock_ForReadingNearTheLimitCountsItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newWorld(t, memleader.Config{}).mount(t, Config{}).createKnown("f")
		for i := range uint64(fs.LocksMax - fs.LocksHereMax - 1) {
			mustLock(t, h, rangeLock(1+i/128, fs.LockWrite, 10*i, 10*i+5), fs.LockGranted)
		}
		mustLock(t, h, rangeLock(1, fs.LockRead, 2, 3), fs.LockFull)
		mustLock(t, h, rangeLock(1, fs.LockRead, 4, 11), fs.LockGranted)
	})
}

func TestLock_WithoutAnAnswerLeavesTheLocksAtItsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: time.Second})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 5), fs.LockGranted)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 9, 12), fs.LockGranted)
		m.sw.set("lock.answer", fs.ErrUnavailable)
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 5, 9), false)), fs.ErrUnavailable)
		m.sw.set("lock.answer", nil)
		must.Succeed(t, m.lockTable.AwaitClosed(ctxT(t), h.Ino()))
		if got := w.heldRanges(); got != "0-5 write, 9-12 write" {
			t.Errorf("the leader has %q", got)
		}
	})
}

func TestFailedReadLock_OfAnOlderLevelDoesNotWeakenALaterLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Level: state.LevelDowngrades - 1})
		m := w.mount(t, Config{OpTimeout: time.Second})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 20, 29), fs.LockGranted)
		m.sw.set("lock", fs.ErrUnavailable)
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockRead, 0, 9), false)), fs.ErrUnavailable)
		m.sw.set("lock", nil)
		must.Succeed(t, m.lockTable.AwaitClosed(ctxT(t), h.Ino()))
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		must.Succeed(t, w.meta.Failover())
		must.Happen(t, waitMax, "the leader has both", func() bool { return w.heldRanges() == "0-9 write, 20-29 write" })
	})
}

func TestMountThatIsAway_DecidesNoLockOfADelegatedFile(t *testing.T) {
	for name, l := range map[string]fs.Lock{
		"lock":      rangeLock(1, fs.LockWrite, 20, 29),
		"downgrade": rangeLock(1, fs.LockRead, 0, 9),
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			m := newWorld(t, memleader.Config{}).mount(t, Config{OpTimeout: time.Second})
			h := delegated(t, m)
			m.cutOff()
			defer m.sw.set("*", nil)
			mustBeErr(t, errOf(h.Lock(ctxT(t), l, false)), fs.ErrUnavailable)
		})
	}
}

func TestLock_FailsIfEachGrantComesAfterTheSessionMayBeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept atomic.Int64
		m := newWorld(t, memleader.Config{}).mount(t, Config{OpTimeout: time.Second,
			Boottime: func() time.Duration { return uptime() + time.Duration(slept.Load()) }})
		h := m.createKnown("f")
		m.sw.hook("lock.answer", func() error { slept.Add(int64(time.Hour)); return nil })
		defer m.sw.hook("lock.answer", nil)
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9), false)), fs.ErrUnavailable)
	})
}

// staleUnlock answers the first unlock as a leader does that has not executed it.
type staleUnlock struct {
	fs.Meta
	answered atomic.Bool
}

func (u *staleUnlock) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	if c.Action == fs.LockUnlock && !u.answered.Swap(true) {
		return fs.LockAnswer{State: fs.LockStale}, nil
	}
	return u.Meta.Lock(ctx, s, c)
}

func TestUnlock_ThatTheLeaderCallsStaleIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return &staleUnlock{Meta: m} }
		w.mount(t, Config{}).createKnown("f")
		h, l := w.mount(t, Config{}).open("f", rw), rangeLock(1, fs.LockWrite, 0, 9)
		mustLock(t, h, l, fs.LockGranted)
		if mustUnlock(t, h, l); w.heldRanges() != "" {
			t.Errorf("the leader has %q", w.heldRanges())
		}
	})
}

func TestDowngrade_ReportsALockThatIsLostMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.once("lock", func() { m.lockTable.LoseFile(h.Ino()) })
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockRead, 0, 9), false)), fs.ErrFenced)
	})
}

func TestDowngrade_FlushesWhatWasWrittenWhileItWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.once("lock", func() { h.mustWrite(t, []byte("data"), 0) })
		if mustLock(t, h, rangeLock(1, fs.LockRead, 0, 19), fs.LockGranted); m.writer.AnyUnflushed() {
			t.Error("the data is not flushed")
		}
	})
}

// The leader grants 0-19. Before the mount learns of that, another thread unlocks 0-9, and another mount takes
// these bytes and waits for the rest.
func TestDeadlockedRequest_LeavesNoPartOfItsGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h, low, high := m.create("f"), rangeLock(1, fs.LockWrite, 0, 9), rangeLock(1, fs.LockWrite, 10, 19)
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, h, low, fs.LockGranted)
		mustLock(t, theirs, high, fs.LockGranted)
		mine := w.waitFor(ctxT(t), t, h, rangeLock(1, fs.LockWrite, 0, 19))
		var other <-chan error
		m.once("lock", func() { mustUnlock(t, theirs, high) })
		m.sw.hook("lock.answer", func() error {
			m.sw.hook("lock.answer", nil)
			mustLock(t, theirs, low, fs.LockGranted)
			other = w.waitFor(ctxT(t), t, theirs, high)
			return nil
		})
		mustUnlock(t, h, low)
		must.Succeed(t, <-mine, <-other)
		if got := w.heldRanges(); got != "0-19 write" {
			t.Errorf("the leader has %q", got)
		}
	})
}

func TestWaitingRequest_FailsIfItsHandleLosesALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h, wanted := m.create("f"), rangeLock(1, fs.LockWrite, 10, 19)
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, theirs, wanted, fs.LockGranted)
		waiting := w.waitFor(ctxT(t), t, h, wanted)
		m.lockTable.LoseFile(h.Ino())
		mustUnlock(t, theirs, wanted)
		mustBeErr(t, <-waiting, fs.ErrFenced)
	})
}

// Otherwise the release could take away a lock that the owner has got again.
func TestUnfinishedRelease_DelaysLaterRequests(t *testing.T) {
	l := rangeLock(1, fs.LockWrite, 0, 9)
	for name, release := range map[string]func(*testing.T, *mount, *Handle){
		"unlock of a mount that is away": func(t *testing.T, m *mount, h *Handle) {
			m.cutOff()
			mustBeErr(t, errOf(h.Unlock(ctxT(t), l)), fs.ErrUnavailable)
		},
		"unlock of a killed process": func(t *testing.T, _ *mount, h *Handle) {
			killed, kill := context.WithCancel(t.Context())
			kill()
			mustBeErr(t, errOf(h.Unlock(killed, l)), context.Canceled)
		},
		"downgrade": func(t *testing.T, _ *mount, h *Handle) {
			mustLock(t, h, rangeLock(1, fs.LockRead, 0, 9), fs.LockGranted)
		},
	} {
		runInFakeTime(t, name, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			m := w.mount(t, Config{OpTimeout: time.Second})
			h := m.create("f")
			w.openElsewhere(t, "f")
			mustLock(t, h, l, fs.LockGranted)
			m.sw.set("lock", fs.ErrUnavailable)
			release(t, m, h)
			short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			mustBeErr(t, m.lockTable.AwaitClosed(short, h.Ino()), fs.ErrUnavailable)
			m.sw.set("*", nil)
			m.sw.set("lock", nil)
			must.Succeed(t, m.lockTable.AwaitClosed(ctxT(t), h.Ino()))
		})
	}
}

func TestWaitingRequest_IsRepeatedToTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		h, l := w.mount(t, Config{}).create("f"), rangeLock(1, fs.LockWrite, 0, 9)
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, theirs, l, fs.LockGranted)
		waiting := w.waitFor(ctxT(t), t, h, l)
		must.Succeed(t, w.meta.Failover())
		mustUnlock(t, theirs, l)
		must.Succeed(t, <-waiting)
	})
}

func TestWaitingReadLock_DowngradesWhatAnotherThreadHasLockedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		h, high := w.mount(t, Config{}).create("f"), rangeLock(1, fs.LockWrite, 10, 19)
		theirs := w.mount(t, Config{}).open("f", rw)
		mustLock(t, theirs, high, fs.LockGranted)
		waiting := w.waitFor(ctxT(t), t, h, rangeLock(1, fs.LockRead, 0, 19))
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 4), fs.LockGranted)
		mustUnlock(t, theirs, high)
		if must.Succeed(t, <-waiting); w.heldRanges() != "0-19 read" {
			t.Errorf("the leader has %q", w.heldRanges())
		}
	})
}

// The mount reports the write lock as a read lock to the next leader, which then refuses the request.
func TestRefusedReadLock_OfAnOlderLevelLosesTheWriteLockInAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{Level: state.LevelDowngrades - 1})
		m := w.mount(t, Config{})
		h := m.create("f")
		mustLock(t, w.mount(t, Config{}).open("f", rw), rangeLock(1, fs.LockWrite, 10, 19), fs.LockGranted)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		m.once("lock", func() {
			_, reclaimed := m.lockTable.Generation()
			must.Succeed(t, w.meta.Failover())
			<-reclaimed
		})
		if state, _ := h.Lock(ctxT(t), rangeLock(1, fs.LockRead, 0, 19), false); state == fs.LockGranted {
			t.Fatal("the lock is granted")
		}
		mustBeErr(t, h.LockLost(), fs.ErrFenced)
	})
}

func TestAbandonedRequest_DelaysLaterOnesAndLeavesNoLockInTheMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{OpTimeout: time.Second})
		h := m.create("f")
		w.openElsewhere(t, "f")
		m.sw.set("lock.answer", fs.ErrUnavailable)
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9), false)), fs.ErrUnavailable)
		short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		mustBeErr(t, m.lockTable.AwaitClosed(short, h.Ino()), fs.ErrUnavailable)
		m.sw.set("lock.answer", nil)
		must.Succeed(t, m.lockTable.AwaitClosed(ctxT(t), h.Ino()))
		if locked := m.lockTable.Locked(); locked != nil {
			t.Errorf("the mount would reclaim locks on %v", locked)
		}
	})
}

func TestUnlock_OfAReadLockFlushesToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{FlushAge: time.Hour})
		h, l := m.createKnown("f"), rangeLock(1, fs.LockRead, 0, 9)
		mustLock(t, h, l, fs.LockGranted)
		h.mustWrite(t, []byte("data"), 0)
		if mustUnlock(t, h, l); h.n.IsUnflushed() {
			t.Error("the data is not flushed")
		}
	})
}

// failingLockTests is a leader that cannot answer F_GETLK.
type failingLockTests struct{ fs.Meta }

func (f failingLockTests) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	if c.Action == fs.LockTest {
		return fs.LockAnswer{}, fs.ErrInvalid
	}
	return f.Meta.Lock(ctx, s, c)
}

func TestLock_OfAFileWithLateStoresFailsIfItsOtherUsersAreUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return failingLockTests{m} }
		m := w.mount(t, Config{})
		m.SetLateWriteBack(mapsNothing)
		h := m.createKnown("f")
		h.mustWrite(t, []byte("data"), 0)
		must.Get(h.WritePages(ctxT(t), []byte("DATA"), 0))
		mustBeErr(t, errOf(h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 0, 9), false)), fs.ErrInvalid)
	})
}

func mapsNothing(uint32, fs.Ino) bool { return false }

// fullUnlock is a leader that cannot split another range.
type fullUnlock struct{ fs.Meta }

func (f fullUnlock) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	if c.Action == fs.LockUnlock && c.Lock.Start == 4 {
		return fs.LockAnswer{State: fs.LockFull}, nil
	}
	return f.Meta.Lock(ctx, s, c)
}

func TestUnlock_ReportsThatTheLeaderHasTooManyRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		w.wrap = func(m fs.Meta) fs.Meta { return fullUnlock{m} }
		h := w.mount(t, Config{}).create("f")
		w.openElsewhere(t, "f")
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		if state := must.Get(h.Unlock(ctxT(t), rangeLock(1, fs.LockWrite, 4, 5))); state != fs.LockFull {
			t.Errorf("the state is %d", state)
		}
	})
}

// pageKeeper is a fake kernel. For a set number of calls, it neither writes back nor drops its pages.
type pageKeeper struct {
	*mapper
	failures atomic.Int32
}

func (k *pageKeeper) DropPages(ino fs.Ino) bool {
	if k.failures.Add(-1) >= 0 {
		time.Sleep(100 * time.Millisecond)
		return false
	}
	return k.mapper.DropPages(ino)
}

func TestUnlock_KeepsTheLockWhileTheKernelKeepsItsStores(t *testing.T) {
	mappers(t, 2, func(t *testing.T, w *world, mounts []*mount, all []*mapper) {
		l, k := rangeLock(1, fs.LockWrite, 0, 0), &pageKeeper{mapper: all[0]}
		all[1].locked(2, 0, func() {})
		mustLock(t, k.h, l, fs.LockGranted)
		k.add(0)
		k.failures.Store(1 << 30)
		defer k.failures.Store(0)
		mounts[0].cache.SetKernel(k)
		mustBeErr(t, errOf(k.h.Unlock(ctxT(t), l)), fs.ErrUnavailable)
		if time.Sleep(time.Second); w.heldRanges() == "" {
			t.Error("the lock is released")
		}
	})
}

func TestLock_WaitsUntilTheKernelHasDroppedStalePages(t *testing.T) {
	mappers(t, 1, func(t *testing.T, _ *world, mounts []*mount, all []*mapper) {
		m, k := mounts[0], &pageKeeper{mapper: all[0]}
		k.load(0)
		k.failures.Store(2)
		m.cache.SetKernel(k)
		m.mappings.Given(k.h.Ino(), &mapped.Read{Session: m.client.Session(), Moment: m.cache.DropsBegun(), Alone: true})
		if mustLock(t, k.h, rangeLock(1, fs.LockWrite, 0, 0), fs.LockGranted); m.mappings.MayBeStale(k.h.Ino()) {
			t.Error("the program may see old pages")
		}
	})
}
