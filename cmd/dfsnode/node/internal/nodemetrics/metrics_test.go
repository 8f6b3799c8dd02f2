package nodemetrics

import (
	"maps"
	"testing"

	"dfs/fs"
)

func TestFollowerLag_IsReportedOnlyByTheLeader(t *testing.T) {
	s := &fs.RaftStatus{Node: "a", Leader: "a", Last: 100, Servers: []fs.RaftServer{{ID: "a", Last: 100},
		{ID: "b", Last: 40, ContactMillis: 20},
		{ID: "ahead", Last: 101, ContactMillis: 20}, {ID: "silent", Last: 7, ContactMillis: 60_000},
		{ID: "unknown", ContactMillis: -1}}}
	if got, want := followerLags(s), map[fs.NodeID]uint64{"b": 60, "ahead": 0}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.Leader = "b"
	if got := followerLags(s); len(got) != 0 {
		t.Errorf("a follower tells %v", got)
	}
}
