package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
)

var errUnreadable = fmt.Errorf("no working node has an intact copy: %w", fs.ErrCorrupt)

// search is one attempt to get a whole blob from any source. It notes the failed reads, to tell a blob
// that is lost from one that cannot be reached now.
type search struct {
	*Env
	first       fs.NodeID       // the replica to try first, or empty
	onlyWorking bool            // dead and failed nodes are not asked, even if they are listed
	stripe      *catalog.Stripe // of the blob, once it was needed
	source      fs.NodeID       // has sent the whole blob from its own copy; empty: no node has

	mu     sync.Mutex // the blobs of a stripe are read concurrently
	faults map[copyID]error
	rotten bool // a copy is damaged, and may have intact chunks
	unsure bool // a working node has not said whether its copy is intact
	isAway bool // a node may have a copy on a failed disk
}

type copyID struct {
	node fs.NodeID
	blob fs.BlobID
}

func (e *Env) newSearch() *search { return &search{Env: e, faults: map[copyID]error{}} }

// IsBadCopy reports whether err is a store's answer that its copy is missing or damaged.
func IsBadCopy(err error) bool {
	return errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist)
}

// step calls run between the failpoints of a step.
func (s *search) step(ctx context.Context, name string, info *fs.BlobInfo, inStripe bool) (b *blob.Blob, err error) {
	err = s.Step(name, func() (err error) {
		b, err = s.run(ctx, info, inStripe)
		return err
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// run returns the verified blob. If all working nodes have replied in vain, it adds the blob to
// Unreadable.
func (s *search) run(ctx context.Context, info *fs.BlobInfo, inStripe bool) (*blob.Blob, error) {
	epoch := s.Unreadable.Refresh()
	if s.Unreadable.Has(info.ID) {
		return nil, errUnreadable
	}
	r, failed := s.readRange(ctx, info, inStripe, 0, info.Length)
	if failed == nil {
		return &blob.Blob{ID: info.ID, Data: r.Data, Sums: r.Sums}, nil
	}
	if s.rotten {
		if b, err := s.assemble(ctx, info); err == nil {
			return b, nil
		}
	}
	if s.rotten && !s.unsure { // a failed read makes its node heal the copy, which may be done by now
		again := s.newSearch()
		again.onlyWorking = s.onlyWorking
		if r, err := again.readRange(ctx, info, inStripe, 0, info.Length); err == nil {
			return &blob.Blob{ID: info.ID, Data: r.Data, Sums: r.Sums}, nil
		}
		s.unsure, s.isAway = again.unsure, s.isAway || again.isAway
	}
	if !s.unsure && ctx.Err() == nil && s.isCurrent(ctx, info) {
		if s.Unreadable.Add(info.ID, epoch); s.isAway {
			s.Unreadable.ExpectDisk()
		}
	}
	return nil, failed
}

// isCurrent reports whether the search has looked where the metadata lists the blob and its stripe now.
// Old metadata cannot tell: the blobs of the stripe may have moved since.
func (s *search) isCurrent(ctx context.Context, sought *fs.BlobInfo) bool {
	isSame := func(a, b fs.BlobInfo) bool { return a.ID == b.ID && slices.Equal(a.Replicas, b.Replicas) }
	committed, err := s.Catalog.Committed(ctx)
	if err != nil {
		return false
	}
	now, at, err := s.Catalog.Blob(ctx, sought.ID)
	if err != nil || at.Index < committed || now == nil || !isSame(now.BlobInfo, *sought) {
		return false
	}
	return now.Stripe == nil || s.stripe != nil && slices.EqualFunc(now.Stripe.Blobs, s.stripe.Blobs, isSame)
}

// readRange reads whole chunks from one copy, or reconstructs them from the blob's stripe. If no
// listed copy is likely to work, it reconstructs first.
func (s *search) readRange(ctx context.Context, info *fs.BlobInfo, inStripe bool, off, n uint32) (*blob.Range, error) {
	ways := []func(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error){s.readAnyCopy}
	if inStripe {
		ways = append(ways, s.compute)
		if !s.Pool.HasWorkingReplica(info) || s.faultOf(s.Node, info.ID) != nil {
			slices.Reverse(ways)
		}
	}
	var failed error
	for _, read := range ways {
		r, err := read(ctx, info, off, n)
		if err == nil {
			return r, nil
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
}

// readAnyCopy tries the node first, then the other replicas, and then nodes that are not listed. It
// sends no hedged requests, which would add load when all links are busy.
func (s *search) readAnyCopy(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	nodes := slices.Concat(s.Pool.Candidates(info))
	if i := slices.IndexFunc(nodes, func(n fs.NodeInfo) bool { return n.ID == s.first }); i > 0 && s.Pool.IsHealthy(s.first) {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	var failed error
	for _, node := range nodes {
		r, err := s.read(ctx, node, info, off, n)
		if err == nil && n == info.Length {
			s.source = node.ID
		}
		if err == nil || ctx.Err() != nil {
			return r, err
		}
		if slices.Contains(info.Replicas, node.ID) {
			failed = errors.Join(failed, err)
		}
	}
	return nil, fmt.Errorf("no node has returned blob %s: %w", info.ID, cmp.Or[error](failed, fs.ErrUnavailable))
}

// compute reads a further blob of the stripe only after a read has failed. Each piece has its own
// time limit.
func (s *search) compute(ctx context.Context, info *fs.BlobInfo, off, n uint32) (_ *blob.Range, err error) {
	if s.stripe == nil {
		if s.stripe, err = s.stripeOf(ctx, info.ID); err != nil {
			return nil, err
		}
	}
	j, err := s.Pool.NewComputation(s.stripe, info.ID)
	if err != nil {
		return nil, err
	}
	j.Read, j.HedgeDelay, j.Timeout = s.read, time.Hour, time.Hour
	j.AsksUnlisted = true // repair may list such a copy again, and that does not reset Unreadable
	return j.Run(ctx, s.computingWhole, off, n)
}

// read is ReadPaced. After a failure it asks the node again only for a part of a damaged copy.
func (s *search) read(ctx context.Context, from fs.NodeInfo, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := s.faultOf(from.ID, info.ID); err != nil && (n == info.Length || !errors.Is(err, fs.ErrCorrupt)) {
		return nil, err
	}
	if (s.onlyWorking || !slices.Contains(info.Replicas, from.ID)) && !s.works(from) {
		s.note(from, info.ID, fs.ErrUnavailable)
		return nil, fs.ErrUnavailable
	}
	r, err := s.ReadPaced(ctx, from, info, off, n)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		s.note(from, info.ID, err)
	}
	return r, err
}

func (s *search) works(n fs.NodeInfo) bool { return !n.State.IsGone() && s.Pool.IsHealthy(n.ID) }

func (s *search) faultOf(node fs.NodeID, id fs.BlobID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults[copyID{node, id}]
}

func (s *search) note(node fs.NodeInfo, id fs.BlobID, fault error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[copyID{node.ID, id}] = fault
	s.rotten = s.rotten || errors.Is(fault, fs.ErrCorrupt)
	s.isAway = s.isAway || errors.As(fault, new(*blob.DiskFailedError))
	s.unsure = s.unsure || !IsBadCopy(fault) && !node.State.IsGone()
}
