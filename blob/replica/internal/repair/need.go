package repair

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// urgency orders the steps of blobs, the most urgent first.
type urgency int

const (
	lastCopy      urgency = iota // the next failure loses the blob
	secondToLast                 // it survives one failure
	shortOfCopies                // it survives more, as in a drain
	misplaced                    // it has surplus replicas, or some in the wrong zones
	unbalanced
	// unreadable blobs have no copy on a working node, by the metadata. Their steps nearly always fail,
	// so they must not keep others waiting.
	unreadable
	urgencies // their number
)

// need is what a blob lacks now. The zero value means nothing.
type need struct {
	blob state.BlobRecord
	relocation
	urgency    urgency
	atRisk     bool      // it has fewer copies on working nodes than it wants
	copiesLeft int       // see fs.Relocation.AtRiskBytes
	stuck      bool      // it lacks a replica, and no node can take one
	noSpace    int       // how many of the replicas that it is stuck without could go to full nodes
	postponed  bool      // its last step has failed
	damaged    bool      // its step cannot succeed, because no working node has it intact
	draining   bool      // it has a replica on a draining node
	sources    []*member // can send a copy; empty: none is needed, or it is computed
	workers    []*member // can take the step
}

// canGo reports whether a step is possible now.
func (n *need) canGo() bool { return len(n.workers) > 0 && !n.postponed && !n.damaged }

// assess returns the need of a blob.
func (t Topology) assess(v state.View, b *state.BlobRecord) (n need, err error) {
	if !b.Needed() {
		return need{}, nil
	}
	holders := t.working(b.Replicas)
	n = need{blob: *b, relocation: t.next(b, nil), copiesLeft: len(holders), atRisk: len(holders) < b.Wanted}
	var avoid []fs.NodeID
	ending := false // it is garbage soon
	if b.InStripe() && (n.isStep() || n.missing || n.atRisk || t.zones() > 1) {
		if avoid, err = v.StripeNodes(b); err != nil {
			return need{}, err
		}
		spare, dissolving, err := t.spareBlobs(v, b.Stripe)
		if err != nil {
			return need{}, err
		}
		n.relocation, n.copiesLeft, ending = t.next(b, avoid), max(n.copiesLeft, spare+1), dissolving && b.LiveBytes == 0
	}
	switch {
	case n.copyTo != nil:
		n.sources, n.workers = holders, preferRoomy(t.working(n.copyTo))
	case n.remove != nil:
		n.workers = slices.DeleteFunc(holders, func(m *member) bool { return slices.Contains(n.remove, m.ID) })
		if len(n.workers) < b.Wanted { // a node that is down cannot confirm its replica
			n.workers = nil
		}
	default:
		n.stuck = n.missing && !ending && !t.hasSuspectTarget(b, avoid)
		if n.stuck {
			n.noSpace = min(t.fullTargets(b, avoid), max(b.Wanted-n.good, 1))
			n.stuck = n.noSpace > 0 || !t.restsOnWitness(b)
		}
	}
	n.draining = slices.ContainsFunc(b.Replicas, func(id fs.NodeID) bool { return t[id] != nil && !t[id].can().Keeps })
	n.urgency = n.rank()
	return n, nil
}

// restsOnWitness reports whether a blob has all its copies with the help of a witness, which keeps it for a
// server that is away. The blob then survives as many failures as it should.
func (t Topology) restsOnWitness(b *state.BlobRecord) bool {
	holders := t.working(b.Replicas)
	if len(holders) < b.Wanted || !slices.ContainsFunc(holders, func(n *member) bool { return n.Witness }) {
		return false
	}
	for id, n := range t {
		if n.can().Keeps && !slices.Contains(b.Replicas, id) {
			return true
		}
	}
	return false
}

// fullTargets counts the nodes that could take a replica if they had space.
func (t Topology) fullTargets(b *state.BlobRecord, avoid []fs.NodeID) (count int) {
	for id, n := range t {
		if n.can().IsFull && !slices.Contains(b.Replicas, id) && !slices.Contains(avoid, id) {
			count++
		}
	}
	return count
}

func (n *need) rank() urgency {
	switch {
	case n.balances:
		return unbalanced
	case n.copiesLeft == 0:
		return unreadable
	case !n.missing:
		return misplaced
	case !n.atRisk:
		return shortOfCopies
	}
	return min(urgency(n.copiesLeft-1), shortOfCopies)
}

// spareBlobs returns how many more blobs a stripe has on working nodes than it needs.
func (t Topology) spareBlobs(v state.View, id fs.BlobID) (spare int, dissolving bool, err error) {
	s, _, err := v.Stripe(id)
	for i := 0; i < len(s.Blobs) && err == nil; i++ {
		var info fs.BlobInfo
		if info, _, err = v.Blob(s.Blobs[i]); len(t.working(info.Replicas)) > 0 {
			spare++
		}
	}
	return spare - s.Data, s.Dissolving, err
}

// preferRoomy leaves out the nodes that are nine tenths full, unless all are.
func preferRoomy(nodes []*member) []*member {
	isRoomy := func(n *member) bool { return n.Load.DiskFreeBytes >= n.Load.DiskTotalBytes/10 }
	if !slices.ContainsFunc(nodes, isRoomy) {
		return nodes
	}
	return slices.DeleteFunc(nodes, func(n *member) bool { return !isRoomy(n) })
}
