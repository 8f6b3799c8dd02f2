package nodeset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	// chainBytesMin is the size of the smallest blob that nodes forward. For smaller ones the round trips
	// of a chain take longer than sending all copies.
	chainBytesMin = 256 << 10
	// uploadUnknown is how long the upload of a whole blob is expected to take before one was measured.
	uploadUnknown = time.Second
)

// chain makes the requests of one Stage so that the blob leaves this machine once. Each node gets a request
// of its own, and votes for itself. But only the first request carries the bytes. Every later one names a
// source: the nearest earlier node that works. If the source fails, the request starts again with an earlier
// source, and in the end with the bytes. See "Chains" in DESIGN.md.
type chain struct {
	pool       *Pool
	tx         blob.Tx
	blob       *blob.Blob
	slot       *slot
	hedgeDelay time.Duration
	sharers    int    // as in hedgedCall
	hops       []*hop // the nodes on other machines, in the order in which they are asked

	mu      sync.Mutex // guards the hops
	changed broadcast.Change
}

// hop is the request to one node of a chain.
type hop struct {
	node     fs.NodeID
	unusable bool // as a source: the node has failed, is overdue, or cannot forward

	// These describe the present attempt.
	source   *hop // nil: this process sends the bytes
	accepted bool // the node has the memory for the blob, and may be named as a source
	received int
	movedAt  time.Time          // of the last progress of the node itself
	progress func(bytes int)    // tells the hedgedCall; nil before the first attempt
	abort    context.CancelFunc // ends the attempt; nil before the first
}

// isWorthAChain reports whether b is large, and would leave this machine more than once without a chain.
func (p *Pool) isWorthAChain(b *blob.Blob, queue []fs.NodeInfo) bool {
	if len(b.Data) < chainBytesMin {
		return false
	}
	first := slices.Clone(queue[:min(p.Replicas, len(queue))])
	return len(slices.DeleteFunc(first, p.IsLocal)) > 1
}

// hopsTo returns the hops of a hedgedCall with this queue and fallback.
func (p *Pool) hopsTo(queue, fallback []fs.NodeInfo) (hops []*hop) {
	for _, n := range slices.Concat(queue, fallback) {
		if !p.IsLocal(n) {
			hops = append(hops, &hop{node: n.ID})
		}
	}
	return hops
}

func (c *chain) indexOf(node fs.NodeID) int {
	return slices.IndexFunc(c.hops, func(h *hop) bool { return h.node == node })
}

// vote is Pool.vote for a node of the chain.
func (c *chain) vote(ctx context.Context, n fs.NodeInfo) (fs.NodeID, error) {
	i := c.indexOf(n.ID)
	if i < 0 {
		return c.pool.vote(ctx, n, c.tx, c.blob)
	}
	err := c.stage(ctx, n, i)
	if err == nil {
		return n.ID, c.pool.Faults.At("replica.stage.vote")
	}
	c.mu.Lock()
	c.hops[i].source, c.hops[i].unusable = nil, true
	c.changed.Announce()
	c.mu.Unlock()
	if errors.Is(err, fs.ErrNotSupported) {
		c.slot.end() // a plain Stage may report no progress
		return c.pool.vote(ctx, n, c.tx, c.blob)
	}
	return "", err
}

// stage makes attempts on the node of hop i. Each has an earlier source than the one before.
func (c *chain) stage(ctx context.Context, n fs.NodeInfo, i int) error {
	store, err := c.pool.Store(n)
	if err != nil {
		return err
	}
	to, ok := store.(blob.Forwarder)
	if !ok {
		return fs.ErrNotSupported
	}
	_, err = observeCall(c.pool, n.ID, c.pool.stages.of(len(c.blob.Data)), func() (struct{}, error) {
		for before := i; ; {
			source, err := c.attempt(ctx, to, c.hops[i], before)
			if source == nil || !errors.Is(err, blob.ErrSource) {
				return struct{}{}, err
			}
			c.pool.Logger.Debug("a node gets a blob from elsewhere", "node", n.ID, "err", err)
			before = c.indexOf(source.node)
		}
	})
	return err
}

// attempt stages the blob on the node of h, from the last usable one of the first hops, and returns that.
func (c *chain) attempt(ctx context.Context, to blob.Forwarder, h *hop, first int) (source *hop, err error) {
	running, abort := context.WithCancel(ctx)
	defer abort()
	source, err = c.awaitSource(running, abort, h, c.hops[:first])
	if err == nil {
		err = c.send(running, to, h, source)
	}
	if err != nil && running.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w in time", blob.ErrSource)
	}
	return source, err
}

// awaitSource begins an attempt, and waits until its source has accepted the blob. So a node that holds memory
// for a blob waits only for nodes that hold theirs already, and chains cannot deadlock.
func (c *chain) awaitSource(ctx context.Context, abort context.CancelFunc, h *hop, earlier []*hop) (*hop, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.accepted, h.received, h.movedAt, h.progress, h.abort = false, 0, time.Now(), blob.ProgressOf(ctx), abort
	for {
		h.source = nil
		for _, e := range earlier {
			if !e.unusable {
				h.source = e
			}
		}
		if h.source == nil || h.source.accepted {
			return h.source, nil
		}
		changed := c.changed.Next()
		c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		if c.mu.Lock(); ctx.Err() != nil {
			return h.source, ctx.Err()
		}
	}
}

// send makes the request of an attempt.
func (c *chain) send(ctx context.Context, to blob.Forwarder, h, source *hop) error {
	ctx = blob.WithProgress(ctx, func(int) { c.noteProgress(h) })
	received := func(bytes int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		h.accepted, h.received = true, bytes
		c.changed.Announce()
	}
	if source != nil {
		return to.StageFrom(ctx, c.tx, c.blob, source.node, received)
	}
	share, start := float64(len(c.blob.Data))/fs.BlobMax, time.Now()
	usual := time.Duration(share * float64(c.pool.uploads.longest(uploadUnknown)))
	ctx = blob.WithProgress(ctx, func(bytes int) {
		if c.slot.sent(bytes); time.Since(start) > max(c.hedgeDelay, 2*usual)*time.Duration(1+c.sharers) {
			c.bypassIfSlow(h)
		}
	})
	err := to.StageFrom(ctx, c.tx, c.blob, "", received)
	if err == nil {
		c.pool.uploads.observe(time.Duration(float64(time.Since(start)) / share))
	}
	return err
}

// noteProgress counts the progress of a node for the nodes behind it, too. On a slow link they get nothing
// until the node has a whole piece.
func (c *chain) noteProgress(h *hop) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.movedAt = time.Now()
	for _, later := range c.hops {
		for s := later.source; s != nil; s = s.source {
			if s == h {
				later.progress(0)
			}
		}
	}
}

// bypassIfSlow is called when the upload to a node goes on much longer than usual. Either the node's link is
// slow or ours is, and only an upload to another node can tell.
func (c *chain) bypassIfSlow(h *hop) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.received >= len(c.blob.Data)/2 {
		return
	}
	h.unusable = true
	c.slot.end()
	for _, later := range c.hops {
		if later.source == h {
			later.abort()
		}
	}
}

// excuse implements hedgedCall.excuse. A node is not at fault as long as its source lacks bytes.
func (c *chain) excuse(node fs.NodeID) bool {
	i := c.indexOf(node)
	if i < 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h, length := c.hops[i], len(c.blob.Data)
	switch {
	case h.source == nil || h.received == length:
	case h.source.received < length:
		h.abort()
		return true
	case time.Since(h.movedAt) >= c.hedgeDelay/2:
		// The node hangs, or its source does, or they cannot reach each other. An upload will tell.
		for _, earlier := range c.hops[:i] {
			earlier.unusable = true
		}
		h.abort()
		return true
	}
	h.unusable = true
	c.changed.Announce()
	return false
}
