package nodeset

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/fs"
)

const (
	// spreadNodesMax is how many nodes, from the head of the order, are considered for a blob.
	spreadNodesMax  = 16
	spreadRoundsMax = 4
	// announceTimeout limits one round. A node that does not reply in time counts as the busiest.
	announceTimeout = 200 * time.Millisecond
	silent          = math.MaxInt32
)

// spreader keeps writers from crowding onto the same nodes. The loads that an Order knows are seconds old,
// and a blob fills a link for much less than that. So a writer asks the nodes before each large blob. See
// "Chains" in DESIGN.md.
type spreader struct {
	mu      sync.Mutex
	crowded bool        // one of the nodes that were asked for the last blob had other writers
	last    []fs.NodeID // chosen for the last blob
}

// option is a node that may get a blob.
type option struct {
	node      fs.NodeInfo
	others    int  // blobs of other sessions that it is receiving; 0 until it was asked
	announced bool // it expects the blob
	ours      bool // it got our last blob
	hasClass  bool // it has space on the disks that the blob wants
}

// spread returns queue with busy nodes among the first Replicas exchanged for less busy ones.
// others is the most blobs of other sessions that one of those is receiving.
func (p *Pool) spread(ctx context.Context, tx blob.Tx, b *blob.Blob, queue []fs.NodeInfo) (_ []fs.NodeInfo, others int) {
	if len(queue) < p.Replicas {
		return queue, 0
	}
	s := &p.spreader
	options := make([]option, min(len(queue), max(spreadNodesMax, p.Replicas)))
	s.mu.Lock()
	for i := range options {
		options[i] = option{node: queue[i], ours: slices.Contains(s.last, queue[i].ID), hasClass: offers(&queue[i], b.Class)}
	}
	survey := s.crowded
	s.mu.Unlock()

	chosen, surveyed := options[:p.Replicas], false
	for range spreadRoundsMax {
		if survey && !surveyed {
			p.announce(ctx, tx, b.ID, options)
			surveyed = true
		} else {
			p.announce(ctx, tx, b.ID, chosen)
		}
		survey = true
		if p.exchange(options); !slices.ContainsFunc(chosen, func(o option) bool { return !o.announced }) {
			break
		}
	}

	s.remember(options, p.Replicas)
	queue = slices.Clone(queue)
	for i, o := range options {
		if queue[i] = o.node; i < p.Replicas && o.others != silent {
			others = max(others, o.others)
		}
	}
	return queue, others
}

// remember records that the first n options were chosen. If other writers leave us nodes of our
// own, it also puts these in the order of the last blob: a full link loses less if all bytes come
// over one connection. On shared nodes the order has to vary, or the same ones would forward for
// everybody.
func (s *spreader) remember(options []option, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isShared := func(o option) bool { return o.others > 0 && o.others != silent }
	s.crowded = slices.ContainsFunc(options, isShared)
	if s.crowded && !slices.ContainsFunc(options[:n], isShared) {
		slices.SortStableFunc(options[:n], func(a, b option) int {
			return slices.Index(s.last, a.node.ID) - slices.Index(s.last, b.node.ID)
		})
	}
	s.last = nil
	for _, o := range options[:n] {
		s.last = append(s.last, o.node.ID)
	}
}

// announce asks nodes how busy they are, all at once. The first Replicas are also told to expect the blob,
// unless they are busier than they were.
func (p *Pool) announce(ctx context.Context, tx blob.Tx, id fs.BlobID, options []option) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	var asking sync.WaitGroup
	defer asking.Wait()
	for i := range options {
		o, limit := &options[i], 0
		if o.announced || o.others == silent {
			continue
		}
		if i < p.Replicas {
			limit = o.others + 1
		}
		asking.Go(func() {
			o.others = p.othersAt(ctx, o.node, tx, id, limit)
			o.announced = o.others < limit
		})
	}
}

// othersAt calls blob.Forwarder.Announce. A node that cannot tell, or whose link is not needed, is idle.
func (p *Pool) othersAt(ctx context.Context, n fs.NodeInfo, tx blob.Tx, id fs.BlobID, limit int) int {
	store, err := p.Store(n)
	if err != nil {
		return silent
	}
	to, ok := store.(blob.Forwarder)
	if !ok || p.IsLocal(n) {
		return 0
	}
	others, err := to.Announce(ctx, tx, id, limit)
	if err != nil && !errors.Is(err, fs.ErrNotSupported) {
		return silent
	}
	return min(others, silent)
}

// exchange replaces each of the first Replicas options by the best later one. It takes only nodes of the same
// zone, so the replicas stay spread as the Order has spread them.
func (p *Pool) exchange(options []option) {
	for i := range p.Replicas {
		for j := p.Replicas; j < len(options); j++ {
			a, b := &options[i], &options[j]
			if b.node.Zone == a.node.Zone && b.isBetterThan(a) {
				*a, *b = *b, *a
			}
		}
	}
}

// isBetterThan compares by the blobs of other writers. If no node is idle, a writer stays where it is. So each
// writer ends up on few nodes, and leaves the rest to the others.
func (o *option) isBetterThan(present *option) bool {
	if o.node.State == fs.NodeSuspect || present.announced && present.others == 0 ||
		present.hasClass && !o.hasClass && present.others != silent {
		return false
	}
	return o.others < present.others || o.others == present.others && o.others > 0 && o.ours && !present.ours
}
