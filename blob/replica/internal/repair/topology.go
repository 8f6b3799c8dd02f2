package repair

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Topology is the leader's view of the members for placing replicas, as of one round.
type Topology map[fs.NodeID]*member

type member struct {
	fs.NodeInfo
	// keeps says that the node's replicas count: it is not draining, and it works or has been dead
	// for less than ReplaceAfter.
	keeps bool
	takes bool // the node accepts new replicas
	// excess is how many bytes the node stores above the average disk usage, or below it if
	// negative. Each move updates it.
	excess *atomic.Int64
}

// Topology returns the current Topology. It must not run concurrently with Round.
func (r *Repairer) Topology() (Topology, error) {
	var members []fs.NodeInfo
	err := r.Meta.View(func(v state.View, _ catalog.Position) error {
		placed, settled, err := v.Placed()
		if err == nil && settled {
			r.placed = placed
		}
		if err == nil {
			members, err = v.Nodes()
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the members: %w", err)
	}
	known := r.Pool.Members()
	all := make(Topology, len(members))
	for _, n := range members {
		if i := slices.IndexFunc(known, func(o fs.NodeInfo) bool { return o.ID == n.ID }); i >= 0 {
			n = known[i]
		}
		works := n.State.Works()
		dead := r.deadFor(n.ID, works)
		all[n.ID] = &member{NodeInfo: n, keeps: !n.Draining && (works || dead < r.ReplaceAfter),
			takes: n.State == fs.NodeAlive && !n.Load.ReadOnly, excess: r.excessOf(n.ID)}
	}
	return all, nil
}

// key summarizes the inputs of placement. When it changes, replicas may have to move.
func (t Topology) key() string {
	var b strings.Builder
	for _, id := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&b, "%q %q %v %v\n", id, t[id].Zone, t[id].keeps, t[id].Load.ReadOnly)
	}
	return b.String()
}

func (t Topology) anyDraining() bool {
	for _, n := range t {
		if n.Draining {
			return true
		}
	}
	return false
}

// hasSuspectTarget reports whether a suspect node could take a replica. That node will soon be alive
// again, or dead, so the blob is not stuck yet.
func (t Topology) hasSuspectTarget(r *state.BlobRecord, avoid []fs.NodeID) bool {
	for id, n := range t {
		if n.State == fs.NodeSuspect && !n.Load.ReadOnly && !slices.Contains(r.Replicas, id) && !slices.Contains(avoid, id) {
			return true
		}
	}
	return false
}

// zones returns the number of different zones.
func (t Topology) zones() int {
	zones := map[string]bool{}
	for _, n := range t {
		zones[n.Zone] = true
	}
	return len(zones)
}

// balanceGap is the difference between a node's disk usage and the average, as a share of its disk,
// below which no replicas are moved.
const balanceGap = 0.05

// excesses returns member.excess for the nodes whose disk usage differs from the average by more
// than balanceGap.
func (t Topology) excesses() map[fs.NodeID]int64 {
	var used, total float64
	for _, n := range t {
		if n.takes {
			used += float64(n.Load.DiskTotalBytes) - float64(n.Load.DiskFreeBytes)
			total += float64(n.Load.DiskTotalBytes)
		}
	}
	list := map[fs.NodeID]int64{}
	for id, n := range t {
		size := float64(n.Load.DiskTotalBytes)
		if !n.takes || size == 0 {
			continue
		}
		if e := size - float64(n.Load.DiskFreeBytes) - size*used/total; math.Abs(e) > size*balanceGap {
			list[id] = int64(e)
		}
	}
	return list
}

// relocation is one step towards the right placement of a blob.
type relocation struct {
	good    int         // number of replicas that count
	missing bool        // the blob is under-replicated
	copyTo  []fs.NodeID // candidates for a new replica; nil if none is needed or possible
	remove  []fs.NodeID // replicas to remove, after the copy if there is one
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
		step.remove = t.surplus(good, outside, zones, r.Wanted)
	case len(outside) > 0:
		if step.copyTo = leastUsedZones(inPlace, zones); step.copyTo != nil {
			step.remove = []fs.NodeID{t.leastNeeded(outside, zones)}
		}
	default:
		free = inPlace
		from := t[t.leastNeeded(good, zones)]
		if step.copyTo = from.betterPlaces(free, zones); step.copyTo != nil {
			step.remove = []fs.NodeID{from.ID}
		}
	}
	return step
}

// betterPlaces returns the nodes to which a replica should move from this one: those that spread
// the blob over more zones, or else those that are less full.
func (from *member) betterPlaces(free []*member, zones map[string]int) []fs.NodeID {
	var spread, even []fs.NodeID
	left := zones[from.Zone] - 1
	for _, to := range free {
		switch {
		case zones[to.Zone] < left:
			spread = append(spread, to.ID)
		case from.excess.Load() > 0 && to.excess.Load() < 0 && (zones[to.Zone] == left || to.Zone == from.Zone):
			even = append(even, to.ID)
		}
	}
	if spread != nil {
		return spread
	}
	return even
}

// leastNeeded returns the best replica to remove: in the zone with the most replicas, the one on
// the fullest node.
func (t Topology) leastNeeded(good []fs.NodeID, zones map[string]int) fs.NodeID {
	return slices.MaxFunc(good, func(a, b fs.NodeID) int {
		return cmp.Or(cmp.Compare(zones[t[a].Zone], zones[t[b].Zone]),
			cmp.Compare(t[a].excess.Load(), t[b].excess.Load()), cmp.Compare(a, b))
	})
}

// surplus returns the replicas to remove so that wanted are left. Replicas outside the policy's
// zones go first.
func (t Topology) surplus(good, outside []fs.NodeID, zones map[string]int, wanted int) (remove []fs.NodeID) {
	for len(good) > wanted {
		from := good
		if len(outside) > 0 {
			from = outside
		}
		id := t.leastNeeded(from, zones)
		isIt := func(other fs.NodeID) bool { return other == id }
		good, outside = slices.DeleteFunc(slices.Clone(good), isIt), slices.DeleteFunc(slices.Clone(outside), isIt)
		zones[t[id].Zone]--
		remove = append(remove, id)
	}
	return remove
}

// without returns the nodes that accept replicas, except those in have.
func (t Topology) without(have []fs.NodeID) []*member {
	var list []*member
	for _, id := range slices.Sorted(maps.Keys(t)) {
		if t[id].takes && !slices.Contains(have, id) {
			list = append(list, t[id])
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

// moved updates the nodes' excess after a replica was moved.
func (t Topology) moved(info *fs.BlobInfo, to fs.NodeID, from []fs.NodeID) {
	t[to].excess.Add(int64(info.Length))
	for _, id := range from {
		if n := t[id]; n != nil {
			n.excess.Add(-int64(info.Length))
		}
	}
}
