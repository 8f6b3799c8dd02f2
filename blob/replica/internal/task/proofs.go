package task

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

// ProofAgeMax is for how long a whole read of a copy stands in for another one.
const ProofAgeMax = 30 * time.Second

// IsRecent reports whether less than ProofAgeMax has passed since t. It asks the wall clock, too,
// because the monotonic one stands still while the machine is suspended.
func IsRecent(t time.Time) bool {
	return time.Since(t) < ProofAgeMax && time.Since(t.Round(0)).Abs() < ProofAgeMax
}

// Proofs remembers which replicas another node has just verified for this one, which is about to
// drop its own copies of these blobs. It holds at most the moves of one ProofAgeMax. The zero value
// is empty. It is safe for concurrent use.
type Proofs struct {
	mu     sync.Mutex
	byBlob map[fs.BlobID]proof
}

type proof struct {
	nodes []fs.NodeID
	asked time.Time
}

// Add records that the copies on some nodes were read whole, and were sound. asked is when this node
// sent the request for that, so no delay of a message or a process makes a proof look younger.
func (p *Proofs) Add(id fs.BlobID, nodes []fs.NodeID, asked time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byBlob == nil {
		p.byBlob = map[fs.BlobID]proof{}
	}
	p.byBlob[id] = proof{nodes, asked}
}

// Remove removes the proof for a blob, if there is one.
func (p *Proofs) Remove(id fs.BlobID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byBlob, id)
}

// Nodes returns the nodes whose copies of a blob have a recent proof. The caller owns the result.
func (p *Proofs) Nodes(id fs.BlobID) []fs.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found, ok := p.byBlob[id]; ok && IsRecent(found.asked) {
		return slices.Clone(found.nodes)
	}
	return nil
}

// Prune removes the proofs that have expired, and returns the blobs of the others, in order.
func (p *Proofs) Prune() []fs.BlobID {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byBlob, func(_ fs.BlobID, old proof) bool { return !IsRecent(old.asked) })
	return slices.SortedFunc(maps.Keys(p.byBlob), func(a, b fs.BlobID) int {
		return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Counter, b.Counter))
	})
}
