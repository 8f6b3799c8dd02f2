// Package balance connects placement policies (cluster/placement) with a replica set
// (blob/replica). It keeps the list of nodes that both of them use.
package balance

import (
	"slices"
	"sync"

	"dfs/blob/replica"
	"dfs/cluster/placement"
	"dfs/fs"
)

// Balancer applies a write policy and a read policy to one list of nodes. It implements
// replica.Observer, and its methods WriteOrder and ReadOrder are each a replica.Order. All methods
// may be called from any goroutine.
type Balancer struct {
	write, read *placement.Picker
	zone        string                 // of this machine; empty if it has none
	replicas    int                    // how many nodes of a WriteOrder are expected to get the blob
	isLocal     func(fs.NodeInfo) bool // reports the nodes that come first
	gateway     bool

	mu          sync.Mutex
	nodes       []fs.NodeInfo
	minReplicas int
}

// New makes a Balancer from the names of two policies. seed seeds their random choices.
func New(write, read, zone string, seed uint64) (*Balancer, error) {
	w, err := placement.Parse(write)
	if err != nil {
		return nil, err
	}
	r, err := placement.Parse(read)
	if err != nil {
		return nil, err
	}
	return &Balancer{write: placement.NewPicker(w, seed), read: placement.NewPicker(r, seed+1), zone: zone,
		replicas: 1, isLocal: func(fs.NodeInfo) bool { return false }}, nil
}

// ForMount makes the Balancer choose for a mount, which writes all replicas of a blob at once, and uses a
// node on its own machine first. It must be called before the other methods.
func (b *Balancer) ForMount(replicas int, isLocal func(fs.NodeInfo) bool) {
	b.replicas, b.isLocal = replicas, isLocal
}

// ForGateway makes a Balancer of a mount treat the node on its machine like the others when it writes.
// A gateway writes for other machines, which gain nothing from a local copy, and an import would
// fill that node. It must be called after ForMount.
func (b *Balancer) ForGateway() { b.gateway = true }

// Update replaces the list of nodes and the number of replicas that a new blob must have.
func (b *Balancer) Update(nodes []fs.NodeInfo, minReplicas int) {
	b.write.Update(nodes)
	b.read.Update(nodes)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes, b.minReplicas = nodes, minReplicas
}

// Nodes returns the nodes of the last Update.
func (b *Balancer) Nodes() []fs.NodeInfo {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.nodes
}

// MinReplicas returns how many replicas a new blob must have, as of the last Update.
func (b *Balancer) MinReplicas() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.minReplicas
}

// WriteOrder sorts nodes by how suitable they are for new replicas. If the policy accepts none of
// them it returns none; the replica set then tries the nodes in its own order, and its error says
// why they fail.
func (b *Balancer) WriteOrder(nodes []fs.NodeInfo) []fs.NodeInfo {
	return b.write.WriteOrder(nodes, b.replicas, func(n fs.NodeInfo) bool { return !b.gateway && b.isLocal(n) })
}

// ReadOrder sorts the nodes that have a replica. Living nodes on this machine come first, and then those
// in its zone.
func (b *Balancer) ReadOrder(nodes []fs.NodeInfo) []fs.NodeInfo {
	ordered := b.read.Read(nodes)
	slices.SortStableFunc(ordered, func(x, y fs.NodeInfo) int { return b.distance(x) - b.distance(y) })
	return ordered
}

// distance ranks a node for reads; the lowest comes first.
func (b *Balancer) distance(n fs.NodeInfo) (rank int) {
	if n.State != fs.NodeAlive && n.State != fs.NodeUnknown {
		return 3
	}
	if !b.isLocal(n) {
		rank += 2
	}
	if b.zone == "" || n.Zone != b.zone {
		rank++
	}
	return rank
}

// Begin implements replica.Observer. Both policies count the request as load on the node. Only the
// policy for this kind of request measures its duration: a node that takes long to store large
// blobs is not slow to read from.
func (b *Balancer) Begin(node fs.NodeID, kind replica.Request) (end func(error)) {
	if b.gateway && kind == replica.StageRequest { // the local node is always the fastest, and would get most blobs
		done := b.read.Count(node)
		return func(error) { done() }
	}
	timed, other := b.write, b.read
	if kind == replica.GetRequest {
		timed, other = b.read, b.write
	}
	endTimed, endOther := timed.Begin(node), other.Count(node)
	return func(err error) { endTimed(err); endOther() }
}
