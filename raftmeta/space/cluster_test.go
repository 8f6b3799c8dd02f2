package space

import (
	"testing"

	"dfs/fs"
)

const gib = 1 << 30

func TestCluster_CountsWhatCanBeWritten(t *testing.T) {
	node := func(free uint64) fs.NodeInfo {
		return fs.NodeInfo{State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 100 * gib, DiskFreeBytes: free * gib}}
	}
	drained, dead, failing := node(90), node(90), node(90)
	drained.Draining, dead.State, failing.Load.ReadOnly = true, fs.NodeDead, true
	for name, c := range map[string]struct {
		nodes []fs.NodeInfo
		free  int64
		known bool
	}{
		"four equal nodes":        {[]fs.NodeInfo{node(6), node(6), node(6), node(6)}, 8, true},
		"one is very large":       {[]fs.NodeInfo{node(6), node(6), node(6), node(90)}, 9, true},
		"some take nothing":       {[]fs.NodeInfo{node(6), node(6), node(6), drained, dead, failing}, 6, true},
		"one of three is full":    {[]fs.NodeInfo{node(6), node(9), node(0)}, 6, true},
		"two of three are full":   {[]fs.NodeInfo{node(90), node(0), node(0)}, 0, true},
		"too few work":            {[]fs.NodeInfo{node(6), dead, failing}, 6, false},
		"one is opening its disk": {[]fs.NodeInfo{node(6), node(6), {State: fs.NodeAlive}}, 6, false},
	} {
		nodes := Cluster{Nodes: c.nodes, Replicas: 3, MinReplicas: 2}
		if free := nodes.Free(Empty); free != c.free*gib || nodes.IsKnown() != c.known {
			t.Errorf("%s: %d bytes, known %v; want %d GiB, %v", name, free, nodes.IsKnown(), c.free, c.known)
		}
	}
}

func TestShortage_BeginsWhenWritersDependOnTheFullNodes(t *testing.T) {
	node := func(s fs.NodeState, free uint64, readOnly bool) fs.NodeInfo {
		return fs.NodeInfo{State: s, Load: fs.Load{DiskTotalBytes: 100 * gib, DiskFreeBytes: free * gib, ReadOnly: readOnly}}
	}
	good, full := node(fs.NodeAlive, 50, false), node(fs.NodeAlive, 1, false)
	dead, failing := node(fs.NodeDead, 50, false), node(fs.NodeAlive, 50, true)
	for name, c := range map[string]struct {
		nodes []fs.NodeInfo
		short bool
	}{
		"one of three is full":               {[]fs.NodeInfo{good, good, full}, true},
		"one of four is full":                {[]fs.NodeInfo{good, good, good, full}, false},
		"another one restarts":               {[]fs.NodeInfo{good, good, dead, full}, false},
		"too few are left for writes":        {[]fs.NodeInfo{good, dead, dead, full, full}, true},
		"the disks of the others are broken": {[]fs.NodeInfo{good, failing, failing, full}, true},
		"none is full":                       {[]fs.NodeInfo{good, dead, dead}, false},
	} {
		if got := (Cluster{c.nodes, 3, 2}).Shortage(LeftByTrash, false); got.Bytes > 0 != c.short {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
