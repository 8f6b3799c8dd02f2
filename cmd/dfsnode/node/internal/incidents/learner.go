package incidents

import (
	"context"
	"slices"
	"sync"

	"dfs/fs"
)

// Learner asks other nodes for reports of dropped changes, which this node misses while it is down or
// cut off. Only one goroutine may use it.
type Learner struct {
	List   *List
	Self   fs.NodeID
	Status func(ctx context.Context, addr string) (*fs.Status, error)

	replied []string // the addresses that have replied, and have been alive ever since
}

// Ask asks those of the live nodes that are new, have come back, or have not replied yet.
func (l *Learner) Ask(ctx context.Context, alive []string) {
	replied := slices.Clone(alive)
	var calls sync.WaitGroup
	for i, addr := range alive {
		if slices.Contains(l.replied, addr) {
			continue
		}
		calls.Go(func() {
			s, err := l.Status(ctx, addr)
			if err != nil {
				replied[i] = ""
				return
			}
			for _, in := range s.Incidents {
				if in.Kind == fs.IncidentDropped && in.Node != l.Self {
					l.List.record(in)
				}
			}
		})
	}
	calls.Wait()
	l.replied = replied
}
