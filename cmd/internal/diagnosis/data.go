package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// diagnoseData says whether some files cannot be read, or whether that is unknown.
func (x *Examination) diagnoseData(about func(subject string) adder) {
	add, s := about(""), x.mergedStatus()
	gone := count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Member && n.State.IsGone() })
	var lacking []string // the leader takes their copies for present
	for i := range x.Nodes {
		if n := &x.Nodes[i]; n.Err == nil && n.Status.Upkeep.Missing > n.Status.Upkeep.Lost {
			lacking = append(lacking, string(n.ID))
		}
	}
	needed := slices.DeleteFunc(slices.Clone(x.Down), func(d fs.Removal) bool { return d.Last == 0 || d.Alive })
	switch atRisk := s.Relocation.AtRiskBytes[0]; {
	case len(needed) > 0:
		for _, d := range needed {
			add(kind.DataUnavailable, fmt.Sprintf("FILES CANNOT BE READ: %d blobs have a replica on node %s, "+
				"which does not work, and on no node that works", d.Last, d.Node),
				fmt.Sprintf(`start node %s with the data that it had; "dfs fsck" names the files`, d.Node)).
				sized(s.Relocation.AtRiskBytes[0])
		}
	case atRisk > 0:
		add(kind.DataUnavailable,
			fmt.Sprintf("FILES CANNOT BE READ: %s of data have no copy on a node that works", humanize.IBytes(atRisk)),
			`start the nodes that are down, with the data that they had; "dfs fsck" names the files`).sized(atRisk)
	case len(lacking) > 0 && len(lacking)+gone >= s.Replicas:
		add(kind.DataUncounted, fmt.Sprintf(
			"some files may have no readable copy: %d nodes are down or lack replicas, such as %s",
			len(lacking)+gone, shorten(lacking, 4)), `bring the disks and nodes back; "dfs fsck" says whether files are affected`)
	case gone > len(x.Down)+len(x.Uncounted) && s.Quorum && s.Leader == s.Node && HasHistory(s) && !s.Relocation.Counted:
		add(kind.DataUncounted, "the leader has not yet counted which data only the nodes have that are down",
			"wait, and stop no other node meanwhile")
	}
	for _, id := range x.Uncounted {
		about(string(id))(kind.DataUncounted,
			fmt.Sprintf("there was too little time to check whether all files can be read without node %s", id),
			`run "dfs doctor --timeout 30m"`)
	}
}

// rootReplicas returns how many replicas files have, unless a directory below the root says otherwise.
func (x *Examination) rootReplicas() int {
	return cmp.Or(PolicyAt(x.Policies, "/").Replicas, x.Status.Replicas)
}

func setReplicas(n int) []string { return []string{"policy", "set", "/", "--replicas", fmt.Sprint(n)} }

// diagnoseReplicas reports a default of fewer than three replicas, unless the root's policy makes up for it.
func (x *Examination) diagnoseReplicas(add adder) {
	s, replicas := x.Status, x.rootReplicas()
	if !s.Quorum || s.CatchingUp() || x.quotasErr != nil || max(s.Replicas, replicas) >= replicasSafe ||
		isWitnessedPair(s, replicas) {
		return
	}
	remedy := "for more copies, run " + theCommand + `; if that many are intended, "dfs accept redundancy replicas"`
	command := setReplicas(replicasSafe)
	if count(s.Nodes, isServer) < replicasSafe {
		remedy = `for more copies, add servers, and run "dfs policy set / --replicas 3"; if that many are intended, ` + theCommand
		command = []string{"accept", kind.Redundancy.Name, "replicas"}
	}
	add(kind.Redundancy, fmt.Sprintf("REDUNDANCY BELOW THREE: the cluster keeps %d replicas of each blob", replicas), remedy).
		sized(uint64(replicasSafe - replicas)).curedBy(command...)
}
