package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"dfs/fs"
)

func TestCommitted_WaitsForALeaderThatIsBehindItsLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		step func(*fs.Status) // between two replies
		want uint64
		err  error
	}{
		"writes go on":       {step: func(s *fs.Status) { s.Commit++; s.Applied++; s.Changed++ }, want: 10},
		"it applies nothing": {step: func(*fs.Status) {}, err: fs.ErrUnavailable},
		"another node leads": {step: func(s *fs.Status) { s.Leader, s.Applied = "n2", 10 }, err: fs.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := fs.Status{Node: "n1", Leader: "n1", Quorum: true, Commit: 10, Applied: 7, Changed: 7}
				got, err := committed(t.Context(), &s, func(context.Context) (*fs.Status, error) {
					c.step(&s)
					return &s, nil
				})
				if got != c.want || !errors.Is(err, c.err) {
					t.Errorf("got %d, %v; want %d, %v", got, err, c.want, c.err)
				}
			})
		})
	}
}
