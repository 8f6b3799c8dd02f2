package oplock

import (
	"testing"
	"testing/synctest"
)

func TestLockUrgently_InterruptsTheHolderOnlyWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, locked := New(), make(chan error)
		if err := l.Lock(t.Context()); err != nil {
			t.Fatal(err)
		}
		before, _ := l.Interruptible(t.Context())
		go func() { locked <- l.LockUrgently(t.Context()) }()
		synctest.Wait()
		during, _ := l.Interruptible(t.Context())
		l.Unlock()
		if err := <-locked; err != nil {
			t.Fatal(err)
		}
		after, _ := l.Interruptible(t.Context())
		if !IsInterrupted(before) || !IsInterrupted(during) || after.Err() != nil {
			t.Errorf("before the wait: %v; during it: %v; after it: %v", before.Err(), during.Err(), after.Err())
		}
	})
}
