package node

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

func TestSmallFiles_LeaveTheMetadataOnlyWithAllReplicasAndRoom(t *testing.T) {
	for name, c := range map[string]struct {
		nodes  int
		change func(*fs.NodeStatus)
		want   bool
	}{
		"three nodes":             {3, func(*fs.NodeStatus) {}, true},
		"a single node":           {1, func(*fs.NodeStatus) {}, true},
		"one of three is down":    {3, func(n *fs.NodeStatus) { n.State = fs.NodeDead }, false},
		"one of four is down":     {4, func(n *fs.NodeStatus) { n.State = fs.NodeDead }, true},
		"the trash would go":      {3, func(n *fs.NodeStatus) { n.Load.DiskFreeBytes = 100 << 30 }, false},
		"the metadata is full":    {4, func(n *fs.NodeStatus) { n.Load.MetaFull = true }, false},
		"or nearly so":            {4, func(n *fs.NodeStatus) { n.Load.MetaFreeBytes = 3 << 30 }, false},
		"one of three is drained": {3, func(n *fs.NodeStatus) { n.Draining = true }, false},
		"the third is a witness":  {3, func(n *fs.NodeStatus) { n.Witness, n.Draining, n.Load.ReadOnly = true, true, true }, true},
		"the only one is drained": {1, func(n *fs.NodeStatus) { n.Draining = true }, false},
	} {
		s := &fs.Status{Replicas: 3, Level: state.LevelPacking}
		for range c.nodes {
			info := fs.NodeInfo{State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 1000 << 30, DiskFreeBytes: 500 << 30, MetaFreeBytes: 6 << 30}}
			s.Nodes = append(s.Nodes, fs.NodeStatus{NodeInfo: info, Member: true, Metadata: true, Storing: true})
		}
		c.change(&s.Nodes[0])
		if got := mayPack(s, 100<<30); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
