package nodemetrics

import (
	"log/slog"
	"maps"
	"strings"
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

func TestSpace_IsReportedForEachClass(t *testing.T) {
	s := &State{Status: &fs.Status{}, Raft: &fs.RaftStatus{}, Load: fs.Load{Classes: fs.NodeClasses{
		{Class: fs.ClassSSD, TotalBytes: 10, FreeBytes: 3}, {Class: "tape", TotalBytes: 900}}}}
	families, err := New(slog.Default()).Registry("test", func() *State { return s }).Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		if name, ok := strings.CutPrefix(f.GetName(), "dfs_class_"); ok {
			for _, m := range f.GetMetric() {
				label := m.GetLabel()[0]
				got[name+" "+label.GetName()+"="+label.GetValue()] = m.GetGauge().GetValue()
			}
		}
	}
	want := map[string]float64{"total_bytes class=ssd": 10, "free_bytes class=ssd": 3,
		"total_bytes class=tape": 900, "free_bytes class=tape": 0}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
