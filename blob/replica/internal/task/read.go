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

// IsConfirmed reports whether at least want replicas, not counting those in except, prove that they
// have the blob. The metadata is no proof: a listed node may have a new, empty disk.
func (e *Env) IsConfirmed(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int) bool {
	return e.haveBlob(ctx, info, except, want, 1)
}

// MayRemain reports whether want replicas are good enough to delete all others. It checks what
// IsConfirmed does. If want is 1, it verifies the whole blob, because no copy is left to repair it from.
func (e *Env) MayRemain(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int) bool {
	if want == 1 {
		return e.haveBlob(ctx, info, except, want, info.Length)
	}
	return e.IsConfirmed(ctx, info, except, want)
}

func (e *Env) haveBlob(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int, length uint32) bool {
	for _, n := range e.Pool.Members() {
		if want > 0 && slices.Contains(info.Replicas, n.ID) && !slices.Contains(except, n.ID) && e.hasBlob(ctx, n, info, length) {
			want--
		}
	}
	return want <= 0
}

// hasBlob reads the first length bytes of a blob from a node, and reports whether they match their
// checksums.
func (e *Env) hasBlob(ctx context.Context, n fs.NodeInfo, info *fs.BlobInfo, length uint32) bool {
	if n.State.IsGone() || !e.Pool.CheckHealth(n) { // without this probe, nothing may notice that the node works again
		return false
	}
	if length > pace.PieceBytes {
		_, err := e.ReadPaced(ctx, n, info, 0, length)
		return err == nil
	}
	store, err := e.StoreOf(n)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(blob.WithOwnCopy(ctx), e.Pool.GetTimeout)
	defer cancel()
	got, err := store.Get(blob.InBackground(blob.WithTrim(ctx)), info, 0, length)
	if err != nil {
		e.Pool.RecordFailure(n.ID, err) // or a hung node would delay each blob of a task
		return false
	}
	_, err = got.Verify(info, 0, length)
	return err == nil
}
