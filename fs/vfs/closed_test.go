package vfs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

func wholeFile(owner uint64) fs.Lock {
	return fs.Lock{Kind: fs.LockFlock, Owner: owner, Type: fs.LockWrite, End: fs.LockEnd}
}

func TestLock_OfAFileWhoseReleaseIsStillQueuedIsGranted(t *testing.T) {
	for _, where := range []string{"same mount", "other mount", "after a change of leaders"} {
		runInFakeTime(t, where, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			a := w.mount(t, Config{})
			q, b := a.withQueue(), a
			if where != "same mount" {
				b = w.mount(t, Config{})
			}
			first, next := a.createKnown("f"), b.open("f", rw)
			mustLock(t, first, wholeFile(1), fs.LockGranted)
			first.mustWrite(t, []byte("data"), 0)
			if where == "after a change of leaders" {
				if err := w.meta.Failover(); err != nil {
					t.Fatal(err)
				}
			}
			if err := first.Flush(ctxT(t)); err != nil { // of a duplicate of the descriptor
				t.Fatal(err)
			}
			mustLock(t, next, wholeFile(2), fs.LockBusy)
			q.closing <- first
			if _, _, held, err := next.TestLock(ctxT(t), wholeFile(2)); held || err != nil {
				t.Errorf("the lock is still held (%v), or cannot be tested: %v", held, err)
			}
			mustLock(t, next, wholeFile(2), fs.LockGranted)
			next.mustBe(t, []byte("data"))
		})
	}
}

func TestLock_IsGrantedWhileTheReleasesOfSeveralMountsAreQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		next, shared := w.mount(t, Config{}).createKnown("f"), wholeFile(1)
		shared.Type = fs.LockRead
		var closes []func()
		for range 3 {
			m := w.mount(t, Config{})
			q, h := m.withQueue(), m.open("f", rw)
			mustLock(t, h, shared, fs.LockGranted)
			must.Succeed(t, h.Flush(ctxT(t)))
			closes = append(closes, func() { q.closing <- h })
		}
		mustLock(t, next, wholeFile(2), fs.LockBusy)
		for _, queueRelease := range closes {
			queueRelease()
		}
		mustLock(t, next, wholeFile(2), fs.LockGranted)
	})
}

func TestLock_WaitsForTheFlushOfAClosedFileOnAnotherMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		first, next := a.createKnown("f"), b.open("f", rw)
		mustLock(t, first, wholeFile(1), fs.LockGranted)
		first.mustWrite(t, []byte("data"), 0)
		flush := a.block("commit")
		first.Release()
		<-flush.reached
		replies := b.sw.count("lock.answer")
		b.sw.hook("lock", func() error {
			if b.sw.count("lock.answer") == replies+1 { // the leader's time-out was over once
				close(flush.open)
			}
			return nil
		})
		mustLock(t, next, wholeFile(2), fs.LockGranted)
	})
}

func TestLock_OfAFileWithLateStoresIsRefusedWhileAnotherMountHasItOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 1000})
		a, b := w.mount(t, Config{}), w.mount(t, Config{})
		a.SetLateWriteBack(mapsNothing)
		h := a.createKnown("f")
		h.mustWrite(t, []byte("data"), 0)
		mustLock(t, h, rangeLock(1, fs.LockRead, 0, 0), fs.LockGranted)
		other := b.open("f", rw)
		must.Happen(t, waitMax, "the leader knows both pins", func() bool { return b.client.Pins.IsReported(h.Ino()) })
		mustLock(t, other, rangeLock(1, fs.LockRead, 0, 0), fs.LockGranted)
		mustLock(t, h, rangeLock(1, fs.LockWrite, 1, 1), fs.LockGranted) // nothing was stored yet
		if _, err := h.WritePages(ctxT(t), []byte("DATA"), 0); err != nil {
			t.Fatal(err)
		}
		mustLock(t, h, rangeLock(1, fs.LockWrite, 2, 2), fs.LockFull)
		mustLock(t, other, rangeLock(1, fs.LockWrite, 2, 2), fs.LockGranted)
		mustLock(t, other, rangeLock(1, fs.LockWrite, 1, 1), fs.LockBusy)
		other.Release()
		must.Happen(t, waitMax, "locks work again", func() bool {
			state, err := h.Lock(ctxT(t), rangeLock(1, fs.LockWrite, 2, 2), false)
			return err == nil && state == fs.LockGranted
		})
	})
}

// stuckReleases is a front end's queue that cannot be emptied.
type stuckReleases struct{ queue }

func (*stuckReleases) AwaitReleases(context.Context, fs.Ino) error { return context.DeadlineExceeded }

func TestLock_IsNotRefusedWhileItsHolderMayHaveClosedTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		a, b := w.mount(t, Config{}), w.mount(t, Config{OpTimeout: time.Second})
		a.SetQueue(&stuckReleases{})
		first := a.createKnown("f")
		here, there := a.open("f", rw), b.open("f", rw)
		mustLock(t, first, wholeFile(1), fs.LockGranted)
		must.Succeed(t, first.Flush(ctxT(t)))
		mustBeErr(t, errOf(here.Lock(ctxT(t), wholeFile(2), false)), fs.ErrUnavailable)
		mustBeErr(t, errOf(there.Lock(ctxT(t), wholeFile(2), false)), fs.ErrUnavailable)
	})
}
