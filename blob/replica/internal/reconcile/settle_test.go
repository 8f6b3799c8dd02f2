package reconcile

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/memstore"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

func TestDecidedOverflow_AsksForASweep(t *testing.T) {
	s := NewSettler(&task.Env{}, nil)
	for range decidedMax + 1 {
		s.Decided(Decision{})
	}
	if len(s.sweep) != 1 {
		t.Error("no sweep was requested")
	}
}

// dropsAll is a catalog that has none of the blobs.
type dropsAll struct{ catalog.Catalog }

func (dropsAll) Judge(_ context.Context, c *catalog.Copies) (*catalog.Judgment, error) {
	return &catalog.Judgment{Verdicts: slices.Repeat([]catalog.Verdict{{Action: catalog.Drop}}, len(c.List))}, nil
}

// Otherwise a repair could make the copy a live replica between the verdict and the drop.
func TestSettle_ExcludesOthersUntilItsDropHasEnded(t *testing.T) {
	s := NewSettler(&task.Env{Log: slog.New(slog.DiscardHandler)}, nil)
	s.Catalog, s.IsDisputed = dropsAll{}, func() bool { return false }
	isHeld := false
	s.Store = memstore.New(memstore.Config{Faults: func(string) error {
		if isHeld = !s.settling.TryLock(); !isHeld {
			s.settling.Unlock()
		}
		return nil
	}})
	if _, err := s.settle(t.Context(), []blob.Entry{{ID: fs.BlobID{Session: 1, Counter: 1}}}, false); err != nil || !isHeld {
		t.Errorf("the lock was held during the drop: %t, %v", isHeld, err)
	}
}
