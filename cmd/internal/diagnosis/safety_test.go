package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// healthy returns the evidence of a sound cluster, in which the first three nodes vote.
func healthy(ids ...fs.NodeID) *Examination {
	s := fs.Status{Cluster: "c", Node: ids[0], Leader: ids[0], Quorum: true, Applied: 9, Commit: 9, Replicas: 3, MinReplicas: 2,
		MinReplicasWanted: 2, Level: state.LevelHistory, Time: fs.Time(24 * time.Hour), Upkeep: fs.Upkeep{Whole: 9},
		Relocation: fs.Relocation{Counted: true}}
	for i, id := range ids {
		s.Nodes = append(s.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: id, State: fs.NodeAlive}, Member: true, Voter: i < 3})
	}
	x := &Examination{Status: &s}
	for _, id := range ids {
		own := s
		own.Node, own.Disks = id, []fs.DiskStatus{{Path: "/1", State: fs.DiskWorks}, {Path: "/2", State: fs.DiskWorks}}
		x.Nodes = append(x.Nodes, NodeAnswer{ID: id, Status: &own})
	}
	return x
}

// blobOn is the Counter of a cluster with one blob.
func blobOn(x *Examination, replicas ...fs.NodeID) Counter {
	return func(node fs.NodeID, d fs.Doubted) (*fs.Removal, error) {
		r := &fs.Removal{Node: node}
		if slices.Contains(replicas, node) && !slices.ContainsFunc(replicas, func(id fs.NodeID) bool {
			return id != node && !slices.Contains(d.Nodes, id) && x.member(id).State.Works()
		}) {
			r.Last = 1
		}
		return r, nil
	}
}

func has(list []Finding, name string) bool {
	return slices.ContainsFunc(list, func(f Finding) bool { return f.Name == name })
}

func names(list []Finding) (all []string) {
	for _, f := range list {
		all = append(all, strings.TrimSpace(f.Name+" "+f.Subject))
	}
	return all
}

// doubts are the ways in which the copies of a node may be absent, with the finding that says so.
var doubts = map[string]func(*NodeAnswer){
	"node-silent e":      func(n *NodeAnswer) { n.Err, n.Status = fs.ErrTimeout, nil },
	"disk-opening e:/1":  func(n *NodeAnswer) { n.Status.Disks[0].State, n.Status.Upkeep.Whole = fs.DiskOpening, 0 },
	"disk-hangs e:/1":    func(n *NodeAnswer) { n.Status.Disks[0].State = fs.DiskHangs },
	"replicas-missing e": func(n *NodeAnswer) { n.Status.Upkeep.Missing = 1 },
	"copies-unknown e":   func(n *NodeAnswer) { n.Status.Upkeep.Whole = 0 },
}

func TestCopiesInDoubt_AreAFindingAndKeepTheOtherCopy(t *testing.T) {
	for finding, spoil := range doubts {
		for _, level := range []uint64{state.LevelHistory - 1, state.LevelHistory} {
			x := healthy("a", "b", "c", "d", "e")
			x.Status.Level = level
			d := &Departure{Nodes: []fs.NodeID{"d"}, ForGood: true}
			if found, objections := x.Findings(), x.Objections(d, blobOn(x, "d", "e")); len(found)+len(objections) > 0 {
				t.Fatal(found, objections)
			}
			spoil(x.answer("e"))
			if got := names(x.Findings()); !slices.Equal(got, []string{finding}) {
				t.Errorf("the findings are %q, want %s", got, finding)
			}
			if got := x.Objections(d, blobOn(x, "d", "e")); !strings.Contains(fmt.Sprint(got), "node e ") {
				t.Errorf("with %s at level %d, the objections are %q", finding, level, got)
			}
			if got := x.Objections(d, blobOn(x, "c", "d", "e")); len(got) > 0 && level == state.LevelHistory {
				t.Errorf("with %s and a third copy, the objections are %q", finding, got)
			}
		}
	}
}

func TestObjections_ProtectQuorumWritesAndData(t *testing.T) {
	nodes := func(ids ...fs.NodeID) Departure { return Departure{Nodes: ids} }
	disk := Departure{Disks: map[fs.NodeID][]string{"d": {"/1"}, "e": {"/1"}}}
	for name, c := range map[string]struct {
		Departure
		change func(*Examination)
		want   string
	}{
		"one voter":            {nodes("a"), nil, ""},
		"two voters":           {nodes("a", "b"), nil, "no quorum"},
		"beside a lagging one": {nodes("a"), func(x *Examination) { x.Status.Commit, x.answer("b").Status.Applied = 9999, 9999 }, "no quorum"},
		"beside a full one":    {nodes("a"), func(x *Examination) { x.member("b").Load.MetaFull = true }, "space for metadata"},
		"the full one":         {nodes("b"), func(x *Examination) { x.member("b").Load.MetaFull = true }, ""},
		"one of two for good":  {Departure{Nodes: []fs.NodeID{"b"}, ForGood: true}, func(x *Examination) { x.member("c").Voter = false }, "no quorum"},
		"the disk with space": {Departure{Disks: map[fs.NodeID][]string{"a": {"/1"}}}, func(x *Examination) {
			x.Status.MinReplicas, x.answer("a").Status.Disks[1].ReadOnly = 5, true
		}, "writes would fail"},
		"beside an emptied one": {nodes("a"), func(x *Examination) { x.answer("b").Status.Applied = 0 }, "no quorum"},
		"during a promotion":    {nodes("a"), func(x *Examination) { x.answer("b").Status.Nodes = x.Status.Nodes[:2] }, "no quorum"},
		"without a quorum":      {nodes("d"), func(x *Examination) { x.Status.Quorum = false }, "no quorum"},
		"both copies":           {nodes("d", "e"), nil, "no other copy"},
		"disks of both copies":  {disk, nil, "no other copy"},
		"one of them drained":   {disk, func(x *Examination) { x.answer("e").Status.Disks[0].Draining = true }, ""},
		"one of them refilled":  {disk, func(x *Examination) { x.answer("e").Status.Disks[0].State = fs.DiskFailed }, ""},
		"too many for a commit": {nodes("a", "d"), func(x *Examination) { x.Status.MinReplicas = 4 }, "writes would fail"},
	} {
		x := healthy("a", "b", "c", "d", "e")
		if c.change != nil {
			c.change(x)
		}
		if got := strings.Join(x.Objections(&c.Departure, blobOn(x, "d", "e")), "; "); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the objections are %q, want %q", name, got, c.want)
		}
	}
}

func TestAcceptance_QuietsOneSubjectUntilItsEnd(t *testing.T) {
	x := healthy("a", "b", "c", "d", "e")
	s := x.Status
	s.Replicas, s.Nodes[3].State, s.Nodes[4].State = 2, fs.NodeDead, fs.NodeDead
	s.Standing = fs.Standing{{Kind: fs.HistoryAccepted, Name: "redundancy", Subject: "replicas"},
		{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: "d", Until: s.Time + 1}}
	if got := names(x.Findings()); !slices.Equal(got, []string{"node-down e"}) {
		t.Errorf("the findings are %q", got)
	}
	s.Time++
	if got := names(x.Findings()); !slices.Equal(got, []string{"node-down d", "node-down e"}) {
		t.Errorf("after the maintenance, the findings are %q", got)
	}
}

func TestDrainingNode_CountsForWrites(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Nodes[1].State = fs.NodeDead
	x.Status.Nodes[2].Draining, x.Status.Nodes[2].Load = true, fs.Load{ReadOnly: true, DiskTotalBytes: 2 << 30, DiskFreeBytes: 1 << 30}
	if got := x.Findings(); has(got, "writes-fail") {
		t.Errorf("the findings are %q", names(got))
	}
}

func TestNodeThatKeepsStarting_FlapsUntilItIsCalm(t *testing.T) {
	x := healthy("a", "b", "c")
	for range failuresMin {
		if got := x.Findings(); len(got) > 0 {
			t.Fatal(got)
		}
		x.Status.Time += fs.Time(10 * time.Second)
		x.Status.Standing = append(x.Status.Standing, fs.HistoryEntry{Time: x.Status.Time, Kind: fs.HistoryChange, Name: fs.NameNodeStarted, Subject: "b"})
	}
	if got := names(x.Findings()); !slices.Equal(got, []string{"node-flaps b"}) {
		t.Errorf("the findings are %q", got)
	}
	if x.Status.Time += fs.Time(2 * time.Minute); len(x.Findings()) > 0 {
		t.Error(x.Findings())
	}
}

func TestReady_WaitsForDisks(t *testing.T) {
	s := healthy("a", "b", "c").Nodes[1].Status
	if err := Ready(s); err != nil {
		t.Error(err)
	}
	if s.Disks[1].State = fs.DiskOpening; Ready(s) == nil {
		t.Error("a node is ready while it opens a disk")
	}
}
