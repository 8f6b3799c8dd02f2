package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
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
	s, err := e.stripeOf(ctx, info.ID)
	if err != nil {
		return nil, err
	}
	j, err := e.Pool.NewComputation(s, info.ID)
	if err != nil {
		return nil, err
	}
	r, err := j.Run(ctx, e.computing, off, n)
	if err == nil {
		e.Counters.Computed.Add(1)
	}
	return r, err
}

func (e *Env) stripeOf(ctx context.Context, id fs.BlobID) (*catalog.Stripe, error) {
	b, _, err := e.Catalog.Blob(ctx, id)
	if err != nil {
		return nil, err
	}
	if b == nil || b.Stripe == nil {
		return nil, fmt.Errorf("blob %s is in no stripe: %w", id, fs.ErrNotExist)
	}
	return b.Stripe, nil
}

// ReadWhole reads and verifies a whole blob, as the given step. It uses any copy, listed or not, the
// blob's stripe, and the intact chunks of damaged copies. first is the replica to try first, or empty.
// For a blob in Unreadable it fails without asking a node.
func (e *Env) ReadWhole(ctx context.Context, step string, info *fs.BlobInfo, inStripe bool, first fs.NodeID) (*blob.Blob, error) {
	s := e.newSearch()
	s.first = first
	return s.step(ctx, step, info, inStripe)
}

// ReadToMove is ReadWhole for a repair. It also returns the node whose whole copy it has verified, or ""
// if the bytes have several sources.
func (e *Env) ReadToMove(ctx context.Context, m *blob.Move, first fs.NodeID) (_ *blob.Blob, source fs.NodeID, _ error) {
	s := e.newSearch()
	s.first = first
	b, err := s.step(ctx, "repair.read", &m.Blob, m.InStripe)
	return b, s.source, err
}

// ReadToHeal is ReadWhole for a blob whose copy on this node has a fault.
func (e *Env) ReadToHeal(ctx context.Context, b *catalog.Blob, fault error) (*blob.Blob, error) {
	s := e.newSearch()
	s.note(fs.NodeInfo{ID: e.Node}, b.ID, fault)
	return s.step(ctx, "heal.read", &b.BlobInfo, b.Stripe != nil)
}

// Diagnose finds out whether work on a blob has failed because the blob is unreadable, and then
// adds it to Unreadable. It gives up if a listed node does not respond.
func (e *Env) Diagnose(ctx context.Context, id fs.BlobID) {
	if e.Unreadable.Has(id) {
		return
	}
	b, _, err := e.Catalog.Blob(ctx, id)
	if err != nil || b == nil {
		return
	}
	for _, n := range e.Pool.Members() {
		if slices.Contains(b.Replicas, n.ID) && !n.State.IsGone() && !IsBadCopy(e.verifyOn(ctx, n, &b.BlobInfo)) {
			return
		}
	}
	s := e.newSearch()
	s.onlyWorking = true
	_, _ = s.run(ctx, &b.BlobInfo, b.Stripe != nil) // the result is in Unreadable
}

// IsConfirmed reports whether at least want replicas, not counting those in except, have just been read
// whole and are sound. The metadata is no proof: a listed node may have an empty disk, or a rotten copy.
func (e *Env) IsConfirmed(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int) bool {
	if e.Unreadable.Has(info.ID) {
		return want <= 0
	}
	sound, bad := 0, false
	for _, n := range e.Pool.Members() {
		if sound < want && slices.Contains(info.Replicas, n.ID) && !slices.Contains(except, n.ID) {
			err := e.verifyOn(ctx, n, info)
			if err == nil {
				sound++
			}
			bad = bad || IsBadCopy(err)
		}
	}
	if sound == 0 && bad {
		e.Diagnose(ctx, info.ID) // or the caller would ask for ever
	}
	return sound >= want
}

// verifyOn has a node verify its copy. A node that finds damage in this way heals it.
func (e *Env) verifyOn(ctx context.Context, n fs.NodeInfo, info *fs.BlobInfo) error {
	if n.State.IsGone() || !e.Pool.CheckHealth(n) { // without this probe, nothing may notice that the node works again
		return fs.ErrUnavailable
	}
	store, err := e.Pool.Store(n)
	if err != nil {
		return err
	}
	began := time.Now()
	reading, cancel := context.WithTimeout(ctx, e.Pool.GetTimeout)
	defer cancel()
	backoff, err := blob.Verify(reading, store, info)
	if err != nil {
		e.Pool.RecordFailure(n.ID, err) // or a hung node would delay each blob of a task
		return err
	}
	backoff.Delay = 0 // that is the operator's limit, which is for the links
	return pace.Rest(ctx, time.Since(began), backoff)
}
