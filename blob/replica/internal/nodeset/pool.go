package nodeset

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/fs"
)

// Pool makes requests to single nodes. It caches their stores, and tracks their health and latency.
type Pool struct {
	Config
	HedgeDelayMin time.Duration // lower limit of the hedge delay, for tests on busy machines

	uploading chan struct{} // has an element while the slot is taken
	spreader  spreader
	health    health
	stages    latencies // durations of successful Stage requests to one node
	uploads   latency   // of blobs to the first node of a chain, scaled to the size fs.BlobMax
	gets      latencies // durations of successful Get requests to one node

	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	probing sync.WaitGroup

	mu     sync.Mutex
	closed bool
	stores map[fs.NodeID]opened // of the nodes that were called
}

type opened struct {
	addr  string
	store blob.Store
}

func (p *Pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	p.probing.Wait()
}

// Store returns the store of a node, at the node's current address.
func (p *Pool) Store(n fs.NodeInfo) (blob.Store, error) {
	p.mu.Lock()
	o, ok := p.stores[n.ID]
	p.mu.Unlock()
	if ok && o.addr == n.Addr {
		return o.store, nil
	}
	store, err := p.Open(n)
	if err != nil {
		return nil, fmt.Errorf("node %s at %s: %w", n.ID, n.Addr, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stores[n.ID] = opened{n.Addr, store}
	return store, nil
}

// Members returns the storage nodes, and evicts the state of removed ones.
func (p *Pool) Members() []fs.NodeInfo {
	nodes := p.Nodes()
	p.health.retain(nodes)
	p.mu.Lock()
	defer p.mu.Unlock()
	retainNodes(p.stores, nodes)
	return nodes
}

type filter func(*fs.NodeInfo) bool

// splitByHealth sorts the nodes in the given order. It returns those to try first in queue. Nodes
// that have failed, that gossip calls dead, or that usable (may be nil) rejects go to reserve.
func (p *Pool) splitByHealth(nodes []fs.NodeInfo, order Order, usable filter) (queue, reserve []fs.NodeInfo) {
	var suspects []fs.NodeInfo
	for _, n := range Sorted(order, nodes) {
		switch {
		case !p.CheckHealth(n) || n.State.IsGone() || usable != nil && !usable(&n):
			reserve = append(reserve, n)
		case n.State == fs.NodeSuspect:
			suspects = append(suspects, n)
		default:
			queue = append(queue, n)
		}
	}
	return append(queue, suspects...), reserve
}

// RankTargets sorts nodes for a write, best first. Failed and dead nodes come last.
func (p *Pool) RankTargets(nodes []fs.NodeInfo) []fs.NodeInfo {
	queue, reserve := p.splitByHealth(nodes, p.WriteOrder, nil)
	return append(queue, reserve...)
}

// IsHealthy reports whether a node has not failed recently.
func (p *Pool) IsHealthy(id fs.NodeID) bool { return p.health.good(id) }

// CheckHealth is IsHealthy, but it also probes a failed node whose cool-down is over.
func (p *Pool) CheckHealth(n fs.NodeInfo) bool {
	if p.health.good(n.ID) {
		return true
	}
	p.probe(n)
	return false
}

// HasWorkingReplica reports whether info lists a node that is healthy and not dead.
func (p *Pool) HasWorkingReplica(info *fs.BlobInfo) bool {
	return slices.ContainsFunc(p.Members(), func(n fs.NodeInfo) bool {
		return slices.Contains(info.Replicas, n.ID) && p.health.good(n.ID) && !n.State.IsGone()
	})
}

const probeTimeout = 2 * time.Second

// probe checks in the background whether a failed node works again.
func (p *Pool) probe(n fs.NodeInfo) {
	if !p.health.startProbe(n.ID) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.probing.Go(func() {
		ctx, cancel := context.WithTimeout(p.ctx, probeTimeout)
		defer cancel()
		store, err := p.Store(n)
		if err == nil {
			_, err = store.Usage(ctx)
		}
		if err != nil {
			p.health.probeFailed(n.ID)
			return
		}
		p.recordSuccess(n.ID)
	})
}

func (p *Pool) recordSuccess(id fs.NodeID) {
	if p.health.succeeded(id) {
		p.Logger.Info("a node works again", "node", id)
	}
}

// RecordFailure marks a node as failed if err is its fault.
func (p *Pool) RecordFailure(id fs.NodeID, err error) {
	p.recordFailures([]failure{{node: id, err: err}})
}

// recordFailures marks the nodes that were overdue or at fault as failed.
func (p *Pool) recordFailures(failures []failure) {
	for _, f := range failures {
		if (f.overdue || isNodeFault(f.err)) && p.health.failed(f.node) {
			p.Logger.Warn("a node does not work; trying others first for now", "node", f.node, "err", f.err)
		}
	}
}

// observeCall makes a request to a node, and records the duration and the outcome.
func observeCall[T any](p *Pool, id fs.NodeID, l timing, call func() (T, error)) (T, error) {
	end := p.Observer.Begin(id, l.kind)
	start := time.Now()
	value, err := call()
	if isExpected(err) {
		end(nil)
	} else {
		end(err)
	}
	if err == nil {
		l.observe(time.Since(start))
		p.recordSuccess(id)
	}
	return value, err
}
