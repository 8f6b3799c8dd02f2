package leader

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/fs"
	"dfs/fs/retry"
)

// nameLeaseTerm allows for the reply's way to the kernel, and for the rounding of its timers.
const nameLeaseTerm = fs.SnapshotNameValid + fs.SnapshotNameValid/10

// snapshotNames has the leases on the names of snapshots. Each lookup grants one, because the kernel caches
// the name for fs.SnapshotNameValid. Nobody revokes these leases: a removal waits until they have run out.
type snapshotNames struct {
	inherited time.Time           // until then an earlier leader's leases last, on any name
	turn      *semaphore.Weighted // lookups share it, and a removal has all of it

	mu    sync.Mutex
	until map[string]time.Time
}

const wholeTurn = math.MaxInt32

func newSnapshotNames() *snapshotNames {
	return &snapshotNames{turn: semaphore.NewWeighted(wholeTurn), until: map[string]time.Time{}}
}

// lease calls lookup, and grants a lease on the name if that succeeds.
func (n *snapshotNames) lease(ctx context.Context, name string, lookup func() (fs.Attr, error)) (fs.Attr, error) {
	if n.turn.Acquire(ctx, 1) != nil {
		return fs.Attr{}, context.Cause(ctx)
	}
	defer n.turn.Release(1)
	a, err := lookup()
	if err == nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.until[name] = time.Now().Add(nameLeaseTerm)
	}
	return a, err
}

// withdraw returns when the leases on a name have run out. Lookups wait until the caller calls resume.
func (n *snapshotNames) withdraw(ctx context.Context, name string) (resume func(), err error) {
	if n.turn.Acquire(ctx, wholeTurn) != nil {
		return nil, context.Cause(ctx)
	}
	resume = func() { n.turn.Release(wholeTurn) }
	n.mu.Lock()
	maps.DeleteFunc(n.until, func(_ string, until time.Time) bool { return time.Until(until) <= 0 })
	left := max(time.Until(n.until[name]), time.Until(n.inherited))
	n.mu.Unlock()
	if left > 0 && retry.Sleep(ctx, left) != nil {
		resume()
		return nil, context.Cause(ctx)
	}
	return resume, nil
}
