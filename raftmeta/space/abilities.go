package space

import "dfs/fs"

// Role says what a member is for.
type Role uint8

// The roles.
const (
	Server  Role = iota // it keeps replicas
	Drained             // an operator has asked to move its replicas to others
	Witness             // it is there for its vote
)

// Abilities says what a member can do now. It is the only place that combines the state of a node with
// its role and its load: admission, repair, elections and health all ask it.
type Abilities struct {
	Role Role
	// Keeps: replicas belong on it, even while it is down or full.
	Keeps bool
	// Serves: it keeps replicas, and works.
	Serves bool
	// TakesWrites: it serves, and accepts new blobs.
	TakesWrites bool
	// TakesRepairs is TakesWrites for work that can wait. A suspect node gets none.
	TakesRepairs bool
	// IsFull: it serves, and has no space for another blob.
	IsFull bool
	// HasDisks: it has measured its disks, and takes writes or would if it had space.
	HasDisks bool
	// HelpsOut: it keeps no replicas, but stores new blobs while too few servers can.
	HelpsOut bool
	// StandsIn: it helps out, and Cluster.SteerWriters sends writers to it now.
	StandsIn bool
	// TakesEntries: it works, and has space for metadata. So its vote counts for a commit, if it has one.
	TakesEntries bool
	// MayLead: it takes entries, and is neither a witness nor known to be slow. Other voters lead only
	// while no such node can.
	MayLead bool
}

// Of returns the abilities of a member. Only StandsIn depends on Cluster.SteerWriters.
func Of(n *fs.NodeInfo) (a Abilities) {
	l, works := &n.Load, n.State.Works()
	switch {
	case n.Witness:
		a.Role = Witness
	case n.Draining:
		a.Role = Drained
	}
	a.Keeps = a.Role == Server
	a.Serves = a.Keeps && works
	a.TakesWrites = a.Serves && !l.ReadOnly
	a.TakesRepairs = a.TakesWrites && n.State == fs.NodeAlive
	a.IsFull = a.Serves && IsFull(l)
	a.HasDisks = l.DiskTotalBytes > 0 && (a.TakesWrites || a.IsFull)
	a.HelpsOut = !a.Keeps && works && (!l.ReadOnly || l.DiskTotalBytes > 0 && !IsFull(l))
	a.StandsIn = a.HelpsOut && !l.ReadOnly
	a.TakesEntries = works && !l.MetaFull
	a.MayLead = a.TakesEntries && a.Role != Witness && !l.Slow
	return a
}

// Count returns how many nodes have an ability.
func (c Cluster) Count(has func(Abilities) bool) (n int) {
	for i := range c.Nodes {
		if has(Of(&c.Nodes[i])) {
			n++
		}
	}
	return n
}

// Obstacle is a reason why writes of file data fail.
type Obstacle uint8

// The obstacles. Deleted data may give way for the last two, and writes wait for that.
const (
	NoObstacle  Obstacle = iota
	TooFewNodes          // fewer than MinReplicas nodes can store a blob
	DisksFull
	WitnessFull // a server is away, and the witness that stands in for it has no room
)

// Obstacle says whether an ordinary write of so many bytes would fail, and why.
func (c Cluster) Obstacle(bytes int64) Obstacle {
	switch {
	case c.WitnessRoom(Writes) < bytes:
		return WitnessFull
	case c.IsKnown() && c.Free(Writes) < bytes:
		return DisksFull
	case c.Writers() < max(c.MinReplicas, 1):
		return TooFewNodes
	}
	return NoObstacle
}

// Writers returns how many nodes can store a new blob. The votes of those that help out count only
// together with that of a server, unless the cluster has none.
func (c Cluster) Writers() int {
	servers := c.Count(func(a Abilities) bool { return a.TakesWrites })
	if servers == 0 && c.Count(func(a Abilities) bool { return a.Keeps }) > 0 {
		return 0
	}
	return servers + c.Count(func(a Abilities) bool { return a.HelpsOut })
}
