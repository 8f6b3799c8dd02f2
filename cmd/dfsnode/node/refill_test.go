package node

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestFailedDisk_DegradesANodeUntilNoCopyIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w refillWatch
		disks := []fs.DiskStatus{{Path: "a", State: fs.DiskWorks}, {Path: "b", State: fs.DiskFailed}, {Path: "c", State: fs.DiskFailed}}
		for i, step := range []struct {
			failed      int
			whole, want bool
		}{{0, false, false}, {1, true, true}, {1, false, true}, {1, false, true}, {1, true, true}, {1, true, false}, {2, true, true}} {
			if got := w.isPending(disks[:1+step.failed], step.whole); got != step.want {
				t.Errorf("step %d, %+v: got %v", i, step, got)
			}
			time.Sleep(refillMargin / 2)
		}
	})
}
