package cache

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

// The monotonic clock stands still while the machine sleeps, so the mount must not wait for the leases' end in one go.
func TestExpiryChecks_AreFrequent(t *testing.T) {
	c := newCache()
	c.grant(5, fs.LeaseShared)
	if got := c.untilExpiryCheck(); got != expiryTick {
		t.Errorf("the mount looks again after %v, not %v", got, expiryTick)
	}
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
