// Package nodeset makes requests to the blob stores of all nodes. [Set] is the blob.Store that
// spans them, with hedged requests. [Pool] serves a Set and the keeper's tasks, which share what
// they learn about failed and slow nodes.
package nodeset

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"dfs/blob"
	"dfs/fs"
)

// Set is the blob.Store that spans all nodes.
type Set struct {
	pool    *Pool
	getting atomic.Int64 // bytes that the running Gets have asked for
}

var _ blob.Store = (*Set)(nil)

// NewSet returns a Set. The caller must close it.
func NewSet(cfg Config) (*Set, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p := &Pool{Config: cfg, health: health{bad: map[fs.NodeID]*badNode{}}, stores: map[fs.NodeID]opened{},
		stages: latencies{kind: StageRequest}, gets: latencies{kind: GetRequest}, uploading: make(chan struct{}, 1)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return &Set{pool: p}, nil
}

// PoolOf returns the Pool of s. It is no method, because the methods of Set are public API.
func PoolOf(s *Set) *Pool { return s.pool }

// Close stops the probes and waits for them. It does not interrupt calls of other methods.
func (s *Set) Close() error {
	s.pool.close()
	return nil
}

// callAll calls the stores of all nodes in parallel and returns their replies. If some fail, the
// error names them all, and wraps the error of the node with the lowest id.
func callAll[T any](ctx context.Context, s *Set, what string, call func(blob.Store) (T, error)) (map[fs.NodeID]T, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	var (
		mu       sync.Mutex
		replies  = map[fs.NodeID]T{}
		failures []failure
		wg       sync.WaitGroup
	)
	for _, n := range s.pool.Members() {
		wg.Go(func() {
			store, err := s.pool.Store(n)
			var value T
			if err == nil {
				value, err = call(store)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failures = append(failures, failure{node: n.ID, err: err})
				return
			}
			replies[n.ID] = value
		})
	}
	wg.Wait()
	if len(failures) > 0 {
		slices.SortFunc(failures, func(a, b failure) int { return strings.Compare(string(a.node), string(b.node)) })
		return replies, fmt.Errorf("%s on every node (%s): %w", what, reasons(failures), failures[0].err)
	}
	if len(replies) == 0 {
		return nil, fmt.Errorf("%s: no nodes are known: %w", what, fs.ErrUnavailable)
	}
	return replies, nil
}

// Commit implements blob.Store. It calls all nodes, even if some fail.
func (s *Set) Commit(ctx context.Context, ids []fs.BlobID) error {
	_, err := callAll(ctx, s, "commit", func(b blob.Store) (any, error) { return nil, b.Commit(ctx, ids) })
	return err
}

// Drop implements blob.Store. It calls all nodes, even if some fail.
func (s *Set) Drop(ctx context.Context, staged []blob.Staged) error {
	_, err := callAll(ctx, s, "drop", func(b blob.Store) (any, error) { return nil, b.Drop(ctx, staged) })
	return err
}

// Delete implements blob.Store. It calls all nodes, even if some fail.
func (s *Set) Delete(ctx context.Context, ids []fs.BlobID) error {
	_, err := callAll(ctx, s, "delete", func(b blob.Store) (any, error) { return nil, b.Delete(ctx, ids) })
	return err
}

// List implements blob.Store. It returns the union of the lists of all nodes. A blob is live if it
// is live on any node. A staged blob has its greatest label. If one node fails, the list would be
// incomplete, so List fails.
func (s *Set) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if err := blob.CheckLimit(limit); err != nil {
		return nil, err
	}
	lists, err := callAll(ctx, s, "list", func(b blob.Store) ([]blob.Entry, error) { return b.List(ctx, after, limit) })
	if err != nil {
		return nil, err
	}
	union := map[fs.BlobID]blob.Entry{}
	for _, list := range lists {
		for _, e := range list {
			old, ok := union[e.ID]
			if !ok || old.Staged && (!e.Staged || e.Tx.Supersedes(old.Tx)) {
				union[e.ID] = e
			}
		}
	}
	all := slices.SortedFunc(maps.Values(union), func(a, b blob.Entry) int {
		return cmp.Or(cmp.Compare(a.ID.Session, b.ID.Session), cmp.Compare(a.ID.Counter, b.ID.Counter))
	})
	return all[:min(limit, len(all))], nil
}

// Usage implements blob.Store. It returns the sum over all nodes, divided by the number of copies
// of a blob. The number of blobs is exact only if all blobs have that number of copies.
func (s *Set) Usage(ctx context.Context) (blob.Usage, error) {
	all, err := callAll(ctx, s, "usage", func(b blob.Store) (blob.Usage, error) { return b.Usage(ctx) })
	if err != nil {
		return blob.Usage{}, err
	}
	sum := blob.Usage{ReadOnly: true}
	for _, u := range all {
		sum.TotalBytes += u.TotalBytes
		sum.FreeBytes += u.FreeBytes
		sum.UsedBytes += u.UsedBytes
		sum.Blobs += u.Blobs
		sum.Staged += u.Staged
		sum.ReadOnly = sum.ReadOnly && u.ReadOnly
	}
	copies := uint64(min(s.pool.Replicas, len(all)))
	for _, v := range []*uint64{&sum.TotalBytes, &sum.FreeBytes, &sum.UsedBytes} {
		*v /= copies
	}
	for _, v := range []*uint64{&sum.Blobs, &sum.Staged} {
		*v = (*v + copies - 1) / copies
	}
	return sum, nil
}
