package space

import (
	"math"
	"slices"

	"dfs/fs"
)

// A witness is draining, so the other results of a Cluster leave it out. Its small disk therefore does not
// shrink the filesystem. Only deleted data that is on it gives way for it.

// NeedsWitness reports whether the cluster has a witness, and commits need its vote because too few
// servers work. A full server counts as working.
func (c Cluster) NeedsWitness() bool {
	if !slices.ContainsFunc(c.Nodes, func(n fs.NodeInfo) bool { return n.Witness }) {
		return false
	}
	servers := len(c.loads())
	return 0 < servers && servers < c.MinReplicas // the votes of witnesses alone do not count
}

// SteerWriters sets Load.ReadOnly of the draining nodes, so that writers use others. It leaves out the
// witnesses while they are needed, and the nodes that have reported no load.
func (c Cluster) SteerWriters() {
	needed := c.NeedsWitness()
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !Of(n).Keeps && n.State != fs.NodeUnknown && !(n.Witness && needed) {
			n.Load.ReadOnly = true
		}
	}
}

// WitnessRoom returns how much fits above a level on the witnesses while they are needed. It returns
// math.MaxInt64 if they are not needed, or if they fail for another reason than space.
func (c Cluster) WitnessRoom(above Level) int64 {
	if witnesses, ok := c.StandIns(); ok {
		return max(witnesses.Free(above), 0)
	}
	return math.MaxInt64
}

// StandIns returns the witnesses as a cluster of their own, which has to take the copies that the servers
// cannot. ok is false if they are not needed, or fail for another reason than space.
func (c Cluster) StandIns() (witnesses Cluster, ok bool) {
	if !c.NeedsWitness() {
		return Cluster{}, false
	}
	lacking := c.MinReplicas - len(c.loads())
	witnesses = Cluster{Replicas: lacking, MinReplicas: lacking}
	for _, n := range c.Nodes {
		if n.Witness {
			n.Draining, n.Witness = false, false
			witnesses.Nodes = append(witnesses.Nodes, n)
		}
	}
	return witnesses, len(witnesses.loads()) >= lacking
}
