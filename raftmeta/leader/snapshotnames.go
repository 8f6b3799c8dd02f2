package leader

import (
	"context"
	"maps"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// removedNames has the names of removed snapshots that a mount may still have cached. These names have no
// leases, so a new snapshot with such a name is acknowledged only after fs.SnapshotNameValid.
type removedNames struct {
	inherited time.Time // until then every name waits, because an earlier leader may have removed it

	mu    sync.Mutex
	until map[string]time.Time
}

func (r *removedNames) add(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if r.until == nil {
		r.until = map[string]time.Time{}
	}
	maps.DeleteFunc(r.until, func(_ string, until time.Time) bool { return now.After(until) })
	r.until[name] = now.Add(fs.SnapshotNameValid)
}

// await returns when no mount takes the name for a removed snapshot any more, or when ctx ends.
func (r *removedNames) await(ctx context.Context, name string) {
	r.mu.Lock()
	left := max(time.Until(r.until[name]), time.Until(r.inherited))
	r.mu.Unlock()
	if left > 0 {
		_ = retry.Sleep(ctx, left) // the snapshot exists, also if its caller has gone
	}
}
