package diagnosis

import (
	"slices"
	"testing"

	"dfs/fs"
)

func TestPolicyAt_TakesEachSettingFromTheInnermostDirectory(t *testing.T) {
	trees := []fs.Quota{{Path: "/", Policy: fs.Policy{Code: "4+2"}}, {Path: "/a", Policy: fs.Policy{Replicas: 5, Placement: "x"}},
		{Path: "/a/b", Policy: fs.Policy{Replicas: 1}}}
	for dir, want := range map[string]AppliedPolicy{
		"/":   {Policy: fs.Policy{Code: "4+2"}, CodeFrom: "/"},
		"/ab": {Policy: fs.Policy{Code: "4+2"}, CodeFrom: "/"},
		"/a": {Policy: fs.Policy{Replicas: 5, Code: "4+2", Placement: "x"}, ReplicasFrom: "/a", CodeFrom: "/",
			PlacementFrom: "/a"},
		"/a/b/c": {Policy: fs.Policy{Replicas: 1, Code: "4+2", Placement: "x"}, ReplicasFrom: "/a/b", CodeFrom: "/",
			PlacementFrom: "/a"},
	} {
		if got := PolicyAt(trees, dir); got != want {
			t.Errorf("%s: %+v, want %+v", dir, got, want)
		}
	}
}

func TestUnmetPolicies_SaysWhatTheNodesCannotDo(t *testing.T) {
	s := &fs.Status{Replicas: 3}
	for _, zone := range []string{"a", "a", "b", "b", "b"} {
		s.Nodes = append(s.Nodes, fs.NodeStatus{Member: true, NodeInfo: fs.NodeInfo{Zone: zone, State: fs.NodeAlive}})
	}
	for p, want := range map[fs.Policy][]string{
		{}:                            nil,
		{Replicas: 5}:                 nil,
		{Placement: "b"}:              nil,
		{Placement: "a"}:              {"policy-replicas"},
		{Placement: "a", Replicas: 2}: nil,
		{Code: "3+2"}:                 {"policy-code"}, // zone b would get three blobs
		{Code: "2+2"}:                 nil,
		{Code: "3+2", Replicas: 1}:    nil,
		{Code: "4+2"}:                 {"policy-code"},
		{Code: "2+1"}:                 {"policy-code"},
		{Code: "2+1", Replicas: 2}:    {"policy-code"},
		{Code: "2+1", Replicas: 2, Placement: "b"}: nil,
		{Code: "3+2", Placement: "a"}:              {"policy-replicas", "policy-code"},
		{Code: "off", Placement: "a,b"}:            nil,
		{Replicas: 4, Placement: "b"}:              {"policy-replicas"},
		{Replicas: 4, Placement: "other"}:          {"policy-replicas"},
	} {
		var got []string
		for _, f := range UnmetPolicies(s, []fs.Quota{{Path: "/d", Policy: p}}, "/d") {
			got = append(got, f.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%+v: %q, want %q", p, got, want)
		}
	}
}
