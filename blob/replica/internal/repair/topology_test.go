package repair

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// newTopology returns the nodes of a test. Each is described by its zone and a letter: k keeps its
// replicas but takes none, d is dead, f is fuller than the others, e is emptier.
func newTopology(nodes map[fs.NodeID]string) Topology {
	s := Topology{}
	for id, what := range nodes {
		n := &member{NodeInfo: fs.NodeInfo{ID: id}, keeps: true, takes: true}
		for _, r := range what {
			switch r {
			case 'k':
				n.takes = false
			case 'd':
				n.keeps, n.takes = false, false
			case 'f':
				n.excess = 1000
			case 'e':
				n.excess = -1000
			default:
				n.Zone = string(r)
			}
		}
		s[id] = n
	}
	return s
}

// Three replicas are wanted.
func TestTopology_Next(t *testing.T) {
	for name, c := range map[string]struct {
		nodes        map[fs.NodeID]string
		on           []fs.NodeID
		copyTo, drop []fs.NodeID
	}{
		"all is well": {map[fs.NodeID]string{"a": "", "b": "", "c": "", "x": ""},
			[]fs.NodeID{"a", "b", "c"}, nil, nil},
		"one is missing": {map[fs.NodeID]string{"a": "", "b": "", "x": ""}, []fs.NodeID{"a", "b"},
			[]fs.NodeID{"x"}, nil},
		"no node takes the missing one": {map[fs.NodeID]string{"a": "", "b": "", "x": "k"},
			[]fs.NodeID{"a", "b"}, nil, nil},
		"one is dead": {map[fs.NodeID]string{"a": "", "b": "", "c": "d", "x": ""},
			[]fs.NodeID{"a", "b", "c"}, []fs.NodeID{"x"}, []fs.NodeID{"c"}},
		"one is dead, and no node takes it": {map[fs.NodeID]string{"a": "", "b": "", "c": "d"},
			[]fs.NodeID{"a", "b", "c"}, nil, nil},
		"two are dead": {map[fs.NodeID]string{"a": "", "b": "d", "c": "d", "x": "", "y": ""},
			[]fs.NodeID{"a", "b", "c"}, []fs.NodeID{"x", "y"}, nil},
		"the dead one has been replaced": {map[fs.NodeID]string{"a": "", "b": "", "c": "d", "x": ""},
			[]fs.NodeID{"a", "b", "c", "x"}, nil, []fs.NodeID{"c"}},
		"one too many": {map[fs.NodeID]string{"a": "", "b": "f", "c": "", "x": ""},
			[]fs.NodeID{"a", "b", "c", "x"}, nil, []fs.NodeID{"b"}},
		"one too many, in zones": {map[fs.NodeID]string{"a": "1", "b": "2f", "c": "3", "x": "1"},
			[]fs.NodeID{"a", "b", "c", "x"}, nil, []fs.NodeID{"x"}},
		"two in one zone": {map[fs.NodeID]string{"a": "1", "b": "1", "c": "2", "x": "2", "y": "3"},
			[]fs.NodeID{"a", "b", "c"}, []fs.NodeID{"y"}, []fs.NodeID{"b"}},
		"two in one zone, and no other zone": {map[fs.NodeID]string{"a": "1", "b": "1", "c": "2", "x": "2"},
			[]fs.NodeID{"a", "b", "c"}, nil, nil},
		"missing in the third zone": {map[fs.NodeID]string{"a": "1", "b": "2", "x": "1", "y": "3", "z": "2"},
			[]fs.NodeID{"a", "b"}, []fs.NodeID{"y"}, nil},
		"one on a full node": {map[fs.NodeID]string{"a": "", "b": "f", "c": "", "x": "e", "y": ""},
			[]fs.NodeID{"a", "b", "c"}, []fs.NodeID{"x"}, []fs.NodeID{"b"}},
		"on a full node, but in its own zone": {map[fs.NodeID]string{"a": "1", "b": "2f", "c": "3", "x": "1e"},
			[]fs.NodeID{"a", "b", "c"}, nil, nil},
		"the emptier node is in the same zone": {map[fs.NodeID]string{"a": "1", "b": "2f", "c": "3", "x": "2e"},
			[]fs.NodeID{"a", "b", "c"}, []fs.NodeID{"x"}, []fs.NodeID{"b"}},
		"removed nodes do not count": {map[fs.NodeID]string{"a": "", "b": "", "x": ""},
			[]fs.NodeID{"a", "b", "gone"}, []fs.NodeID{"x"}, []fs.NodeID{"gone"}},
	} {
		s := newTopology(c.nodes)
		r := &state.BlobRecord{Wanted: 3}
		r.Replicas = c.on
		step := s.next(r, nil)
		slices.Sort(step.copyTo)
		if !slices.Equal(step.copyTo, c.copyTo) || !slices.Equal(step.remove, c.drop) {
			t.Errorf("%s: copy to %v and remove %v; want %v and %v", name, step.copyTo, step.remove, c.copyTo, c.drop)
		}
	}
}

// Two replicas are wanted in the zones 1 and 2.
func TestTopology_NextInTheZonesOfAPolicy(t *testing.T) {
	all := map[fs.NodeID]string{"a": "1", "b": "1", "c": "2", "x": "3", "y": "3", "z": "3"}
	for name, c := range map[string]struct {
		without      []fs.NodeID // nodes that the cluster does not have
		on           []fs.NodeID
		copyTo, drop []fs.NodeID
	}{
		"all is well":                       {nil, []fs.NodeID{"a", "c"}, nil, nil},
		"one is missing":                    {nil, []fs.NodeID{"a"}, []fs.NodeID{"c"}, nil},
		"one is elsewhere":                  {nil, []fs.NodeID{"a", "x"}, []fs.NodeID{"c"}, []fs.NodeID{"x"}},
		"both are elsewhere":                {nil, []fs.NodeID{"x", "y"}, []fs.NodeID{"a", "b", "c"}, []fs.NodeID{"y"}},
		"too many":                          {nil, []fs.NodeID{"a", "c", "x", "y"}, nil, []fs.NodeID{"y", "x"}},
		"too many, and most elsewhere":      {nil, []fs.NodeID{"a", "x", "y", "z"}, nil, []fs.NodeID{"z", "y"}},
		"two in one of the zones":           {nil, []fs.NodeID{"a", "b"}, []fs.NodeID{"c"}, []fs.NodeID{"b"}},
		"missing, and no node in the zones": {[]fs.NodeID{"b", "c"}, []fs.NodeID{"a"}, []fs.NodeID{"x", "y", "z"}, nil},
		"elsewhere, as there is no other":   {[]fs.NodeID{"b", "c"}, []fs.NodeID{"a", "x"}, nil, nil},
	} {
		s := newTopology(all)
		for _, id := range c.without {
			delete(s, id)
		}
		r := &state.BlobRecord{Wanted: 2, Policy: fs.Policy{Placement: "1,2"}}
		r.Replicas = c.on
		step := s.next(r, nil)
		slices.Sort(step.copyTo)
		if !slices.Equal(step.copyTo, c.copyTo) || !slices.Equal(step.remove, c.drop) {
			t.Errorf("%s: copy to %v and remove %v; want %v and %v", name, step.copyTo, step.remove, c.copyTo, c.drop)
		}
	}
}

func TestSurplus_LeavesAReplicaInEachZone(t *testing.T) {
	s := newTopology(map[fs.NodeID]string{"a": "1f", "b": "1f", "c": "2", "d": "2"})
	r := &state.BlobRecord{Wanted: 2}
	r.Replicas = []fs.NodeID{"a", "b", "c", "d"}
	if remove := s.next(r, nil).remove; len(remove) != 2 || s[remove[0]].Zone == s[remove[1]].Zone {
		t.Errorf("the replicas on %v are removed", remove)
	}
}

func TestTopology_KeyChangesWithTheZoneOfANode(t *testing.T) {
	s := newTopology(map[fs.NodeID]string{"a": "1", "b": "2"})
	before := s.key()
	if s["b"].Zone = "1"; s.key() == before {
		t.Error("the key is the same, so no survey spreads the replicas again")
	}
}

// The shares of two zones say nothing about a move between them. Such a move could go back and forth for ever.
func TestBalancing_ByZoneKeepsReplicasInTheirZone(t *testing.T) {
	r := &state.BlobRecord{BlobInfo: fs.BlobInfo{Length: 10, Replicas: []fs.NodeID{"full", "other", "there"}}, Wanted: 3}
	for byZone, want := range map[bool][]fs.NodeID{false: {"full"}, true: {"there"}} {
		nodes := newTopology(map[fs.NodeID]string{"full": "1", "other": "1", "there": "2", "empty": "2"})
		for _, n := range nodes {
			n.State, n.Load = fs.NodeAlive, fs.Load{DiskTotalBytes: 2000, DiskFreeBytes: 1000}
		}
		new(balancer).plan(nodes, map[fs.NodeID]int64{"full": 900, "other": 100, "there": 500}, byZone)
		if got := nodes.next(r, nil).remove; !slices.Equal(got, want) {
			t.Errorf("by zone %v: the empty node gets the replica of %v, want %v", byZone, got, want)
		}
	}
}

// The node was down an hour ago, has worked since, and is down again. Its replicas count for ten minutes.
func TestMember_KeepsItsReplicasOnlyDuringAShortOrAnnouncedOutage(t *testing.T) {
	for name, c := range map[string]struct {
		earlier            time.Duration // recent outages in the history
		maintained, drains bool
		keeps              bool
	}{
		"a short outage":             {keeps: true},
		"many short outages":         {earlier: 10 * time.Minute},
		"maintenance":                {earlier: 10 * time.Minute, maintained: true, keeps: true},
		"a drain during maintenance": {maintained: true, drains: true},
	} {
		now := time.Now()
		standing := fs.Standing{{Kind: fs.HistoryEnded, Name: fs.NameNodeDown, Subject: "a",
			Time: fs.TimeOf(now.Add(-c.earlier)), Until: fs.TimeOf(now)}}
		if c.maintained {
			standing = append(standing, fs.HistoryEntry{Kind: fs.HistoryAccepted, Name: fs.NameMaintenance, Subject: "a"})
		}
		n := &member{downSince: now.Add(-time.Hour)}
		for _, s := range []fs.NodeState{fs.NodeAlive, fs.NodeDead} {
			n.update(fs.NodeInfo{ID: "a", State: s, Draining: c.drains}, 10*time.Minute, standing)
		}
		if n.keeps != c.keeps {
			t.Errorf("%s: its replicas count: %t", name, n.keeps)
		}
	}
}
