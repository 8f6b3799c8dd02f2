package task

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/pace"
	"dfs/fs"
)

const (
	// computeMax limits concurrent computations for readers. With the code 4+2, each needs up to 6
	// times the size of its blob in memory.
	computeMax = 8
	// computeWholeMax is the same for repairs.
	computeWholeMax = 4
)

// Compute implements replica.Keeper.Compute.
func (e *Env) Compute(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := blob.CheckRange(info, off, n); err != nil {
		return nil, fmt.Errorf("compute: %w", err)
	}
	j, err := e.newComputation(ctx, info.ID)
	if err != nil {
		return nil, err
	}
	r, err := j.Run(ctx, e.computing, off, n)
	if err == nil {
		e.Counters.Computed.Add(1)
	}
	return r, err
}

// computeWhole reconstructs a whole blob for a repair or a heal. It reads a further blob only
// after a read has failed; each piece has its own time limit.
func (e *Env) computeWhole(ctx context.Context, info *fs.BlobInfo) (*blob.Range, error) {
	j, err := e.newComputation(ctx, info.ID)
	if err != nil {
		return nil, err
	}
	j.Read, j.HedgeDelay, j.Timeout = e.ReadPaced, time.Hour, time.Hour
	return j.Run(ctx, e.computingWhole, 0, info.Length)
}

func (e *Env) newComputation(ctx context.Context, id fs.BlobID) (*nodeset.Computation, error) {
	b, _, err := e.Catalog.Blob(ctx, id)
	if err != nil {
		return nil, err
	}
	if b == nil || b.Stripe == nil {
		return nil, fmt.Errorf("blob %s is in no stripe: %w", id, fs.ErrNotExist)
	}
	return e.Pool.NewComputation(b.Stripe, id)
}

// ReadWhole reads and verifies a whole blob, as the given step. If the blob is in a stripe, it
// falls back to reconstructing it. If no listed node works, it reconstructs first, and falls back
// to nodes that may still have an unlisted copy. first is the replica to try first, or empty.
func (e *Env) ReadWhole(ctx context.Context, step string, info *fs.BlobInfo, inStripe bool, first fs.NodeID) (*blob.Blob, error) {
	var r *blob.Range
	get := func() (*blob.Range, error) { return e.readAnyCopy(ctx, info, first) }
	ways := []func() (*blob.Range, error){get}
	if inStripe {
		ways = append(ways, func() (*blob.Range, error) { return e.computeWhole(ctx, info) })
		if !e.Pool.HasWorkingReplica(info) {
			slices.Reverse(ways)
		}
	}
	err := e.Step(step, func() error {
		var failed error
		for _, read := range ways {
			var err error
			if r, err = read(); err == nil {
				return nil
			}
			failed = errors.Join(failed, err)
		}
		return failed
	})
	if err != nil {
		return nil, err
	}
	return &blob.Blob{ID: info.ID, Data: r.Data, Sums: r.Sums}, nil
}

// IsConfirmed reports whether at least want replicas, not counting those in except, have just been read
// whole and are sound. The metadata is no proof: a listed node may have an empty disk, or a rotten copy.
func (e *Env) IsConfirmed(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int) bool {
	for _, n := range e.Pool.Members() {
		if want > 0 && slices.Contains(info.Replicas, n.ID) && !slices.Contains(except, n.ID) && e.hasSoundCopy(ctx, n, info) {
			want--
		}
	}
	return want <= 0
}

// hasSoundCopy has a node verify its copy. A node that finds damage in this way heals it.
func (e *Env) hasSoundCopy(ctx context.Context, n fs.NodeInfo, info *fs.BlobInfo) bool {
	if n.State.IsGone() || !e.Pool.CheckHealth(n) { // without this probe, nothing may notice that the node works again
		return false
	}
	store, err := e.Pool.Store(n)
	if err != nil {
		return false
	}
	began := time.Now()
	reading, cancel := context.WithTimeout(ctx, e.Pool.GetTimeout)
	defer cancel()
	backoff, err := blob.Verify(reading, store, info)
	if err != nil {
		e.Pool.RecordFailure(n.ID, err) // or a hung node would delay each blob of a task
		return false
	}
	backoff.Delay = 0 // that is the operator's limit, which is for the links
	return pace.Rest(ctx, time.Since(began), backoff) == nil
}
