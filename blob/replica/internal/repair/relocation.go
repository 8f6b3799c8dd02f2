package repair

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// relocation is one step towards the right placement of a blob.
type relocation struct {
	good     int         // number of replicas that count
	missing  bool        // the blob is under-replicated
	balances bool        // the step only evens out the nodes
	copyTo   []fs.NodeID // candidates for a new replica; nil if none is needed or possible
	remove   []fs.NodeID // replicas to remove, after the copy if there is one
}

func (r *relocation) isStep() bool { return r.copyTo != nil || r.remove != nil }

// next returns the next step for a blob.
//
// A blob should have Wanted replicas that count, in as many zones as possible, and preferably on
// nodes with free space. If its policy names zones, all replicas should be in these, but a replica
// elsewhere is better than none. The nodes in avoid get no replica: they have other blobs of the
// same stripe, which must not fail together with it.
func (t Topology) next(r *state.BlobRecord, avoid []fs.NodeID) relocation {
	var good, bad []fs.NodeID
	zones := map[string]int{} // number of good replicas in each zone
	for _, id := range r.Replicas {
		if n := t[id]; n != nil && n.keeps {
			good = append(good, id)
			zones[n.Zone]++
		} else {
			bad = append(bad, id)
		}
	}
	for _, id := range avoid {
		if n := t[id]; n != nil && n.keeps {
			zones[n.Zone]++
		}
	}
	step := relocation{good: len(good), missing: len(good) < r.Wanted}
	free := t.without(slices.Concat(r.Replicas, avoid))
	inPlace, outside := free, []fs.NodeID(nil)
	if allowed := r.Policy.Zones(); allowed != nil {
		inPlace = slices.DeleteFunc(slices.Clone(free), func(n *member) bool { return !slices.Contains(allowed, n.Zone) })
		outside = slices.DeleteFunc(slices.Clone(good), func(id fs.NodeID) bool { return slices.Contains(allowed, t[id].Zone) })
	}
	switch {
	case step.missing:
		if step.copyTo = leastUsedZones(inPlace, zones); step.copyTo == nil {
			step.copyTo = leastUsedZones(free, zones)
		}
		if step.copyTo != nil && len(good)+1 == r.Wanted {
			step.remove = bad
		}
	case len(bad) > 0:
		step.remove = bad
	case len(good) > r.Wanted:
		step.remove = t.surplus(r, good, outside, zones)
	case len(outside) > 0:
		if step.copyTo = leastUsedZones(inPlace, zones); step.copyTo != nil {
			step.remove = []fs.NodeID{t.leastNeeded(r, outside, zones)}
		}
	default:
		step.improve(t, r, inPlace, zones)
	}
	step.copyTo = t.preferClass(step.copyTo, r.Class())
	return step
}

// improve looks for a move that spreads a blob over more zones, or else for one to a node with the
// blob's class, or else for one that evens out the nodes. All replicas of the blob count.
func (step *relocation) improve(t Topology, r *state.BlobRecord, free []*member, zones map[string]int) {
	try := func(from *member, isBetter func(to *member) bool) bool {
		for _, to := range free {
			if isBetter(to) {
				step.copyTo, step.remove = append(step.copyTo, to.ID), []fs.NodeID{from.ID}
			}
		}
		return step.isStep()
	}
	crowded := t[t.leastNeeded(r, r.Replicas, zones)]
	if others := zones[crowded.Zone] - 1; others > 0 && try(crowded, func(to *member) bool { return zones[to.Zone] < others }) {
		return
	}
	keepsZones := func(from, to *member) bool { return to.Zone == from.Zone || zones[to.Zone] < zones[from.Zone] }
	class := r.Class()
	for _, id := range r.Replicas {
		from := t[id]
		if from.lacks(class) && try(from, func(to *member) bool { return to.offers(class) && keepsZones(from, to) }) {
			return
		}
	}
	fullest := func(a, b fs.NodeID) int { return cmp.Compare(t[b].excess, t[a].excess) }
	for _, id := range slices.SortedFunc(slices.Values(r.Replicas), fullest) {
		from := t[id]
		step.balances = from.excess > 0 && try(from, func(to *member) bool {
			return evensOut(from, to, r.Length) && keepsZones(from, to) &&
				(class == "" || from.lacks(class) || to.offers(class))
		})
		if step.balances {
			return
		}
	}
}

// leastNeeded returns the best replica of a blob to remove: in the zone with the most replicas, one on
// a node without the blob's class, or else on the fullest node. Among nodes that are about as full, the
// choice varies from blob to blob.
func (t Topology) leastNeeded(r *state.BlobRecord, good []fs.NodeID, zones map[string]int) fs.NodeID {
	free := func(n *member) int { return int(n.freeShare() / balanceGap) }
	compare := func(a, b fs.NodeID) int {
		return cmp.Or(cmp.Compare(zones[t[a].Zone], zones[t[b].Zone]), compareLack(t[a], t[b], r.Class()),
			cmp.Compare(t[a].excess, t[b].excess), cmp.Compare(free(t[b]), free(t[a])))
	}
	best := slices.MaxFunc(good, compare)
	ties := slices.DeleteFunc(slices.Clone(good), func(n fs.NodeID) bool { return compare(n, best) != 0 })
	return ties[len(ties)-1-int((uint64(r.ID.Session)+r.ID.Counter)%uint64(len(ties)))]
}

// surplus returns the replicas to remove so that Wanted are left. Replicas outside the policy's
// zones go first.
func (t Topology) surplus(r *state.BlobRecord, good, outside []fs.NodeID, zones map[string]int) (remove []fs.NodeID) {
	for len(good) > r.Wanted {
		from := good
		if len(outside) > 0 {
			from = outside
		}
		id := t.leastNeeded(r, from, zones)
		isIt := func(other fs.NodeID) bool { return other == id }
		good, outside = slices.DeleteFunc(slices.Clone(good), isIt), slices.DeleteFunc(slices.Clone(outside), isIt)
		zones[t[id].Zone]--
		remove = append(remove, id)
	}
	return remove
}

// without returns the nodes that accept replicas, except those in have.
func (t Topology) without(have []fs.NodeID) []*member {
	list := make([]*member, 0, len(t))
	for id, n := range t {
		if n.takes && !slices.Contains(have, id) {
			list = append(list, n)
		}
	}
	return list
}

// leastUsedZones returns those of the nodes that are in the zones with the fewest replicas.
func leastUsedZones(nodes []*member, zones map[string]int) []fs.NodeID {
	var list []fs.NodeID
	fewest := 0
	for _, n := range nodes {
		if list == nil || zones[n.Zone] < fewest {
			fewest, list = zones[n.Zone], nil
		}
		if zones[n.Zone] == fewest {
			list = append(list, n.ID)
		}
	}
	return list
}
