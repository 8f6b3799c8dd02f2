package repair

import (
	"cmp"
	"slices"
	"time"

	"dfs/blob/stripe"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// outageFactor says after how many times ReplaceAfter no stripe waits any more for a node that is down or
// full. That is an hour by default. Dissolving a stripe and making it again costs far more than a repair.
const outageFactor = 6

// clusterFor returns those of the members that a blob's policy allows, and the replicas that it wants.
func (e *Encoder) clusterFor(members []fs.NodeInfo, p fs.Policy) diskspace.Cluster {
	if zones := p.Zones(); zones != nil {
		members = slices.DeleteFunc(slices.Clone(members), func(n fs.NodeInfo) bool { return !slices.Contains(zones, n.Zone) })
	}
	replicas := cmp.Or(p.Replicas, e.Pool.Replicas)
	return diskspace.Cluster{Nodes: members, Replicas: replicas, MinReplicas: replicas}
}

// mostInOneZone returns how many of the nodes the zone with the most of them has.
func mostInOneZone(nodes []fs.NodeInfo) (most int) {
	zones := map[string]int{}
	for i := range nodes {
		zones[nodes[i].Zone]++
		most = max(most, zones[nodes[i].Zone])
	}
	return most
}

// outages has the nodes that take no blobs, unless an operator has announced that, and since when.
type outages map[fs.NodeID]time.Time

func (o outages) updated(members []fs.NodeInfo, standing fs.Standing) outages {
	now, next := time.Now(), outages{}
	for _, n := range members {
		if !diskspace.Of(&n).TakesWrites && !standing.Accepts(fs.NameMaintenance, string(n.ID), fs.TimeOf(now)) {
			next[n.ID] = cmp.Or(o[n.ID], now)
		}
	}
	return next
}

// isOutForLong reports whether no stripe should wait for a node.
func (e *Encoder) isOutForLong(id fs.NodeID) bool {
	since, isOut := e.outages[id]
	return isOut && time.Since(since) >= outageFactor*e.ReplaceAfter
}

// staysWeak reports whether the loss of a zone would destroy data of a stripe that replicas would keep,
// and the Repairer cannot change that by moving its blobs.
func (e *Encoder) staysWeak(s *stripeUse) bool {
	holds := func(n fs.NodeInfo) bool {
		return slices.ContainsFunc(s.blobs, func(b state.BlobRecord) bool { return slices.Contains(b.Replicas, n.ID) })
	}
	var holders, lasting []fs.NodeInfo
	for _, n := range e.members {
		if holds(n) {
			holders = append(holders, n)
		}
		if !e.isOutForLong(n.ID) || n.State.Works() && holds(n) {
			lasting = append(lasting, fs.NodeInfo{ID: n.ID, Zone: n.Zone, Draining: n.Draining, State: fs.NodeAlive})
		}
	}
	most := mostInOneZone(holders)
	return most > s.code.Parity && slices.ContainsFunc(s.live, func(b state.BlobRecord) bool {
		c := e.clusterFor(lasting, b.Policy)
		isPulledApart := slices.ContainsFunc(s.blobs, func(o state.BlobRecord) bool {
			return o.Policy.Placement != b.Policy.Placement
		})
		return most > c.ZoneMax(s.code.Data, s.code.Parity) && (isPulledApart || !c.CanCode(s.code.Data, s.code.Parity))
	})
}

// warnOfZones is the only warning for a code that no policy names.
func (e *Encoder) warnOfZones(code stripe.Code) {
	e.zoneWarnings.Do(func() {
		e.Log.Warn("file data stays replicated, because its erasure code would not survive the loss of a zone; "+
			"start or add nodes in other zones, or set a code with more parity", "code", code.String())
	})
}
