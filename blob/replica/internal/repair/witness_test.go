package repair

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

func TestBlobOnAWitness_IsNotStuckWhileItsServerIsAway(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(Topology)
		stuck, moves bool
	}{
		"the server is back":    {func(Topology) {}, false, true},
		"it is dead":            {func(t Topology) { t["b"].State, t["b"].takes = fs.NodeDead, false }, false, false},
		"it is full":            {func(t Topology) { t["b"].Load.DiskTotalBytes, t["b"].takes = 1<<40, false }, true, false},
		"it was removed":        {func(t Topology) { delete(t, "b") }, true, false},
		"the witness is dead":   {func(t Topology) { t["w"].State, t["b"].takes = fs.NodeDead, false }, true, false},
		"w is a drained server": {func(t Topology) { t["w"].Witness, t["b"].takes = false, false }, true, false},
	} {
		nodes := newTopology(map[fs.NodeID]string{"a": "", "b": "", "w": "d"})
		for _, n := range nodes {
			n.State = fs.NodeAlive
		}
		nodes["w"].Witness, nodes["w"].Draining = true, true
		c.change(nodes)
		b := state.BlobRecord{Wanted: 2, LiveBytes: 1}
		b.Replicas = []fs.NodeID{"a", "w"}
		if n, err := nodes.assess(state.View{}, &b); err != nil || n.stuck != c.stuck || n.canGo() != c.moves {
			t.Errorf("%s: stuck %v, moves %v, %v", name, n.stuck, n.canGo(), err)
		}
	}
}
