package manage

import (
	"testing"

	"dfs/fs"
)

func TestPolicyChange_NamesEachLossOfRedundancy(t *testing.T) {
	status := &fs.Status{Replicas: 3}
	for _, zone := range []string{"a", "b", "c"} {
		status.Nodes = append(status.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{Zone: zone}, Member: true})
	}
	for _, c := range []struct {
		before, after fs.Policy
		says          string
	}{
		{fs.Policy{}, fs.Policy{Replicas: 1}, "1 replica instead of 3"},
		{fs.Policy{Replicas: 5}, fs.Policy{}, "3 replicas instead of 5"},
		{fs.Policy{Code: "4+3"}, fs.Policy{Code: "off"}, "a form that survives the loss of 2 nodes instead of 3"},
		{fs.Policy{}, fs.Policy{Placement: "a"}, "copies in 1 zone instead of 3"},
		{fs.Policy{Replicas: 1}, fs.Policy{Replicas: 1, Placement: "a"}, ""},
		{fs.Policy{}, fs.Policy{Replicas: 4, Code: "4+3", Compress: "on"}, ""},
	} {
		x := PolicyChange{status: status, before: []fs.Quota{{Path: "/d", Policy: c.before}},
			after: []fs.Quota{{Path: "/d", Policy: c.after}}}
		if got := x.loss("/d/inner"); got != c.says {
			t.Errorf("%+v to %+v: %q, want %q", c.before, c.after, got, c.says)
		}
	}
}
