package diagnosis

import (
	"fmt"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

// A witness keeps no replicas, so only the other members count for the redundancy. They are called servers.

func hasWitness(s *fs.Status) bool {
	return count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Witness }) > 0
}

func isServer(n *fs.NodeStatus) bool { return n.Member && !n.Witness }

// isWitnessedPair reports whether the cluster is two servers with a copy each, and a witness. An
// operator has chosen that, and no third replica is possible.
func isWitnessedPair(s *fs.Status, replicas int) bool {
	return hasWitness(s) && count(s.Nodes, isServer) == 2 && replicas == 2
}

// diagnoseServers compares the servers of a cluster that has a witness with the replicas that it wants. A
// policy for the root directory replaces the number with which the cluster was formed.
func (x *Examination) diagnoseServers(add adder) {
	s := x.mergedStatus()
	if !hasWitness(s) || !s.Quorum || s.CatchingUp() || x.quotasErr != nil || s.MinReplicas < s.MinReplicasWanted {
		return // the policies are unknown, or another finding says more
	}
	replicas, servers := x.rootReplicas(), count(s.Nodes, isServer)
	alive := count(s.Nodes, func(n *fs.NodeStatus) bool { return isServer(n) && n.State == fs.NodeAlive })
	switch {
	case servers < replicas:
		remedy, command := "add a server, or start the witness without --witness", []string(nil)
		if servers >= max(s.MinReplicas, 2) {
			remedy, command = "run "+theCommand+", or add a server", setReplicas(servers)
		}
		add(kind.Redundancy, fmt.Sprintf("REDUNDANCY BELOW what is wanted: the cluster has %s for %d replicas, "+
			"and a witness keeps none", printable.Plural(servers, "server"), replicas), remedy).
			sized(uint64(replicas - servers)).curedBy(command...)
	case alive < replicas:
		add(kind.Redundancy, fmt.Sprintf("REDUNDANCY BELOW what is wanted: %d of %d servers are alive for %d replicas, "+
			"and a witness takes only new data", alive, servers, replicas), "start or add servers").
			sized(uint64(replicas - alive))
	}
}
