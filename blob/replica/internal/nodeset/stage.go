package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/blob"
	"dfs/fs"
)

const (
	stageHedgeDelayMin = 200 * time.Millisecond
	stageHedgeDelayMax = 2 * time.Second
	// stageLastDelay is how long to wait for a slow node when there is no other node to ask. If the
	// node's disk is slow just once, waiting is cheaper than a repair.
	stageLastDelay = time.Second
)

// Stage implements blob.Store. It returns the nodes that have voted yes in time, at least
// MinReplicas. It returns ErrNoSpace if all nodes are full, and otherwise ErrUnavailable with the
// reason of each node.
func (s *Set) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	p := s.pool
	if err := p.Faults.At("replica.stage.before"); err != nil {
		return nil, fmt.Errorf("stage blob %s: %w", b.ID, err)
	}
	queue, reserve := p.splitByHealth(p.Members(), p.WriteOrder, func(n *fs.NodeInfo) bool { return !n.Load.ReadOnly })
	call := hedgedCall[fs.NodeID]{
		want: max(p.Replicas, b.Copies), min: min(max(p.MinReplicas(), 1), p.Replicas),
		hedgeDelay:   max(stageHedgeDelay(p.stages.of(len(b.Data)).p95(stageHedgeDelayMax/3)), p.HedgeDelayMin),
		lastDelay:    stageLastDelay,
		stallTimeout: p.StageTimeout,
		queue:        queue, fallback: reserve,
		try:   func(ctx context.Context, n fs.NodeInfo) (fs.NodeID, error) { return p.vote(ctx, n, tx, b) },
		fatal: isRequestError, isLocal: p.IsLocal,
	}
	preferClass(queue, call.want, b.Class)
	if call.want == p.Replicas && p.isWorthAChain(b, queue) {
		slot, err := p.awaitSlot(ctx, len(b.Data))
		if err != nil {
			return nil, fmt.Errorf("stage blob %s: %w", b.ID, err)
		}
		defer slot.end()
		call.queue, call.sharers = p.spread(ctx, tx, b, queue)
		c := &chain{pool: p, tx: tx, blob: b, slot: slot, hedgeDelay: call.hedgeDelay, sharers: call.sharers,
			hops: p.hopsTo(call.queue, reserve)}
		call.try, call.excuse = c.vote, c.excuse
	}
	err := call.run(ctx)
	p.recordFailures(call.failures)
	if err := p.Faults.At("replica.stage.after"); err != nil {
		return nil, fmt.Errorf("stage blob %s: %w", b.ID, err)
	}
	voters, err := stageResult(ctx, b.ID, &call, err)
	if err != nil { // tell damage in this process from damage in transit
		if invalid := b.Check(); invalid != nil {
			return nil, fmt.Errorf("stage: %w", invalid)
		}
	}
	return voters, err
}

// stageHedgeDelay returns how long a request may make no progress, given the p95 of whole requests.
// It grows with p95 because a slow link still needs time to deliver the last bytes that were sent.
func stageHedgeDelay(p95 time.Duration) time.Duration {
	return clamp(3*p95, stageHedgeDelayMin, max(stageHedgeDelayMax, p95/2))
}

func (p *Pool) vote(ctx context.Context, n fs.NodeInfo, tx blob.Tx, b *blob.Blob) (fs.NodeID, error) {
	store, err := p.Store(n)
	if err != nil {
		return "", err
	}
	voters, err := observeCall(p, n.ID, p.stages.of(len(b.Data)), func() ([]fs.NodeID, error) { return store.Stage(ctx, tx, b) })
	if err != nil {
		return "", err
	}
	if len(voters) != 1 || voters[0] != n.ID {
		return "", fmt.Errorf("the store at %s belongs to node %q, not to %s: %w", n.Addr, voters, n.ID, fs.ErrWrongCluster)
	}
	return n.ID, p.Faults.At("replica.stage.vote")
}

// isRequestError reports errors that are caused by the request, not by the node. Every other node
// would return the same.
func isRequestError(err error) bool {
	refusals := []error{fs.ErrFenced, fs.ErrInvalid, fs.ErrTooLarge, fs.ErrAccess, fs.ErrReadOnly}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// stageResult returns the nodes that have voted yes, or the error of Stage.
func stageResult(ctx context.Context, id fs.BlobID, call *hedgedCall[fs.NodeID], err error) ([]fs.NodeID, error) {
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("stage blob %s: %w", id, ctx.Err())
	case err != nil && isRequestError(err):
		return nil, fmt.Errorf("stage blob %s: %w", id, err)
	case len(call.successes) < call.min:
		return nil, fmt.Errorf("stage blob %s: %d of %d votes needed (%s): %w",
			id, len(call.successes), call.min, reasons(call.failures), shortageError(call.failures))
	}
	voters := make([]fs.NodeID, 0, len(call.successes))
	for _, w := range call.successes {
		voters = append(voters, w.value)
	}
	return voters, nil
}

func shortageError(failures []failure) error {
	isOther := func(f failure) bool { return !errors.Is(f.err, fs.ErrNoSpace) }
	if len(failures) == 0 || slices.ContainsFunc(failures, isOther) {
		return fs.ErrUnavailable
	}
	return fs.ErrNoSpace
}

func reasons(failures []failure) string {
	if len(failures) == 0 {
		return "no nodes are known, or the time was up"
	}
	var parts []string
	for _, f := range failures {
		parts = append(parts, fmt.Sprintf("%s: %v", f.node, f.err))
	}
	return strings.Join(parts, "; ")
}
