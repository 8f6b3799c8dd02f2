package diagnosis

import (
	"slices"
	"strings"
	"testing"

	"dfs/fs"
)

func TestJudge_SaysWhenTheZonesCannotHoldTheCodeOfTheNodes(t *testing.T) {
	for _, c := range []struct {
		zones, code string
		root        fs.Policy
		codedBytes  uint64
		warns       bool
	}{
		{zones: "aaabbc", code: "4+2", warns: true},
		{zones: "aaabbc", code: "4+2", codedBytes: 1, warns: true},
		{zones: "aaabbc"},
		{zones: "aaabbc", code: "3+3"},
		{zones: "aabbcc", code: "4+2"},
		{zones: "aaaaaa", code: "4+2"},
		{zones: "abc", code: "4+2"},
		{zones: "aaabbc", code: "4+2", root: fs.Policy{Code: "off"}},
		{zones: "aaabbc", code: "4+2", root: fs.Policy{Replicas: 1}},
		{zones: "aaaaaab", code: "4+2", root: fs.Policy{Placement: "a"}},
	} {
		s := &fs.Status{Cluster: "c", Node: "n", Leader: "n", Quorum: true, Replicas: 3,
			Upkeep: fs.Upkeep{Code: c.code}, Blobs: fs.BlobsStatus{CodedBytes: c.codedBytes}}
		for _, zone := range c.zones {
			s.Nodes = append(s.Nodes, fs.NodeStatus{Member: true, NodeInfo: fs.NodeInfo{Zone: string(zone), State: fs.NodeAlive}})
		}
		s.Nodes[0].State = fs.NodeDead // that makes no difference
		list := (&Examination{Status: s, Policies: []fs.Quota{{Path: "/", Policy: c.root}}}).Judge()
		i := slices.IndexFunc(list, func(f Finding) bool { return f.Name == "code-zones" })
		if c.warns != (i >= 0) || c.warns && strings.Contains(list[i].Remedy, "may be lost") != (c.codedBytes > 0) {
			t.Errorf("%+v: %+v", c, list)
		}
	}
}
