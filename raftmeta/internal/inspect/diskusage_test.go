package inspect

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"dfs/fs"
)

func TestCountQueue_BoundsRunningAndWaitingCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, entered := newCountQueue(), make(chan error, largeCountsMax)
		ctx, cancel := context.WithCancel(t.Context())
		for range largeCountsMax {
			go func() { entered <- q.enter(ctx) }()
		}
		synctest.Wait()
		if err := q.enter(ctx); len(entered) != cap(q.running) || !errors.Is(err, fs.ErrBusy) {
			t.Errorf("%d counts run, and one more gets %v", len(entered), err)
		}
		q.leave()
		synctest.Wait()
		if len(entered) != cap(q.running)+1 {
			t.Errorf("after one has ended, %d counts have begun", len(entered))
		}
		cancel()
		synctest.Wait()
		if len(entered) != largeCountsMax || len(q.admitted) != cap(q.running) {
			t.Errorf("after the cancellation, %d calls have returned and %d have a place", len(entered), len(q.admitted))
		}
	})
}
