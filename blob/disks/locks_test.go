package disks

import (
	"sync/atomic"
	"testing"
	"time"

	"dfs/blob/blobtest"
	"dfs/test/must"
)

func TestMove_DelaysNoCallForAnotherBlob(t *testing.T) {
	var l locks
	var done atomic.Bool
	unlock := l.hold(blobtest.ID(1, 1))
	go func() {
		for n := range uint64(10_000) {
			l.share(blobtest.ID(2, n), blobtest.ID(2, n))()
		}
		done.Store(true)
	}()
	must.Happen(t, time.Minute, "the other calls have ended", done.Load)
	if unlock(); len(l.inUse) > 0 {
		t.Errorf("%d locks are left", len(l.inUse))
	}
}
