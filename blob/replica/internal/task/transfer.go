package task

import (
	"cmp"
	"context"
	"errors"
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

// readAnyCopy tries the node first, then the other replicas, and then nodes that are not listed. It
// sends no hedged requests, which would add load when all links are busy.
func (e *Env) readAnyCopy(ctx context.Context, info *fs.BlobInfo, first fs.NodeID) (*blob.Range, error) {
	nodes := slices.Concat(e.Pool.Candidates(info))
	if i := slices.IndexFunc(nodes, func(n fs.NodeInfo) bool { return n.ID == first }); i > 0 && e.Pool.IsHealthy(first) {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	var failed error
	for _, n := range nodes {
		listed := slices.Contains(info.Replicas, n.ID)
		if !listed && (n.State.IsGone() || !e.Pool.IsHealthy(n.ID)) {
			continue
		}
		r, err := e.ReadPaced(ctx, n, info, 0, info.Length)
		if err == nil || ctx.Err() != nil {
			return r, err
		}
		if listed {
			failed = errors.Join(failed, err)
		}
	}
	return nil, fmt.Errorf("no node has returned blob %s: %w", info.ID, cmp.Or[error](failed, fs.ErrUnavailable))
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
