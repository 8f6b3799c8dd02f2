package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
)

const (
	getHedgeDelayMin     = 10 * time.Millisecond
	getHedgeDelayMax     = time.Second
	getHedgeDelayUnknown = 50 * time.Millisecond
	// unlistedMax limits the nodes that Get asks although info.Replicas does not list them.
	unlistedMax = 16
)

// Get implements blob.Store. The bytes are verified. DESIGN.md explains the order of the nodes and
// the errors.
func (s *Set) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	p := s.pool
	if err := p.Faults.At("replica.get.before"); err != nil {
		return nil, fmt.Errorf("get blob %s: %w", info.ID, err)
	}
	if err := blob.CheckRange(info, off, n); err != nil {
		return nil, fmt.Errorf("get: %w", err)
	}
	listed, unlisted := p.Candidates(info)
	delay := p.gets.of(int(n)).p95(getHedgeDelayUnknown)
	if len(info.Replicas) == 1 {
		delay *= 4 // if the blob is in a stripe, another node has to read several others
	}
	delay = max(clamp(delay, getHedgeDelayMin, getHedgeDelayMax), p.HedgeDelayMin)
	s.getting.Add(int64(n))
	defer s.getting.Add(-int64(n))
	call := hedgedCall[*blob.Range]{
		want: 1, min: 1,
		hedgeDelay: delay,
		queue:      listed, fallback: unlisted,
		try: func(ctx context.Context, node fs.NodeInfo) (*blob.Range, error) {
			if p.Received != nil {
				defer s.excuseBusyLink(ctx, n, delay).Stop()
			}
			return p.Read(ctx, node, info, off, n)
		},
		fatal: func(err error) bool { return errors.Is(err, fs.ErrInvalid) || errors.Is(err, fs.ErrAccess) },
	}
	callCtx, cancel := s.withGetTimeout(ctx, len(listed)+len(unlisted))
	defer cancel()
	err := call.run(callCtx)
	if len(call.successes) > 0 {
		// A node that was merely slower than another one has not failed.
		p.recordFailures(slices.DeleteFunc(call.failures, func(f failure) bool { return f.overdue }))
		return call.successes[0].value, nil
	}
	p.recordFailures(call.failures)
	if ctx.Err() != nil {
		err = ctx.Err()
	} else if err == nil || errors.Is(err, callCtx.Err()) {
		err = getError(info, call.failures)
	}
	return nil, fmt.Errorf("get blob %s (%s): %w", info.ID, reasons(call.failures), err)
}

// Candidates returns the nodes that info.Replicas names, working ones first, and some of the
// others, which may have the blob if the list is old.
func (p *Pool) Candidates(info *fs.BlobInfo) (listed, unlisted []fs.NodeInfo) {
	var in, out []fs.NodeInfo
	for _, n := range p.Members() {
		if len(info.Replicas) == 0 || slices.Contains(info.Replicas, n.ID) {
			in = append(in, n)
		} else {
			out = append(out, n)
		}
	}
	good, bad := p.splitByHealth(in, p.ReadOrder, nil)
	preferFastCopies(good, info.WantedClass)
	others, worst := p.splitByHealth(out, p.ReadOrder, nil)
	others = append(others, worst...)
	others = others[:min(len(others), unlistedMax)]
	if len(info.Replicas) == 1 && len(good) == 0 {
		// The blob is probably in a stripe. Then a node that works can compute it.
		return others, bad
	}
	return append(good, bad...), others
}

// Read gets a range from one node and verifies it. So a damaged replica counts as a failure: the
// call asks another node, and Config.Bad learns of the damage.
func (p *Pool) Read(ctx context.Context, node fs.NodeInfo, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	store, err := p.Store(node)
	if err != nil {
		return nil, err
	}
	get := func() (*blob.Range, error) { return store.Get(ctx, info, off, n) }
	r, err := observeCall(p, node.ID, p.gets.of(int(n)), get)
	if err == nil {
		_, err = r.VerifyFor(ctx, info, off, n)
	}
	if err == nil {
		return r, nil
	}
	damaged := errors.Is(err, fs.ErrCorrupt)
	if damaged || errors.Is(err, fs.ErrNotExist) && slices.Contains(info.Replicas, node.ID) {
		if !blob.IsBackground(ctx) { // the keepers log within a limit; a lost disk has millions
			p.Logger.Warn("a replica is missing or damaged", "node", node.ID, "blob", info.ID.String(), "err", err)
		}
		p.Bad(node.ID, info.ID, err)
	}
	return nil, err
}

// getError returns the error of a Get for which no node had intact bytes. It returns ErrNotExist or
// ErrCorrupt only if every node in info.Replicas has replied with one of these, and none of them may get
// the blob back with a failed disk.
func getError(info *fs.BlobInfo, failures []failure) error {
	corrupt, said := false, map[fs.NodeID]bool{}
	for _, f := range failures {
		switch {
		case isGone(f.err):
			corrupt, said[f.node] = corrupt || errors.Is(f.err, fs.ErrCorrupt), true
		case len(info.Replicas) == 0:
			return fs.ErrUnavailable
		}
	}
	switch {
	case len(said) == 0 || slices.ContainsFunc(info.Replicas, func(id fs.NodeID) bool { return !said[id] }):
		return fs.ErrUnavailable
	case corrupt:
		return fs.ErrCorrupt
	}
	return fs.ErrNotExist
}

// isGone reports whether a node has replied that its copy is damaged, or is missing for good.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*blob.DiskFailedError))
}
