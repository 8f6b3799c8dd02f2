package vfs

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// delegated creates a file on a mount, which then decides about its locks. Owner 1 has locked the
// bytes 0 to 9.
func delegated(t *testing.T, m *mount) *Handle {
	t.Helper()
	h := m.createKnown("f")
	mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
	if here, _ := m.lockTable.Delegated(h.Ino()); !here {
		t.Fatal("the leader has not delegated the locks, the test is void")
	}
	return h
}

// openElsewhere opens a file on another mount, so that the leader decides about its locks.
func (w *world) openElsewhere(t *testing.T, name string) {
	t.Helper()
	h := w.mount(t, Config{}).open(name, rw)
	l := rangeLock(1, fs.LockWrite, 1000, 1000)
	mustLock(t, h, l, fs.LockGranted) // the leader knows now that the file is open
	mustUnlock(t, h, l)
}

func mustUnlock(t *testing.T, h *Handle, l fs.Lock) {
	t.Helper()
	if state, err := h.Unlock(ctxT(t), l); err != nil || state != fs.LockGranted {
		t.Fatalf("unlock %+v: state %d, %v", l, state, err)
	}
}

func TestLock_OfAFileThatNoOtherMountHasOpenAsksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		flock := fs.Lock{Kind: fs.LockFlock, Owner: 1, Type: fs.LockRead, End: fs.LockEnd}
		if n := m.asked(func() {
			mustLock(t, h, rangeLock(2, fs.LockRead, 9, 20), fs.LockBusy)
			mustLock(t, h, rangeLock(1, fs.LockRead, 5, 9), fs.LockGranted)
			mustLock(t, h, rangeLock(2, fs.LockRead, 9, 20), fs.LockGranted)
			mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
			conflict, own, busy, err := h.TestLock(ctxT(t), rangeLock(3, fs.LockRead, 0, 50))
			if err != nil || !busy || !own || conflict.Owner != 1 || conflict.Start != 0 || conflict.End != 4 {
				t.Errorf("in the way is %+v: %v, %v, %v", conflict, own, busy, err)
			}
			mustUnlock(t, h, rangeLock(1, fs.LockRead, 0, fs.LockEnd))
			mustLock(t, h, rangeLock(3, fs.LockWrite, 0, 8), fs.LockGranted)

			mustLock(t, h, flock, fs.LockGranted)
			flock.Owner = 2
			mustLock(t, h, flock, fs.LockGranted)
			flock.Type = fs.LockWrite
			mustLock(t, h, flock, fs.LockBusy) // and so owner 2 has lost its old lock
			flock.Owner = 1
			mustLock(t, h, flock, fs.LockGranted)
		}, "lock"); n != 0 {
			t.Errorf("the leader was called %d times", n)
		}
	})
}

func TestUnlock_OfADelegatedFileFlushesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, memleader.Config{}).mount(t, Config{FlushAge: time.Hour})
		h := delegated(t, m)
		h.mustWrite(t, []byte("under the lock"), 0)
		mustUnlock(t, h, rangeLock(1, fs.LockRead, 0, 9))
		if h.n.IsUnflushed() {
			t.Error("the lock is free, and the data is not flushed")
		}
	})
}

func TestLock_OfAnotherMountMeetsTheLocksThatTheLeaderHasNotSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustUnlock(t, ha, rangeLock(1, fs.LockRead, 0, 9))
		mustLock(t, ha, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
		hb := b.open("f", rw)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 29, 29), fs.LockBusy)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, ha, rangeLock(1, fs.LockRead, 0, 9), fs.LockBusy)
		mustUnlock(t, ha, rangeLock(2, fs.LockRead, 20, 29))
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 29, 29), fs.LockGranted)
		hb.Release()
		must.Happen(t, waitMax, "the leader delegates the locks again", func() bool {
			mustLock(t, ha, rangeLock(1, fs.LockRead, 50, 59), fs.LockGranted)
			here, _ := a.lockTable.Delegated(ha.Ino())
			return here
		})
	})
}

// The leader delegates the locks, and recalls that for another mount before the first one has got
// the reply.
func TestDelegation_RecalledBeforeItArrivesDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := a.createKnown("f")
		a.once("lock.answer", func() {
			mustLock(t, b.open("f", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
		})
		mustLock(t, ha, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		if here, _ := a.lockTable.Delegated(ha.Ino()); here {
			t.Error("both the mount and the leader decide")
		}
		if list := w.meta.Locks(); len(list) != 1 {
			t.Errorf("the leader knows %+v", list)
		}
	})
}

// Two calls about a file are under way. The leader carries out the second one after it has
// delegated the locks with the reply to the first.
func TestDelegation_DoesNotCountIfAnotherCallIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := m.createKnown("f")
		var crossed atomic.Bool
		m.sw.hook("lock.answer", func() error {
			if !crossed.Swap(true) {
				mustLock(t, h, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
			}
			return nil
		})
		mustLock(t, h, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		if here, _ := m.lockTable.Delegated(h.Ino()); here {
			t.Error("the mount decides, and the leader may have granted something in the meantime")
		}
		mustUnlock(t, h, rangeLock(1, fs.LockRead, 0, 9))
		if list := w.meta.Locks(); len(list) != 1 || list[0].Start != 20 {
			t.Errorf("the leader knows %+v", list)
		}
	})
}

func TestDelegation_WhoseReturnIsNotAnsweredIsReturnedAgain(t *testing.T) {
	for _, lost := range []string{"lock", "lock.answer"} {
		runInFakeTime(t, lost, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a, b := w.mount(t, Config{}), w.mount(t, Config{})
			ha := delegated(t, a)
			fails := 3
			a.sw.hook(lost, func() error {
				if fails--; fails < 0 {
					return nil
				}
				return fs.ErrUnavailable
			})
			hb := b.open("f", rw)
			mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
			mustLock(t, hb, rangeLock(1, fs.LockWrite, 10, 10), fs.LockGranted)
			a.sw.hook(lost, nil)
			mustLock(t, ha, rangeLock(2, fs.LockWrite, 10, 10), fs.LockBusy)
			mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
			mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		})
	}
}

func TestNextLeader_LearnsTheLocksThatTheMountHasGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustLock(t, ha, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
		mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
		hb := b.open("f", 0)
		must.Happen(t, waitMax, "the locks are delegated again", func() bool { // opening the file has ended it
			hb.Release()
			mustLock(t, ha, rangeLock(3, fs.LockWrite, 50, 50), fs.LockGranted)
			here, _ := a.lockTable.Delegated(ha.Ino())
			return here
		})
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		hb = b.open("f", rw)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 25, 25), fs.LockBusy)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, ha, rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
	})
}

// The stream breaks, and the mount attaches to the same leader again. That leader may have recalled
// the delegation on the old stream.
func TestSecondStream_EndsDelegations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
		mustLock(t, ha, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
		told, _ := a.lockTable.Generation()
		a.once("beat", func() { a.sw.set("beat", fs.ErrUnavailable) })
		must.Happen(t, waitMax, "the stream is broken", func() bool { return a.sw.count("attach") > 1 })
		a.sw.set("beat", nil)
		must.Happen(t, waitMax, "the leader is told the locks", func() bool { now, _ := a.lockTable.Generation(); return now != told })
		hb := b.open("f", rw)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 25, 25), fs.LockBusy)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
	})
}

// The keepalive that closes the file is lost, and the file is opened again at once. The leader must
// not believe in locks from before.
func TestReopenedFile_HasNoLocksFromBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		mustUnlock(t, h, rangeLock(1, fs.LockWrite, 0, 9))
		m.sw.set("beat", fs.ErrUnavailable)
		h.Release()
		attached := m.sw.count("attach")
		must.Happen(t, waitMax, "the keepalive is lost", func() bool { return m.sw.count("attach") > attached+1 })
		h = m.open("f", rw)
		calls := m.sw.count("lock.answer")
		go func() {
			must.Happen(t, waitMax, "the lock is requested", func() bool { return m.sw.count("lock.answer") > calls })
			m.sw.set("beat", nil)
		}()
		mustLock(t, h, rangeLock(2, fs.LockWrite, 0, 9), fs.LockGranted)
		must.Happen(t, waitMax, "the leader knows one lock", func() bool {
			list := w.meta.Locks()
			return len(list) == 1 &&
				list[0].Owner == 2
		})
	})
}

func TestClosedFile_IsNotDelegatedAnyMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
		ha.Release()
		must.Happen(t, waitMax, "the leader knows that the file is closed", func() bool { return w.meta.Pins() == 0 })
		mustLock(t, b.open("f", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, a.open("f", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
	})
}

// When a file is closed the leader forgets its locks, if they were delegated. So the mount must not
// say that it is closed while one is being released.
func TestRelease_KeepsTheFilePinnedUntilItsLocksAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		l := rangeLock(1, fs.LockWrite, 0, 9)
		l.Ino = h.Ino()
		o := m.lockTable.Use(&l)
		if err := o.Begin(ctxT(t)); err != nil { // the release waits for another call of the owner
			t.Fatal(err)
		}
		h.Release()
		if !m.client.Pins.IsHeld(l.Ino) {
			t.Error("the file counts as closed")
		}
		o.End()
		m.lockTable.Release(o)
		must.Happen(t, waitMax, "the file is closed", func() bool { return !m.client.Pins.IsHeld(l.Ino) })
	})
}

func TestLostSession_LosesTheLocksThatTheMountHasGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
		mustLock(t, ha, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
		hb := b.open("f", rw)
		a.sw.set("*", fs.ErrUnavailable) // it cannot return the delegation
		ctx, cancel := context.WithTimeout(ctxT(t), 50*time.Millisecond)
		if state, err := hb.Lock(ctx, rangeLock(1, fs.LockWrite, 0, 9), false); err == nil {
			t.Errorf("nobody knows the locks, and the leader says %d", state)
		}
		cancel()
		expire(t, w, a)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 29), fs.LockGranted)
		a.sw.set("*", nil)
		must.Happen(t, waitMax, "the handle is useless", func() bool { return errors.Is(ha.LockLost(), fs.ErrFenced) })
	})
}

// Waiting is left to the leader, because a deadlock may involve other files.
func TestLock_DetectsADeadlockBetweenTwoFilesOfOneMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		f := delegated(t, m)
		g := m.createKnown("g")
		mustLock(t, g, rangeLock(2, fs.LockWrite, 0, 9), fs.LockGranted)
		waits := make(chan fs.LockState, 1)
		go func() {
			state, err := g.Lock(context.Background(), rangeLock(1, fs.LockWrite, 0, 9), true)
			if err != nil {
				t.Error(err)
			}
			waits <- state
		}()
		must.Happen(t, waitMax, "owner 1 waits", func() bool { return w.waiting() == 1 })
		if state, err := f.Lock(ctxT(t), rangeLock(2, fs.LockWrite, 0, 9), true); err != nil || state != fs.LockDeadlock {
			t.Errorf("state %d, %v; want %d", state, err, fs.LockDeadlock)
		}
		mustUnlock(t, g, rangeLock(2, fs.LockWrite, 0, 9))
		if state := <-waits; state != fs.LockGranted {
			t.Errorf("the lock of owner 1: state %d", state)
		}
	})
}

// waiting counts the requests that wait for a lock.
func (w *world) waiting() (n int) {
	for _, l := range w.meta.Locks() {
		if l.Waiting {
			n++
		}
	}
	return n
}

func TestLock_WaitsForAnotherOwnerOfItsMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		ctx, interrupt := context.WithCancel(ctxT(t))
		ended := make(chan error, 1)
		go func() {
			_, err := h.Lock(ctx, rangeLock(2, fs.LockWrite, 0, 9), true)
			ended <- err
		}()
		must.Happen(t, waitMax, "owner 2 waits", func() bool { return w.waiting() == 1 })
		interrupt()
		mustBeErr(t, <-ended, context.Canceled)
		must.Happen(t, waitMax, "it does not wait any more", func() bool { return w.waiting() == 0 })
		go func() {
			_, err := h.Lock(ctxT(t), rangeLock(3, fs.LockWrite, 0, 9), true)
			ended <- err
		}()
		must.Happen(t, waitMax, "owner 3 waits", func() bool { return w.waiting() == 1 })
		mustUnlock(t, h, rangeLock(1, fs.LockWrite, 0, 9))
		if err := <-ended; err != nil {
			t.Error(err)
		}
		mustLock(t, h, rangeLock(1, fs.LockRead, 9, 9), fs.LockBusy)
	})
}

func TestLock_OfManyRangesIsDecidedByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		for i := range uint64(fs.LocksHereMax) {
			mustLock(t, h, rangeLock(1, fs.LockWrite, 20+2*i, 20+2*i), fs.LockGranted)
		}
		if here, _ := m.lockTable.Delegated(h.Ino()); here {
			t.Error("the mount still decides")
		}
		if n := len(w.meta.Locks()); n != fs.LocksHereMax+1 {
			t.Errorf("the leader knows %d locks", n)
		}
	})
}

// A request has to wait, so the mount has returned the delegation. Before it learns that, the lock
// is released.
func TestUnlock_WhileTheDelegationIsBeingReturnedReachesTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		m := w.mount(t, Config{})
		h := delegated(t, m)
		var crossed atomic.Bool
		m.sw.hook("lock.answer", func() error {
			if !crossed.Swap(true) {
				mustUnlock(t, h, rangeLock(1, fs.LockWrite, 0, 9))
			}
			return nil
		})
		if state, err := h.Lock(ctxT(t), rangeLock(2, fs.LockWrite, 0, 9), true); err != nil || state != fs.LockGranted {
			t.Errorf("state %d, %v", state, err)
		}
	})
}

// olderLeader is a connection to a leader that knows nothing of delegations.
type olderLeader struct {
	fs.Meta
	is func() bool
}

func (o olderLeader) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (fs.LockAnswer, error) {
	call := *c
	if o.is() {
		call.Delegable, call.Returns, call.Held = false, 0, nil
	}
	return o.Meta.Lock(ctx, s, &call)
}

// In a cluster that is being upgraded, the next leader may have an older version.
func TestNextLeader_OfAnOlderVersionDecidesAboutTheLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 400})
		older := make(chan struct{})
		w.wrap = func(m fs.Meta) fs.Meta {
			return olderLeader{m, func() bool {
				select {
				case <-older:
					return true
				default:
					return false
				}
			}}
		}
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		ha := delegated(t, a)
		mustUnlock(t, ha, rangeLock(1, fs.LockWrite, 0, 9))
		mustLock(t, ha, rangeLock(2, fs.LockWrite, 20, 29), fs.LockGranted)
		close(older)
		if err := w.meta.Failover(); err != nil {
			t.Fatal(err)
		}
		hb := b.open("f", rw)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 25, 25), fs.LockBusy)
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, ha, rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
		mustUnlock(t, ha, rangeLock(2, fs.LockWrite, 20, 29))
		mustLock(t, hb, rangeLock(1, fs.LockWrite, 25, 25), fs.LockGranted)
	})
}
