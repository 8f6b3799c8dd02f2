package diagnosis

import (
	"cmp"
	"fmt"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
)

// A witness keeps no replicas, so only the other members count for the redundancy. They are called servers.

func hasWitness(s *fs.Status) bool {
	return count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Witness }) > 0
}

func isServer(n *fs.NodeStatus) bool { return n.Member && !n.Witness }

// isWitnessedPair reports whether the cluster is two servers with a copy each, and a witness. An
// operator has chosen that, and no third replica is possible.
func isWitnessedPair(s *fs.Status) bool {
	return hasWitness(s) && count(s.Nodes, isServer) == 2 && s.Replicas == 2
}

// witnessHasRoom prefers the free space to Load.ReadOnly, which is set for each witness that is not needed now.
func witnessHasRoom(n *fs.NodeStatus) bool {
	if n.Load.DiskTotalBytes == 0 { // it has no disk, or is opening one
		return !n.Load.ReadOnly
	}
	return !space.IsFull(&n.Load) && !space.HasOnlyHeadroom(&n.Load)
}

// diagnoseServers compares the servers of a cluster that has a witness with the replicas that it wants. A
// policy for the root directory replaces the number with which the cluster was formed.
func (x *Examination) diagnoseServers(add adder) {
	s := x.mergedStatus()
	if !hasWitness(s) || !s.Quorum || s.CatchingUp() || x.quotasErr != nil || s.MinReplicas < s.MinReplicasWanted {
		return // the policies are unknown, or another finding says more
	}
	replicas, servers := cmp.Or(PolicyAt(x.Policies, "/").Replicas, s.Replicas), count(s.Nodes, isServer)
	alive := count(s.Nodes, func(n *fs.NodeStatus) bool { return isServer(n) && n.State == fs.NodeAlive })
	switch {
	case servers < replicas:
		remedy := "add a server, or start the witness without --witness"
		if servers >= max(s.MinReplicas, 2) {
			remedy = fmt.Sprintf(`run "dfs policy set / --replicas %d", or add a server`, servers)
		}
		add(kind.Redundancy, fmt.Sprintf("REDUNDANCY BELOW what is wanted: the cluster has %s for %d replicas, "+
			"and a witness keeps none", printable.Plural(servers, "server"), replicas), remedy)
	case alive < replicas:
		add(kind.Redundancy, fmt.Sprintf("REDUNDANCY BELOW what is wanted: %d of %d servers are alive for %d replicas, "+
			"and a witness takes only new data", alive, servers, replicas), "start or add servers")
	}
}

// witnessDiskAlarms reports a witness that could not stand in for a server, or soon cannot any more.
func witnessDiskAlarms(n *fs.NodeStatus, add alarm) {
	const remedy = "bring back the server that is away, and the witness gives its data back; or free space on its disk"
	switch l := &n.Load; {
	case l.DiskTotalBytes == 0:
	case !witnessHasRoom(n):
		add(kind.DiskFull, remedy, "DISK FULL on witness %s: no file data can be written while a server is away", n.ID)
	case float64(l.DiskFreeBytes) < freeShareMin*float64(l.DiskTotalBytes):
		add(kind.DiskNearlyFull, remedy, "DISK NEARLY FULL on witness %s: %.0f%% left for the writes while a server is away",
			n.ID, 100*float64(l.DiskFreeBytes)/float64(l.DiskTotalBytes))
	}
}
