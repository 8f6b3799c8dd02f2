package cache

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

// An idle mount rarely looks whether its leases have expired while the machine slept. It must look more
// often as soon as the kernel has an answer that it may still use after the sleep.
func TestExpiryChecks_AreFrequentWhileTheKernelUsesAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache()
		check := func(want time.Duration) {
			t.Helper()
			time.Sleep(c.untilExpiryCheck()) // to the next tick
			if got := c.untilExpiryCheck(); got != want {
				t.Errorf("the mount looks again after %v, not %v", got, want)
			}
		}
		check(expiryIdle)
		c.validity(&entry{ino: 1})
		select {
		case <-c.answering:
		default:
			t.Error("the first answer after a pause does not wake the loop that looks")
		}
		c.kernelUntil = time.Now().Add(3 * time.Second)
		check(expiryTick)
		time.Sleep(4 * time.Second)
		check(expiryIdle)
	})
}

// slowKernel needs a second to drop the pages of a file.
type slowKernel struct {
	noKernel
	dropped atomic.Int32
}

func (k *slowKernel) DropPages(fs.Ino) bool {
	time.Sleep(time.Second)
	k.dropped.Add(1)
	return true
}

// One after the other, the drops could take longer than the session's time-out.
func TestPagesOfManyFiles_AreDroppedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k, began := newCache(), &slowKernel{}, time.Now()
		c.SetKernel(k)
		c.dropWithPages([]kernelInode{{ino: 2}, {ino: 3}, {ino: 4}}, 1)
		if took := time.Since(began); took != time.Second || k.dropped.Load() != 3 {
			t.Errorf("%d files were dropped in %v", k.dropped.Load(), took)
		}
	})
}
