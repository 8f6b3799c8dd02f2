package diskprocess

import (
	"context"
	"math"

	"golang.org/x/sync/semaphore"

	"dfs/blob"
	"dfs/fs"
)

// budget limits the bytes of the calls that the process serves at once. Further calls wait in the node,
// which has its own limit for them.
type budget struct{ free *semaphore.Weighted }

// budgetParts says which part of the process's memory the writes get, and the reads, too. The process
// has up to three copies of a blob that it writes, and needs room for its index and for garbage.
const budgetParts = 6

func newBudget(memoryBytes uint64) budget {
	if memoryBytes == 0 {
		return budget{semaphore.NewWeighted(math.MaxInt64)}
	}
	return budget{semaphore.NewWeighted(int64(max(memoryBytes/budgetParts, fs.BlobMax)))}
}

// spend calls fn when so many bytes are free.
func spend[T any](ctx context.Context, b budget, bytes int, fn func() (T, error)) (none T, _ error) {
	n := int64(min(bytes, fs.BlobMax)) // the store refuses more
	if b.free.Acquire(ctx, n) != nil {
		return none, context.Cause(ctx)
	}
	defer b.free.Release(n)
	return fn()
}

// Stage implements blob.Store.
func (p *Process) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	return spend(ctx, p.writes, len(b.Data), func() ([]fs.NodeID, error) { return p.Client.Stage(ctx, tx, b) })
}

// Get implements blob.Store.
func (p *Process) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	return spend(ctx, p.reads, int(n), func() (*blob.Range, error) { return p.Client.Get(ctx, info, off, n) })
}
