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

func TestProgressOfACount_HasATotalOnlyForCallersThatSeeAllFiles(t *testing.T) {
	for _, c := range []struct {
		subtree string
		records int
		want    [2]uint64
	}{{"", 60, [2]uint64{30, 100}}, {"", 900, [2]uint64{100, 100}}, {"/home", 60, [2]uint64{30, 0}}} {
		var got [2]uint64
		ctx := fs.WithCaller(t.Context(), fs.Caller{Owner: fs.Owner{Scope: fs.Scope{Subtree: c.subtree}}})
		reportCounted(fs.WithUsageProgress(ctx, func(done, total uint64) { got = [2]uint64{done, total} }), c.records, 100)
		if got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
