package writeback

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

func TestWaitForSpace_GivesAMountThatIsBackItsTimeToFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wait reserveWait
		add := &fs.Addition{Usage: fs.Usage{Bytes: 1}}
		for _, reply := range []struct {
			after  time.Duration
			millis int64
			waits  bool
		}{{0, 4000, true}, {5 * time.Second, 30000, true}, {time.Second, 4000, true}, {3 * time.Second, 4000, true}, {2 * time.Second, 4000, false}} {
			time.Sleep(reply.after)
			if got := wait.shouldWait(add, &fs.Reservation{Wait: true, Left: 1, Millis: reply.millis}); got != reply.waits {
				t.Errorf("after the reply %+v it waits: %t", reply, got)
			}
		}
	})
}
