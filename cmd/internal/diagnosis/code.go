package diagnosis

import (
	"cmp"
	"fmt"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// diagnoseCode reports that the cluster has enough members for the leader's option --code, but not in
// enough zones. Members that are down or full count, because they have findings of their own.
func (x *Examination) diagnoseCode(add adder) {
	s, root := x.Status, PolicyAt(x.Policies, "/")
	data, parity, err := fs.ParseCode(s.Upkeep.Code)
	if err != nil || data == 0 || s.Leader != s.Node || x.quotasErr != nil || root.Code != "" {
		return
	}
	c, zones := space.Cluster{Replicas: cmp.Or(root.Replicas, s.Replicas)}, root.Zones()
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && space.Of(&n.NodeInfo).Keeps && isInZones(n, zones) {
			c.Nodes = append(c.Nodes, fs.NodeInfo{Zone: n.Zone, State: fs.NodeAlive})
		}
	}
	if len(c.Nodes) >= data+parity && !c.CanCode(data, parity) {
		add(kind.CodeZones, fmt.Sprintf("THE CODE %s of dfsnode --code would not survive the loss of a zone, as %d replicas do: "+
			"one zone would get more than %d of its %d blobs", s.Upkeep.Code, c.Replicas, parity, data+parity),
			"add nodes in other zones, or set a code with more parity: "+effectOfFewZones(s))
	}
}

// effectOfFewZones says what happens to data while the zones cannot hold its code.
func effectOfFewZones(s *fs.Status) string {
	const effect = "until then files stay replicated"
	if s.Blobs.CodedBytes == 0 {
		return effect
	}
	return effect + ". Data that has this code already may be lost with a zone until it is replicated again, " +
		"which needs free space"
}
