package reconcile

import (
	"context"
	"testing"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

type failingList struct {
	task.LocalStore
	err   error
	calls int
}

func (s *failingList) List(context.Context, fs.BlobID, int) ([]blob.Entry, error) {
	s.calls++
	return nil, s.err
}

type changedPolicies struct{ catalog.Catalog }

func (changedPolicies) Overview(context.Context, fs.NodeID) (*catalog.Overview, error) {
	return &catalog.Overview{CompressChanged: 1}, nil
}

func TestPass_IsRepeatedAtOnceOnlyIfADiskWasBeingOpened(t *testing.T) {
	for err, calls := range map[error]int{fs.ErrUnavailable: 2, fs.ErrNoSpace: 1} {
		store := &failingList{err: err}
		c := NewCompressor(&task.Env{KeeperConfig: task.KeeperConfig{Store: store, Catalog: changedPolicies{}}})
		first, second := c.Pass(t.Context()), c.Pass(t.Context())
		if store.calls != calls {
			t.Errorf("after %q, the store was listed %d times: %v, %v", err, store.calls, first, second)
		}
	}
}
