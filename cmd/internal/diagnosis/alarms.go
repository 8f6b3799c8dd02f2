package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
)

const (
	replicasSafe = 3 // with fewer copies, a second failure during a repair can lose data
	// lagMax is in log entries. Autopilot gives no vote to a node that is further behind.
	lagMax       = 4096
	clockSkewMax = 2 * time.Second        // between two nodes
	replyTimeMax = 500 * time.Millisecond // of a status request whose reply is used to compare clocks
)

// An alarm adds a finding about one subject. cause is a format for args.
type alarm func(k *kind.Kind, remedy, cause string, args ...any) *Finding

// Alarms returns the problems that a node's status shows, the worst first. The most important words of
// each cause are in capitals.
func Alarms(s *fs.Status) []Finding { return alarms(s, s.Replicas) }

// alarms advises for the replicas that the root directory wants, which may be more than those in the status.
func alarms(s *fs.Status, replicas int) []Finding {
	var r report
	about := func(subject string) alarm {
		return func(k *kind.Kind, remedy, cause string, args ...any) *Finding {
			return r.add(NewFinding(k, subject, fmt.Sprintf(cause, args...), remedy))
		}
	}
	add := about("")
	for _, in := range s.Incidents {
		r.list = append(r.list, incidentFindings(in, s.Quorum)...)
	}
	if !s.Quorum {
		add(kind.NoQuorum, quorumRemedy(s), "NO QUORUM according to node %s: unless other nodes see one, "+
			"nothing can be changed, and this report may be out of date", s.Node)
	}
	if len(s.Differing) > 0 {
		var names []string
		for _, id := range s.Differing {
			names = append(names, string(id))
		}
		add(kind.MetadataDiffers, "start the nodes that are down: with a majority the cluster finds the damaged node by "+
			"itself. Otherwise look for damage in the logs and on the disks of these nodes, stop the damaged one, "+
			"move its metadata directory away, and start it again",
			"METADATA DIFFERS between the nodes %s, and no majority agrees on one version", shorten(names, 4))
	}
	writeAlarms(s, add)
	redundancyAlarms(s, add)
	drainAlarms(s, replicas, about)
	if u := s.Blobs.UnderReplicated; u > 0 {
		remedy := "nothing while the number falls; otherwise start the dead nodes, or add new ones"
		if !s.Quorum {
			remedy = "restore the quorum first: without one nothing is copied"
		}
		add(kind.UnderReplicated, remedy,
			"%s REPLICAS: the cluster copies them if there are enough nodes", printable.Agree(u, "BLOB LACKS", "BLOBS LACK")).
			sized(u)
	} else if n := s.Relocation.Stuck; n > 0 && !r.has(kind.NodeDrained) {
		add(kind.NoPlace, "add nodes, start those that are down, or free space on those that are full",
			"%s FEWER FAILURES than wanted: replicas are on nodes that are dead or being drained, "+
				"and no other node can take these", printable.Agree(n, "BLOB SURVIVES", "BLOBS SURVIVE")).sized(n)
	}
	if s.Repair.IsPaused(s.Time) {
		add(kind.RepairPaused, "run "+theCommand, "REPAIR PAUSED for another %s: lost copies are not replaced",
			s.Repair.PausedUntil.Std().Sub(s.Time.Std()).Round(time.Second)).curedBy("repair", "set", "--pause", "0")
	}
	for _, dir := range s.Restores {
		about(dir)(kind.RestoreUnfinished,
			"if \"dfs restore\" has stopped, run the same command again; to give up, remove that directory",
			"RESTORE UNFINISHED: its files are still in %q", dir)
	}
	mirrorAlarms(s, add)
	backupAlarms(s, about)
	nodeAlarms(s, replicas, about)
	for i := range s.Nodes {
		r.list = append(r.list, flapping(s, s.Nodes[i].ID)...)
	}
	if versions := versions(s); len(versions) > 1 {
		add(kind.Versions, "upgrade all nodes and mounts to the same version, one at a time",
			"VERSIONS DIFFER: %s", strings.Join(versions, "; "))
	}
	for _, f := range s.FailingReceivers {
		about(f.Name)(kind.ReceiverFails, "mend that server, or add the receiver again with the right settings; "+
			theCommand+" tries it at once. The error is: "+f.Error, "ALERTS DO NOT REACH %s", f.Name).
			curedBy("alerts", "test", f.Name)
	}
	mountAlarms(s, about)
	return r.list
}

// quorumRemedy names the missing voters. They must come back with their data, because without a
// quorum no node can be removed or replaced.
func quorumRemedy(s *fs.Status) string {
	voters, alive := s.Electorate()
	if alive > voters/2 {
		return fmt.Sprintf("wait for an election: %d of %d voters are alive; if it takes long, check the network "+
			"between them, and whether \"dfs doctor\" names a voter that runs on a copy", alive, voters)
	}
	var down, lost []string
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case !n.Member || !n.Voter:
		case n.VoteLost:
			lost = append(lost, string(n.ID))
		case n.State != fs.NodeAlive:
			down = append(down, string(n.ID))
		}
	}
	remedy := fmt.Sprintf("%d of %d voters can vote, %d are needed", alive, voters, voters/2+1)
	if len(down) > 0 {
		remedy = fmt.Sprintf("start the nodes that are down, with the data that they had (%s): %s",
			strings.Join(down, ", "), remedy)
	}
	if len(lost) > 0 {
		remedy += fmt.Sprintf("; %s cannot vote, because it has lost its data directory", strings.Join(lost, ", "))
	}
	return remedy + "; if the data of a majority is lost for good, see \"dfs recover\""
}

func marginRemedy(s *fs.Status) string {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Metadata && !n.Voter && n.State == fs.NodeAlive {
			return fmt.Sprintf("nothing, if node %s has just joined or got a new data directory: "+
				"it votes when it has caught up; otherwise start the voters that are down", n.ID)
		}
	}
	return "start the voters that are down, or add nodes"
}

// redundancyAlarms reports too few copies of the data and too few voters.
func redundancyAlarms(s *fs.Status, add alarm) {
	storing := count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Member && n.State == fs.NodeAlive })
	switch {
	case s.CatchingUp():
		add(kind.CatchingUp, "wait a moment, or ask another node", "CATCHING UP: node %s has not applied its log yet", s.Node)
	case s.MinReplicas < s.MinReplicasWanted:
		add(kind.Redundancy, "add nodes",
			"REDUNDANCY BELOW what is wanted: fsync returns with %d of %d copies, because no more nodes store blobs",
			s.MinReplicas, s.MinReplicasWanted).because("fsync").sized(uint64(s.MinReplicasWanted - s.MinReplicas))
	case storing < s.Replicas && !hasWitness(s): // see diagnoseServers
		add(kind.Redundancy, "start or add nodes", "REDUNDANCY BELOW what is wanted: %s alive for %s",
			printable.Agree(storing, "node is", "nodes are"), printable.Plural(s.Replicas, "replica")).
			sized(uint64(s.Replicas - storing))
	}
	switch voters, alive := s.Electorate(); {
	case !s.Quorum || voters <= 1:
	case alive == voters/2+1:
		add(kind.QuorumMargin, marginRemedy(s),
			"NO VOTER TO SPARE: %d of %d voters are alive; if one more fails, there is no quorum", alive, voters).
			sized(uint64(voters - alive))
	case votersWithSpace(s) == voters/2+1 && alive > voters/2:
		add(kind.QuorumMargin, "free space on the disks of the other voters",
			"NO VOTER TO SPARE: %d of %d voters have space; if one more fails, nothing can be written", voters/2+1, voters).
			because("space")
	}
}

func nodeAlarms(s *fs.Status, replicas int, about func(subject string) alarm) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Member {
			continue
		}
		add, l := about(string(n.ID)), &n.Load
		lag := lag(s, n)
		switch {
		case n.State.IsGone() && keepsDropped(s.Incidents, n.ID):
			continue // it must not be replaced before the operator has decided
		case n.State.IsGone():
			cause := "NODE %s is dead"
			if n.State == fs.NodeLeft {
				cause = "NODE %s was stopped"
			}
			remedy, command := downRemedy(s, n, replicas)
			add(kind.NodeDown, remedy, cause, n.ID).curedBy(command...)
			continue
		case n.VoteLost && s.Quorum:
			add(kind.VoteLost, "nothing: within seconds the leader accepts it as a new member, "+
				"and its blobs are copied back; if this takes long, see the node's log",
				"NODE %s HAS A NEW DATA DIRECTORY and does not vote yet", n.ID)
		case n.VoteLost:
			add(kind.VoteLost,
				"start the other voters: when a majority of them is alive, the leader accepts this node as a new member",
				"NODE %s HAS LOST ITS DATA DIRECTORY, and its vote with it", n.ID)
		case n.State == fs.NodeSuspect:
			add(kind.NodeSuspect, "check its machine and network", "NODE %s is suspect: it has not answered for a moment", n.ID)
		case lag > lagMax && !l.MetaFull: // a full node takes no entries
			add(kind.NodeLags, "check its disk and network; if they work, it catches up by itself",
				"NODE %s LAGS: it still has to apply %d log entries", n.ID, lag)
		}
		if l.MetaFull {
			effect, severity := effectOfFullMetadata(s)
			add(kind.MetadataFull, "remove files, free space on that node's disk, or enlarge the disk; "+
				"if that is impossible, stop the node and remove it",
				"NO SPACE FOR METADATA on the disk of node %s: %s", n.ID, effect).Severity = severity
		}
		if l.NarrowLink {
			add(kind.LinkNarrow, "give its network card, its switch port and all other nodes the same MTU (ip link); "+
				"try it with ping -M do -s SIZE. Or the link is extremely slow",
				"LARGE PACKETS ARE LOST between node %s and the others, although small ones pass", n.ID)
		}
		diskAlarms(s, n, add)
	}
}

func votersWithSpace(s *fs.Status) int {
	return count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Member && n.Voter && space.Of(&n.NodeInfo).TakesEntries })
}

func effectOfFullMetadata(s *fs.Status) (string, Severity) {
	switch voters, _ := s.Electorate(); {
	case votersWithSpace(s) <= voters/2:
		return "files cannot be created or written, on all nodes; removing them works while the reserve lasts", Critical
	case !HasHistory(s):
		return "if an older version leads, files can be removed but not created or written", Critical
	}
	return "the others go on without it", Warning
}

// downRemedy advises a removal only if the leader would agree to it.
func downRemedy(s *fs.Status, n *fs.NodeStatus, replicas int) (remedy string, command []string) {
	remedy = fmt.Sprintf("start dfsnode on its machine (%s)", n.Addr)
	if n.Load.MetaFull {
		remedy = "free space on the disk of its data directory, which was full; if the node does not return then, " + remedy
	}
	if !s.Quorum || s.Relocation.AtRiskBytes[0] > 0 {
		return remedy, nil
	}
	remedy += "; if its disk is lost, with an empty data directory; if the node will not come back, "
	others := count(s.Nodes, func(o *fs.NodeStatus) bool { return o != n && isServer(o) })
	if n.Witness || others < max(replicas, s.MinReplicas) {
		remedy += "add another one, and then "
	}
	return remedy + "run " + theCommand, []string{"node", "remove", string(n.ID)}
}

// clusterOf returns the members, as the leader's admission of writes sees them.
func clusterOf(s *fs.Status) space.Cluster {
	c := space.Cluster{Replicas: s.Replicas, MinReplicas: s.MinReplicas}
	for i := range s.Nodes {
		if s.Nodes[i].Member {
			c.Nodes = append(c.Nodes, s.Nodes[i].NodeInfo)
		}
	}
	return c
}

func count(nodes []fs.NodeStatus, matches func(*fs.NodeStatus) bool) (n int) {
	for i := range nodes {
		if matches(&nodes[i]) {
			n++
		}
	}
	return n
}

// lag returns how many log entries a node still has to apply, or 0 if that is unknown. The number
// comes from gossip and may be a few seconds old.
func lag(s *fs.Status, n *fs.NodeStatus) uint64 {
	if n.Applied == 0 || n.Applied > s.Commit {
		return 0
	}
	return s.Commit - n.Applied
}

// versions returns a line for each version in use, with the nodes and mounts that run it.
func versions(s *fs.Status) []string {
	users := map[string][]string{}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && n.Version != "" {
			users[n.Version] = append(users[n.Version], string(n.ID))
		}
	}
	for i := range s.Sessions {
		if m := &s.Sessions[i].Mount; m.Version != "" && !s.Sessions[i].Away {
			users[m.Version] = append(users[m.Version], m.Host+":"+m.Path)
		}
	}
	var list []string
	for version, names := range users {
		list = append(list, fmt.Sprintf("%s on %s", version, shorten(names, 4)))
	}
	slices.Sort(list)
	return list
}

// shorten joins names, but at most limit of them.
func shorten(names []string, limit int) string {
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

func backupAlarms(s *fs.Status, about func(subject string) alarm) {
	for _, b := range s.Backups {
		if b.IsOverdue(s.Time) {
			about(b.Place)(kind.BackupOverdue,
				`start the service or cron job that runs "dfs backup", or read its log; to give the place up, run `+theCommand,
				"BACKUP OVERDUE: no complete one to %q since %s, with one due every %v",
				b.Place, b.Time.Std().Format(time.DateTime), b.Period()).curedBy("backup", "unwatch", b.Place)
		}
	}
}

func mirrorAlarms(s *fs.Status, add alarm) {
	m := &s.Mirror
	if damaged := m.DamagedFiles(); m.Active() && len(damaged) > 0 {
		var paths []string
		for _, f := range damaged {
			paths = append(paths, fmt.Sprintf("%q", f.Path))
		}
		add(kind.MirrorLacksData, `replace or remove these files in the source; the log of "dfs mirror follow" names all`,
			"MIRROR LACKS DATA that is damaged in its source: %s", shorten(paths, 4)).sized(uint64(len(paths)))
	}
	switch {
	case m.Role == fs.MirrorStopped:
		add(kind.MirrorStopped, `to use the mirror's files, run "dfs mirror promote"; to follow again, "dfs mirror resync"`,
			"MIRROR STOPPED: its source may have gone back in time, so the mirror may have the only copy of some files")
	case m.Role == fs.MirrorPromoting || m.Role == fs.MirrorReverting:
		add(kind.PromotionUnfinished, `if "dfs mirror promote" has stopped, run it again`,
			"PROMOTION UNFINISHED: the cluster still refuses writers")
	case m.Lag(s.Time) > m.LagMax():
		add(kind.MirrorBehind, `start "dfs mirror follow", or read its log`,
			"MIRROR BEHIND by %v, with a round every %v", m.Lag(s.Time).Round(time.Second), m.Every)
	}
}
