package placement

import (
	"sync"
	"time"

	"dfs/fs"
)

// Picker combines a policy, a Tracker and a random source. A client has one. Its methods may be
// called from any goroutine.
type Picker struct {
	policy  Policy
	tracker Tracker

	mu   sync.Mutex
	draw *Draw
}

// NewPicker returns a Picker. The same seed and the same calls give the same choices.
func NewPicker(policy Policy, seed uint64) *Picker {
	return &Picker{policy: policy, draw: NewDraw(seed)}
}

// Policy returns the policy in use.
func (p *Picker) Policy() Policy { return p.policy }

// Update passes new reports about all nodes to the Tracker.
func (p *Picker) Update(nodes []fs.NodeInfo) { p.tracker.Update(nodes, time.Now()) }

// Begin registers a request to a node. Call the returned function once when the request has ended.
// Pass an error only if the node is to blame for it, not for a cancelled request.
func (p *Picker) Begin(id fs.NodeID) (end func(err error)) {
	done := p.tracker.Begin(id, time.Now())
	return func(err error) { done(err, time.Now()) }
}

// Count registers a request whose duration is not comparable with those registered by Begin. It
// counts as load on the node but does not change its latency. Call the returned function once when
// the request has ended.
func (p *Picker) Count(id fs.NodeID) (end func()) { return p.tracker.Count(id) }

// Write picks nodes for n new replicas; see [ForWrite].
func (p *Picker) Write(nodes []fs.NodeInfo, have []fs.NodeID, n int) ([]fs.NodeInfo, error) {
	cs := p.tracker.Candidates(nodes, time.Now())
	p.mu.Lock()
	defer p.mu.Unlock()
	picked, err := ForWrite(p.policy, p.draw, cs, have, n)
	return infos(picked), err
}

// WriteOrder returns all nodes that can take a write; see [OrderForWrite].
func (p *Picker) WriteOrder(nodes []fs.NodeInfo, n int, prefer func(fs.NodeInfo) bool) []fs.NodeInfo {
	cs := p.tracker.Candidates(nodes, time.Now())
	p.mu.Lock()
	defer p.mu.Unlock()
	return infos(OrderForWrite(p.policy, p.draw, cs, n, prefer))
}

// Read returns the nodes in the order in which to ask them for a replica; see [ForRead].
func (p *Picker) Read(nodes []fs.NodeInfo) []fs.NodeInfo {
	cs := p.tracker.Candidates(nodes, time.Now())
	p.mu.Lock()
	defer p.mu.Unlock()
	return infos(ForRead(p.policy, p.draw, cs))
}

func infos(cs []Candidate) []fs.NodeInfo {
	out := make([]fs.NodeInfo, len(cs))
	for i := range cs {
		out[i] = cs[i].NodeInfo
	}
	return out
}
