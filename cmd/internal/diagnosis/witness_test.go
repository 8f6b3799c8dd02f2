package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
)

// witnessed returns the evidence of the servers a and b, and the witness w.
func witnessed() *Examination {
	x := healthy("a", "b", "w")
	x.Status.Replicas = 2
	x.member("w").NodeInfo = fs.NodeInfo{ID: "w", State: fs.NodeAlive, Witness: true, Draining: true,
		Load: fs.Load{DiskTotalBytes: 10 << 30, DiskFreeBytes: 5 << 30, ReadOnly: true}}
	return x
}

func TestWitness_HasOnlyTrueFindings(t *testing.T) {
	kill := func(id fs.NodeID) func(*Examination) {
		return func(x *Examination) { x.member(id).State, x.answer(id).Err = fs.NodeDead, fs.ErrUnavailable }
	}
	leave := func(bytes uint64) func(*Examination) {
		return func(x *Examination) { x.member("w").Load.DiskFreeBytes = bytes }
	}
	formedWithThree := func(x *Examination) { x.Status.Replicas = 3 }
	policy := func(x *Examination) { x.Policies = []fs.Quota{{Path: "/", Policy: fs.Policy{Replicas: 2}}} }
	thirdServer := func(x *Examination) {
		x.Status.Nodes = append(x.Status.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{ID: "c", State: fs.NodeAlive}, Member: true})
	}
	type changes []func(*Examination)
	for name, c := range map[string]struct {
		changes
		want, says string
	}{
		"all work":                      {nil, "", ""},
		"the witness is down":           {changes{kill("w")}, "node-down w, quorum-margin", ""},
		"a server is down":              {changes{kill("b")}, "node-down b, quorum-margin, redundancy", "1 of 2 servers"},
		"the witness is nearly full":    {changes{leave(500 << 20)}, "disk-nearly-full w", ""},
		"the witness is full":           {changes{leave(20 << 20)}, "disk-full w", "while a server is away"},
		"and a server is down":          {changes{leave(20 << 20), kill("b")}, "disk-full w, node-down b, quorum-margin, redundancy, writes-fail", ""},
		"formed with three replicas":    {changes{formedWithThree}, "redundancy", "dfs policy set / --replicas 2"},
		"and given a policy":            {changes{formedWithThree, policy}, "", ""},
		"and the witness is down":       {changes{formedWithThree, policy, kill("w")}, "node-down w, quorum-margin", ""},
		"a third server could keep one": {changes{thirdServer}, "redundancy replicas", ""},
		"a server was removed":          {changes{func(x *Examination) { x.member("b").Member, x.member("b").Voter = false, false }}, "quorum-margin, redundancy, redundancy replicas", "add a server"},
	} {
		x := witnessed()
		for _, change := range c.changes {
			change(x)
		}
		found := x.Findings()
		if got := strings.Join(slices.Sorted(slices.Values(names(found))), ", "); got != c.want || !strings.Contains(fmt.Sprint(found), c.says) {
			t.Errorf("%s: the findings are %v, want %q with %q", name, found, c.want, c.says)
		}
	}
}

func TestWitness_LetsAnyOneNodeStopWhileItHasRoom(t *testing.T) {
	x := witnessed()
	mayStop := func(ids ...fs.NodeID) bool {
		return len(x.Objections(&Departure{Nodes: ids}, blobOn(x, "a", "b"))) == 0
	}
	if !mayStop("a") || !mayStop("b") || !mayStop("w") || mayStop("a", "w") {
		t.Errorf("a: %v, b: %v, w: %v, a and w: %v", mayStop("a"), mayStop("b"), mayStop("w"), mayStop("a", "w"))
	}
	if x.member("w").Load.DiskFreeBytes = 20 << 20; mayStop("a") || !mayStop("w") {
		t.Errorf("with a full witness, a: %v, w: %v", mayStop("a"), mayStop("w"))
	}
}
