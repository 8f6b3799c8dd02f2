package peers

import (
	"fmt"
	"slices"
	"testing"

	"dfs/cluster"
	"dfs/fs"
)

func TestSearchForTheLeader_AsksNoStorageNodes(t *testing.T) {
	member := func(addr string, applied uint64) cluster.Member {
		return cluster.Member{NodeInfo: fs.NodeInfo{Addr: addr}, Applied: applied}
	}
	members := []cluster.Member{member("storage:1", 0), member("holder:1", 7), member("storage:2", 0), member("holder:2", 9)}
	if got := mayLead(members); !slices.Equal(got, []string{"holder:1", "holder:2"}) {
		t.Errorf("nodes look for the leader at %q", got)
	}
	if got := mayLead([]cluster.Member{members[0], members[2]}); len(got) != 2 {
		t.Errorf("if gossip has not said yet who has the metadata, nodes look for the leader at %q, want all members", got)
	}
}

func TestMetadataPeers_AreThoseOfTheSameZoneFirst(t *testing.T) {
	var first []string
	for i := range 20 {
		var peers []cluster.Member
		for j := range 6 {
			peers = append(peers, cluster.Member{NodeInfo: fs.NodeInfo{ID: fs.NodeID(fmt.Sprint("m", j)),
				Zone: []string{"east", "west"}[j%2]}})
		}
		got := sortPeers(peers, fs.NodeID(fmt.Sprint("n", i)), "west")
		if slices.ContainsFunc(got[:3], func(m cluster.Member) bool { return m.Zone != "west" }) {
			t.Errorf("%+v", got)
		}
		first = append(first, string(got[0].ID))
	}
	slices.Sort(first)
	if first = slices.Compact(first); len(first) != 3 {
		t.Errorf("20 nodes ask only %v first", first)
	}
}
