package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/pace"
	"dfs/fs"
)

// Member returns a member of the cluster, or an error for any other node.
func (e *Env) Member(id fs.NodeID) (fs.NodeInfo, error) {
	for _, n := range e.Pool.Members() {
		if n.ID == id {
			return n, nil
		}
	}
	return fs.NodeInfo{}, fmt.Errorf("node %s knows no member %.64q: %w", e.Node, id, fs.ErrUnavailable)
}

// ReadPaced reads and verifies whole chunks of a node's own copy, in pieces with rests between them.
// Only each piece has a time limit, so neither a slow link nor a low limit makes it fail.
func (e *Env) ReadPaced(ctx context.Context, from fs.NodeInfo, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := blob.CheckRange(info, off, n); err != nil {
		return nil, err
	}
	all := &blob.Range{Off: off, Data: make([]byte, 0, n)}
	for end, size := off+n, uint32(blob.ChunkSize); off < end; {
		began := time.Now()
		reading, cancel := context.WithTimeout(blob.InBackground(blob.WithOwnCopy(ctx)), e.Pool.GetTimeout)
		piece, err := e.Pool.Read(reading, from, info, off, min(size, end-off))
		cancel()
		if err != nil {
			if ctx.Err() == nil {
				e.Pool.RecordFailure(from.ID, err)
			}
			return nil, err
		}
		all.Data, all.Sums = append(all.Data, piece.Data...), piece.Sums
		here := e.Pacer.Received(len(piece.Data))
		off, size = off+size, pace.NextPiece(piece.Backoff, here)
		if err := pace.Rest(ctx, time.Since(began), piece.Backoff, here); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// StagePaced stages a copy on a member, and then rests. Success is that node's vote.
func (e *Env) StagePaced(ctx context.Context, on fs.NodeID, label blob.Tx, b *blob.Blob) error {
	began := time.Now()
	if err := e.Step("repair.stage", func() error { return e.stage(ctx, on, label, b) }); err != nil {
		return fmt.Errorf("stage blob %s on node %s: %w", b.ID, on, err)
	}
	sent := len(b.Data)
	if on == e.Node {
		sent = 0 // only the disk has worked
	}
	return pace.Rest(ctx, time.Since(began), e.Pacer.Sent(sent))
}

func (e *Env) stage(ctx context.Context, on fs.NodeID, label blob.Tx, b *blob.Blob) error {
	target, err := e.Member(on)
	if err != nil {
		return err
	}
	store, err := e.StoreOf(target)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, e.Pool.StageTimeout)
	defer cancel()
	voters, err := store.Stage(ctx, label, b)
	if err == nil && !slices.Equal(voters, []fs.NodeID{on}) {
		err = fmt.Errorf("the store at %s belongs to node %q: %w", target.Addr, voters, fs.ErrWrongCluster)
	}
	if err != nil {
		e.Pool.RecordFailure(on, err)
	}
	return err
}
