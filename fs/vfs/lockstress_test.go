package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/memleader"
	"dfs/test/dice"
	"dfs/test/must"
)

// Requests and replies get lost, and the leader changes. Nevertheless two owners never have the
// same lock, and everybody gets it in the end.
func TestLocks_ExcludeWhileLeadersChangeAndAnswersAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 2000})
		mounts := w.mounts(t, 3)
		file := mounts[0].create("f")
		var writers, readers atomic.Int32
		w.underChaos(t, mounts, func(unlocked chan<- struct{}) {
			var workers sync.WaitGroup
			for i := range 9 {
				h := mounts[i%3].open("f", rw)
				workers.Go(func() { lockUnlock(t, h, uint64(i), 12, &writers, &readers, unlocked) })
			}
			workers.Wait()
		})
		must.Happen(t, waitMax, "nothing is locked at the end", func() bool { return len(w.meta.Locks()) == 0 })
		if err := file.LockLost(); err != nil {
			t.Error(err)
		}
	})
}

// The same, while mounts open and close the file, so that sometimes the leader decides about its
// locks and sometimes one of the mounts.
func TestLocks_ExcludeWhileDelegationsComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{TimeoutMillis: 2000})
		mounts := w.mounts(t, 3)
		mounts[0].createKnown("f").Release()
		var writers, readers, here atomic.Int32
		open := make(chan struct{}, 2) // a token for each worker that has the file open
		w.underChaos(t, mounts, func(unlocked chan<- struct{}) {
			var workers sync.WaitGroup
			for i := range 6 {
				m := mounts[i%3]
				workers.Go(func() {
					for range 8 {
						open <- struct{}{}
						h := m.open("f", rw)
						lockUnlock(t, h, uint64(i), 6, &writers, &readers, unlocked)
						if decides, _ := m.lockTable.Delegated(h.Ino()); decides {
							here.Add(1)
						}
						h.Release()
						<-open
					}
				})
			}
			workers.Wait()
		})
		must.Happen(t, waitMax, "nothing is locked at the end", func() bool { return len(w.meta.Locks()) == 0 })
		if here.Load() == 0 {
			t.Error("no mount ever decided, the test is void")
		}
		t.Logf("after %d of 48 turns the mount decided about the locks", here.Load())
	})
}

func (w *world) mounts(t *testing.T, n int) (list []*mount) {
	for range n {
		list = append(list, w.mount(t, Config{OpTimeout: 5 * time.Second}))
	}
	return list
}

// underChaos runs fn while requests and replies about locks get lost, and the leader changes. fn
// sends a token to unlocked when it has released a lock.
func (w *world) underChaos(t *testing.T, mounts []*mount, fn func(unlocked chan<- struct{})) {
	for _, m := range mounts {
		for _, step := range []string{"lock", "lock.answer"} {
			m.sw.hook(step, func() error {
				switch dice.N(15) {
				case 0:
					return fs.ErrUnavailable
				case 1, 2: // the call or its reply is on its way while the mounts attach to another leader
					err := w.meta.Failover()
					time.Sleep(dice.N(30 * time.Millisecond))
					return err
				}
				return nil
			})
		}
	}
	over, stop := context.WithCancel(ctxT(t))
	unlocked := make(chan struct{}, 1) // has a token when a lock was released
	var chaos sync.WaitGroup
	chaos.Go(func() {
		for over.Err() == nil {
			if err := w.meta.Failover(); err != nil {
				t.Error(err)
			}
			_ = retry.Sleep(over, dice.N(40*time.Millisecond))
			select { // on a slow machine, a leader stays until a mount has found it
			case <-unlocked:
			case <-over.Done():
			}
		}
	})
	fn(unlocked)
	stop()
	chaos.Wait()
	for _, m := range mounts {
		m.sw.hook("lock", func() error { return nil })
		m.sw.hook("lock.answer", func() error { return nil })
	}
}

// lockUnlock takes the lock a number of times. Some calls fail because replies are lost, and some
// are interrupted.
func lockUnlock(t *testing.T, h *Handle, owner uint64, times int, writers, readers *atomic.Int32, unlocked chan<- struct{}) {
	for got := 0; got < times; {
		l := fs.Lock{Kind: fs.LockRange, Owner: owner, Type: fs.LockType(1 + dice.N(2)), End: 9}
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+dice.N(200))*time.Millisecond)
		state, err := h.Lock(ctx, l, dice.N(4) > 0)
		cancel()
		if err != nil || state != fs.LockGranted {
			continue
		}
		got++
		alone := l.Type == fs.LockWrite
		if alone && (writers.Add(1) != 1 || readers.Load() != 0) || !alone && (readers.Add(1) < 1 || writers.Load() != 0) {
			t.Errorf("%d writers, %d readers", writers.Load(), readers.Load())
		}
		time.Sleep(dice.N(time.Millisecond)) // gives others time to take the lock, too
		if alone {
			writers.Add(-1)
		} else {
			readers.Add(-1)
		}
		if _, err := h.Unlock(context.Background(), l); err != nil {
			t.Error(err)
		}
		select {
		case unlocked <- struct{}{}:
		default:
		}
	}
}
