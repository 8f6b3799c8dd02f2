package diagnosis

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// Doubts returns the nodes whose copies are not known to be there and readable, each with the reason.
// The metadata only claims that copies exist, and a count that is zero before the first count is no evidence.
func Doubts(nodes []NodeAnswer) map[fs.NodeID]string {
	doubts := map[fs.NodeID]string{}
	for i := range nodes {
		if doubt := doubtOf(&nodes[i]); doubt != "" {
			doubts[nodes[i].ID] = fmt.Sprintf("node %s %s", nodes[i].ID, doubt)
		}
	}
	return doubts
}

func doubtOf(n *NodeAnswer) string {
	switch doubt := doubtOfParts(n); {
	case doubt != "":
		return doubt
	case n.Status.Upkeep.Missing > 0:
		return "lacks " + printable.Plural(n.Status.Upkeep.Missing, "replica")
	case n.Status.Upkeep.Whole == 0:
		return "has not yet checked that it has its copies"
	}
	return ""
}

func doubtOfParts(n *NodeAnswer) string {
	switch {
	case n.Err != nil:
		return "does not answer"
	case n.Status.Node != n.ID:
		return "does not answer at its address"
	case hasDisk(n.Status, fs.DiskOpening):
		return "is still opening a disk"
	case hasDisk(n.Status, fs.DiskHangs):
		return "has a disk that hangs"
	case hasSlowLink(n.Status.Probes) || HasNarrowLink(n.Status.Probes):
		return "has a slow link"
	case lacksDataDirectory(n.Status):
		return "cannot write to its data directory"
	}
	return ""
}

func hasDisk(s *fs.Status, state fs.DiskState) bool {
	return slices.ContainsFunc(s.Disks, func(d fs.DiskStatus) bool { return d.State == state })
}

// Departure is the question whether some nodes and disks may stop now, or go for good.
type Departure struct {
	Nodes   []fs.NodeID
	Disks   map[fs.NodeID][]string // paths; those of Nodes do not matter
	ForGood bool
	// AllowsSingle accepts that data is out of reach whose policy asks for one replica. It is not for good.
	AllowsSingle bool
}

// Counter returns what the removal of a node would mean if some copies did not count.
type Counter func(node fs.NodeID, d fs.Doubted) (*fs.Removal, error)

// Objections returns the reasons against a departure; none if it is safe. It calls count last, because that
// reads the records of all blobs of a node.
func (x *Examination) Objections(d *Departure, count Counter) (list []string) {
	if !x.Status.Quorum || x.Status.CatchingUp() {
		return []string{"the cluster has no quorum"}
	}
	d = x.withMetadataDisks(d)
	losing := x.losing(d)
	if list = append(x.objectVoters(d), x.objectWriters(d)...); len(list) > 0 {
		return list
	}
	doubts, damaged := Doubts(x.Nodes), x.onlyDamaged(d)
	maps.DeleteFunc(doubts, func(id fs.NodeID, _ string) bool { return slices.Contains(losing, id) })
	reasons := slices.Sorted(maps.Values(doubts))
	maps.DeleteFunc(doubts, func(id fs.NodeID, _ string) bool { return damaged[id] != nil })
	without := slices.Concat(losing, slices.Sorted(maps.Keys(doubts)))
	isWorking := func(id fs.NodeID) bool { n := x.member(id); return n != nil && !n.State.IsGone() }
	for _, id := range losing {
		others := slices.DeleteFunc(slices.Clone(without), func(other fs.NodeID) bool { return other == id })
		if !HasHistory(x.Status) && slices.ContainsFunc(others, isWorking) { // the leader would count their copies
			return append(reasons, "below feature level 16, only one node can go at a time, and all others must be complete")
		}
		switch r, err := count(id, fs.Doubted{Nodes: others, Copies: damaged}); {
		case err != nil:
			list = append(list, fmt.Sprintf("the blobs of node %s were not counted: %v", id, err))
		case r.Last > 0 && r.Last == r.Single && !d.ForGood:
			if !d.AllowsSingle {
				list = append(list, fmt.Sprintf("node %s has the only copy of %s, as %s wants; to do without these "+
					"meanwhile, give --allow-single-copies", id, printable.Plural(r.Last, "blob"), x.wantsSingleCopies()))
			}
		case r.Last > 0:
			list = append(list, fmt.Sprintf("%s on node %s would have no other copy that is known to be readable",
				printable.Plural(r.Last, "blob"), id))
		}
	}
	if len(list) > 0 {
		list = append(list, reasons...)
	}
	return list
}

// onlyDamaged returns the lost copies of the nodes that are known to have all others. A damaged copy may be
// readable in parts, so nothing is removed for good on this evidence.
func (x *Examination) onlyDamaged(d *Departure) map[fs.NodeID][]fs.BlobID {
	damaged := map[fs.NodeID][]fs.BlobID{}
	for _, n := range x.Nodes {
		if n.Err == nil && len(n.Status.OnlyDamaged) > 0 && doubtOfParts(&n) == "" && !d.ForGood &&
			x.Status.Level >= state.LevelAlerts {
			damaged[n.ID] = n.Status.OnlyDamaged
		}
	}
	return damaged
}

// wantsSingleCopies names the settings that ask for one replica.
func (x *Examination) wantsSingleCopies() string {
	var dirs []string
	for _, tree := range x.Policies {
		if tree.Policy.Replicas == 1 && tree.Path != "" {
			dirs = append(dirs, tree.Path)
		}
	}
	switch {
	case len(dirs) > 0:
		return "the policy of " + shorten(dirs, 4)
	case x.Status.Replicas == 1:
		return "the cluster's default"
	}
	return "a policy, or a former one in the trash or a snapshot,"
}

// withMetadataDisks adds the nodes that cannot run without one of the disks. A node of an older version does
// not say which that is, but calls it "blobs".
func (x *Examination) withMetadataDisks(d *Departure) *Departure {
	all := *d
	all.Nodes = slices.Clone(d.Nodes)
	for id, paths := range d.Disks {
		if n := x.answer(id); n != nil && n.Err == nil && slices.ContainsFunc(n.Status.Disks, func(disk fs.DiskStatus) bool {
			mayHave := x.Status.Level < state.LevelAlerts && path.Base(disk.Path) == "blobs"
			return slices.Contains(paths, disk.Path) && (disk.HasMetadata || mayHave)
		}) {
			all.Nodes = append(all.Nodes, id)
		}
	}
	return &all
}

// losing returns the nodes whose copies a departure affects. The metadata does not say which disk has a copy,
// so one disk counts as all of its node, unless the node does not use it, or it is empty and stays so.
func (x *Examination) losing(d *Departure) []fs.NodeID {
	list := slices.Clone(d.Nodes)
	for id, paths := range d.Disks {
		n := x.answer(id)
		if n == nil || n.Err != nil || slices.ContainsFunc(n.Status.Disks, func(disk fs.DiskStatus) bool {
			isRefilled := disk.State == fs.DiskFailed && doubtOf(n) == ""
			isDrained := disk.State == fs.DiskWorks && disk.Draining && disk.Blobs == 0
			return slices.Contains(paths, disk.Path) && !isRefilled && !isDrained
		}) {
			list = append(list, id)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// objectVoters requires a majority of voters that work and have space. Voters that go for good count
// towards its size, too: a node stops before it is removed, and the removal needs a quorum.
func (x *Examination) objectVoters(d *Departure) []string {
	voters, able, withSpace := votersOf(x.Status), 0, 0
	for _, id := range voters {
		if slices.Contains(d.Nodes, id) || !x.canVote(id) {
			continue
		}
		able++
		if !x.member(id).Load.MetaFull {
			withSpace++
		}
	}
	switch {
	case able <= len(voters)/2:
		return []string{fmt.Sprintf("there would be no quorum: %d of %d voters would work", able, len(voters))}
	case withSpace <= len(voters)/2:
		return []string{fmt.Sprintf("writes would fail: %d of %d voters would have space for metadata", withSpace, len(voters))}
	}
	return nil
}

// canVote reports whether a voter answers, has metadata of its own, and has caught up. It must know the
// same voters as the leader, whose newest configuration may not be committed.
func (x *Examination) canVote(id fs.NodeID) bool {
	a := x.answer(id)
	if a == nil || a.Err != nil || x.member(id).VoteLost || lacksDataDirectory(a.Status) {
		return false
	}
	s := a.Status
	return s.Quorum && !HasNarrowLink(s.Probes) && !s.CatchingUp() && s.Applied > 0 && s.Applied+lagMax >= x.Status.Commit &&
		slices.Equal(votersOf(s), votersOf(x.Status))
}

func votersOf(s *fs.Status) (ids []fs.NodeID) {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && n.Voter {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// objectWriters requires enough nodes for new data. After a removal, the cluster needs fewer.
func (x *Examination) objectWriters(d *Departure) []string {
	rest := *x.Status
	rest.Nodes = slices.DeleteFunc(slices.Clone(rest.Nodes), func(n fs.NodeStatus) bool {
		a := x.answer(n.ID)
		return slices.Contains(d.Nodes, n.ID) || a == nil || a.Err != nil ||
			!slices.ContainsFunc(a.Status.Disks, func(disk fs.DiskStatus) bool {
				return disk.State == fs.DiskWorks && !disk.ReadOnly && !disk.Draining &&
					!slices.Contains(d.Disks[n.ID], disk.Path)
			})
	})
	switch c := clusterOf(&rest); {
	case d.ForGood:
	case c.Writers() < c.MinReplicas:
		return []string{fmt.Sprintf("writes would fail: %s would take data, and %d copies are needed",
			printable.Plural(c.Writers(), "node"), c.MinReplicas)}
	case c.Obstacle(fs.BlobMax) == space.WitnessFull:
		return []string{"writes would fail: the witness has no space to stand in for a server"}
	case c.Obstacle(fs.BlobMax) == space.DisksFull && clusterOf(x.Status).Obstacle(fs.BlobMax) == space.NoObstacle:
		return []string{"writes would fail: the disks of the other nodes are full"}
	}
	return nil
}

func (x *Examination) answer(id fs.NodeID) *NodeAnswer {
	if i := slices.IndexFunc(x.Nodes, func(n NodeAnswer) bool { return n.ID == id }); i >= 0 {
		return &x.Nodes[i]
	}
	return nil
}

func (x *Examination) member(id fs.NodeID) *fs.NodeStatus {
	if x.Status != nil {
		if i := slices.IndexFunc(x.Status.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member }); i >= 0 {
			return &x.Status.Nodes[i]
		}
	}
	return nil
}
