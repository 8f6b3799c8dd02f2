package diagnosis

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
)

const (
	freeShareMin = 0.10 // share of free space below which a disk is nearly full
	// fullInDaysMin leaves time to buy disks.
	fullInDaysMin = 42
)

// writeAlarms asks the rule by which the leader admits writes.
func writeAlarms(s *fs.Status, add alarm) {
	const fail = "WRITES OF FILE DATA FAIL: "
	c := clusterOf(s)
	unheard := count(s.Nodes, func(n *fs.NodeStatus) bool { return n.Member && n.State == fs.NodeUnknown })
	switch obstacle := c.Obstacle(fs.BlobMax); {
	case obstacle == space.TooFewNodes && c.Writers()+unheard < s.MinReplicas:
		add(kind.WritesFail, "start or add nodes, or free space on those that are full", fail+"%s space, %s needed",
			writersInWords(c),
			printable.Agree(s.MinReplicas, "copy is", "copies are"))
	case obstacle == space.WitnessFull && !s.Space.GivesWay:
		remedy, command := spaceRemedy(s, "start the server that is away, or free space on the disk of the witness")
		add(kind.WritesFail, remedy, fail+"a server is away, and the witness is full").because("witness").curedBy(command...)
	case obstacle == space.DisksFull && !s.Space.GivesWay:
		remedy, command := spaceRemedy(s, "remove files, or add disks or nodes")
		add(kind.WritesFail, remedy, fail+"the disks of the servers have no room for %s",
			printable.Plural(max(s.MinReplicas, 1), "copy")).because("full").curedBy(command...)
	case s.Space.FullInDays > 0 && s.Space.FullInDays <= fullInDaysMin:
		add(kind.SpaceRunsOut, `remove files, or add disks or nodes; "dfs growth" shows the figures`,
			"SPACE RUNS OUT in about %s, if the data keeps growing", printable.Plural(int(s.Space.FullInDays), "day")).
			sized(uint64(100 * fullInDaysMin / s.Space.FullInDays))
	}
}

// spaceRemedy adds a hint on snapshots, drains or the trash. The command, if any, frees space.
func spaceRemedy(s *fs.Status, remedy string) (_ string, command []string) {
	lasting, total := s.Snapshots.Manual > 0 || s.Snapshots.Held > 0, s.Blobs.Bytes
	matters := func(bytes uint64) bool { return bytes > 0 && bytes >= total/100 }
	if lasting && matters(s.Snapshots.Bytes+s.Space.TrashBytes) {
		remedy += fmt.Sprintf(`; snapshots that are manual or on hold keep up to %s of changed and deleted files: `+
			`see "dfs snapshot ls"`, humanize.IBytes(s.Snapshots.Bytes+s.Space.TrashBytes))
	}
	isIdle := func(n fs.NodeStatus) bool {
		can := space.Of(&n.NodeInfo)
		return n.Member && can.Role == space.Drained && can.HelpsOut
	}
	if i := slices.IndexFunc(s.Nodes, isIdle); i >= 0 {
		id := string(s.Nodes[i].ID)
		return remedy + "; node " + id + " has space, but is drained: " + theCommand + " ends that",
			[]string{"node", "undrain", id}
	}
	if !lasting && matters(s.Space.TrashBytes) {
		return remedy + "; the trash has " + humanize.IBytes(s.Space.TrashBytes) + ", which " + theCommand + " deletes for good",
			[]string{"trash", "empty", "/"}
	}
	return remedy, nil
}

func diskAlarms(s *fs.Status, n *fs.NodeStatus, add alarm) {
	l, can := &n.Load, space.Of(&n.NodeInfo)
	remedy, command := spaceRemedy(s, "free space on its disk or add nodes")
	if can.Role == space.Witness {
		remedy, command = witnessRemedy(s)
	}
	free := float64(l.DiskFreeBytes) / float64(max(l.DiskTotalBytes, 1))
	switch isWitness := can.Role == space.Witness; {
	case l.ReadOnly && l.DiskTotalBytes == 0:
		add(kind.NoDisk, "mount or replace its disks; dfs node disk ls shows what is wrong with them",
			"NO DISK FOR FILE DATA works on node %s", n.ID)
	case can.Role == space.Drained || l.DiskTotalBytes == 0: // it gets no new blobs in any case, or is opening a disk
	case isWitness && (space.IsFull(l) || space.HasOnlyHeadroom(l)):
		add(kind.DiskFull, remedy, "DISK FULL on witness %s: it has no room for the writes while a server is away", n.ID).
			curedBy(command...)
	case !isWitness && l.ReadOnly:
		add(kind.DiskFull, remedy, "DISK FULL on node %s: it accepts no new blobs", n.ID).curedBy(command...)
	case space.HasOnlyHeadroom(l):
		add(kind.DiskFull, remedy, "DISK FULL on node %s: only small writes still fit", n.ID).curedBy(command...)
	case free < freeShareMin && isWitness:
		add(kind.DiskNearlyFull, remedy, "DISK NEARLY FULL on witness %s: %.0f%% left for the writes while a server is away",
			n.ID, 100*free).sized(uint64(1 / free)).curedBy(command...)
	case free < freeShareMin:
		add(kind.DiskNearlyFull, remedy, "DISK NEARLY FULL on node %s: %.0f%% left for blobs", n.ID, 100*free).
			sized(uint64(1 / free)).curedBy(command...)
	}
}

func witnessRemedy(s *fs.Status) (remedy string, command []string) {
	if c := clusterOf(s); c.NeedsWitness() {
		return spaceRemedy(s, "bring back the server that is away, and the witness gives its data back; "+
			"or free space on its disk")
	}
	return "free space on its disk, or give it a larger one; " +
		"after a server's return, it gives its data back by itself", nil
}

// drainAlarms reports the drains that cannot end, because too few nodes are left.
func drainAlarms(s *fs.Status, replicas int, about func(subject string) alarm) {
	c := clusterOf(s)
	keepers := c.Count(func(a space.Abilities) bool { return a.Keeps })
	for i := range c.Nodes {
		if id := string(c.Nodes[i].ID); space.Of(&c.Nodes[i]).Role == space.Drained && keepers < replicas {
			about(id)(kind.NodeDrained, "add a server, or run "+theCommand,
				"NODE %s IS DRAINED, which leaves %s for %s", id, printable.Plural(keepers, "server"),
				printable.Plural(replicas, "replica")).curedBy("node", "undrain", id)
		}
	}
}

func writersInWords(c space.Cluster) string {
	if c.Writers() == 0 && c.Count(func(a space.Abilities) bool { return a.HelpsOut }) > 0 {
		return "only a witness or a drained node is alive and has"
	}
	return printable.Agree(c.Writers(), "node is alive and has", "nodes are alive and have")
}
