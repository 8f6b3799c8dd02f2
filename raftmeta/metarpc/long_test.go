package metarpc

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

func TestLongCall_WaitsAsLongAsTheNodeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		n := newNetwork(t)
		n.serve("a", leader(func(ctx context.Context, method string, _ ...any) (any, error) {
			if method == "raft" {
				if hangs.Load() { // a reply at the deadline of ctx could arrive just in time
					<-t.Context().Done()
				}
				return &fs.RaftStatus{}, nil
			}
			switch err := retry.Sleep(ctx, time.Minute); {
			case method == "removal":
				return &fs.Removal{Blobs: 7}, err
			case method == "explain" && !fs.WantsSnapshotSizes(ctx):
				return &fs.Explanation{}, err
			}
			return nil, fs.ErrBusy
		}))
		c := n.client("a")
		if r, err := c.Removal(t.Context(), "x"); err != nil || r.Blobs != 7 {
			t.Errorf("a late reply: %+v, %v", r, err)
		}
		if _, err := c.Explain(fs.WithoutSnapshotSizes(t.Context()), "/"); err != nil {
			t.Errorf("a late reply of any node: %v", err)
		}
		if err := c.RemoveNode(t.Context(), "x", false); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("a late refusal: %v", err)
		}
		time.AfterFunc(10*time.Second, func() { hangs.Store(true) })
		if _, err := c.Removal(t.Context(), "x"); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("a node that begins to hang: %v", err)
		}
	})
}
