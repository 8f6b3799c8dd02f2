package reconcile

import (
	"testing"

	"dfs/blob/replica/internal/task"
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
