package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// timeLayout has the zone, because the operator compares the time with those in logs of other
// machines.
const timeLayout = time.DateTime + " MST"

// incidentFindings describes an incident. It returns nothing for one that needs no attention.
func incidentFindings(in fs.Incident, quorum bool) []Finding {
	at := in.Time.Std().Local().Format(timeLayout)
	switch {
	case in.Kind == fs.IncidentDropped:
		return []Finding{NewFinding(kind.ChangesDropped, string(in.Node),
			fmt.Sprintf("SYNCED CHANGES WERE DROPPED: node %s has committed changes that the cluster lacks, "+
				"and has stopped to keep them (%s); probably a voter was restored from an old copy", in.Node, at),
			fmt.Sprintf("stop writing, keep the data directory of node %s, and choose one of the two histories: "+
				"see DROPPED CHANGES in \"dfsnode --help\"", in.Node))}
	case in.Kind == fs.IncidentClone:
		return []Finding{NewFinding(kind.NodeCloned, string(in.Node),
			fmt.Sprintf("NODE %s WAS CLONED: a second process with a copy of its data directory was started at %s, "+
				"and was refused (%s)", in.Node, in.Addr, at),
			"start the clone with an empty data directory and another --name; or, to move the node, "+
				"stop it and copy its directory again. This message ends an hour after the clone's last start")}
	case in.Kind == fs.IncidentRestored && !quorum:
		return []Finding{NewFinding(kind.VoterRestored, string(in.Node),
			fmt.Sprintf("NODE %s RUNS ON A COPY of its data directory, which may be old: until it has met a leader, "+
				"it votes only while all other voters answer", in.Node),
			"start all other voters; if some are lost for good, see \"dfs recover\"")}
	}
	return nil
}

// keepsDropped reports whether a node has stopped because it has changes that the cluster has
// dropped.
func keepsDropped(incidents []fs.Incident, id fs.NodeID) bool {
	return slices.ContainsFunc(incidents, func(in fs.Incident) bool { return in.Kind == fs.IncidentDropped && in.Node == id })
}

// mergedStatus returns a copy of x.Status with the incidents that any node knows of, each once. A member
// that gossip has not heard of since a restart is alive there if it has answered, and otherwise dead. The
// root's policy may lower the replicas.
func (x *Examination) mergedStatus() *fs.Status {
	s := *x.Status
	s.Incidents, s.Nodes = slices.Clone(s.Incidents), slices.Clone(s.Nodes)
	s.Replicas = min(s.Replicas, x.rootReplicas())
	for i := range x.Nodes {
		n := &x.Nodes[i]
		isUnheard := func(m fs.NodeStatus) bool { return m.ID == n.ID && m.State == fs.NodeUnknown }
		j := slices.IndexFunc(s.Nodes, isUnheard)
		if n.Err != nil && j >= 0 {
			s.Nodes[j].State = fs.NodeDead
		}
		if n.Err != nil || n.Status.Cluster != s.Cluster {
			continue
		}
		if j >= 0 {
			s.Nodes[j].State = fs.NodeAlive
		}
		for _, in := range n.Status.Incidents {
			if !slices.ContainsFunc(s.Incidents,
				func(known fs.Incident) bool { return known.Kind == in.Kind && known.Node == in.Node }) {
				s.Incidents = append(s.Incidents, in)
			}
		}
	}
	return &s
}

// MissingSince says what is lost if a cluster continues from a node whose last log entry was
// written at last; see fs.RaftStatus.LastTime.
func MissingSince(last fs.Time, now time.Time) string {
	if last == 0 {
		return "Missing: all changes since an unknown time, even if they were synced. The node cannot tell how old " +
			"its\nmetadata is; see in its log when it last had a leader."
	}
	return fmt.Sprintf("Missing: all changes since %s (%s), even if they were synced.\nOlder changes are there.",
		last.Std().Local().Format(timeLayout), humanize.RelTime(last.Std(), now, "ago", "from now"))
}
