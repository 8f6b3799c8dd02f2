package space

import (
	"math"
	"testing"

	"dfs/fs"
)

func TestWitness_TakesWritesOnlyWhileAServerIsAway(t *testing.T) {
	const unlimited = math.MaxInt64
	for name, c := range map[string]struct {
		change func(a, b, w *fs.NodeInfo)
		takes  bool
		room   int64
	}{
		"all work":               {func(a, b, w *fs.NodeInfo) {}, false, unlimited},
		"a server is suspect":    {func(a, b, w *fs.NodeInfo) { b.State = fs.NodeSuspect }, false, unlimited},
		"a server is full":       {func(a, b, w *fs.NodeInfo) { b.Load.DiskFreeBytes, b.Load.ReadOnly = 0, true }, false, unlimited},
		"a server is dead":       {func(a, b, w *fs.NodeInfo) { b.State = fs.NodeDead }, true, gib},
		"a server has no disk":   {func(a, b, w *fs.NodeInfo) { b.Load = fs.Load{ReadOnly: true} }, true, gib},
		"a server is drained":    {func(a, b, w *fs.NodeInfo) { b.Draining = true }, true, gib},
		"the witness is full":    {func(a, b, w *fs.NodeInfo) { b.State, w.Load.DiskFreeBytes, w.Load.ReadOnly = fs.NodeDead, 0, true }, false, 0},
		"the witness is broken":  {func(a, b, w *fs.NodeInfo) { b.State, w.Load = fs.NodeDead, fs.Load{ReadOnly: true} }, false, unlimited},
		"it is a drained server": {func(a, b, w *fs.NodeInfo) { b.State, w.Witness = fs.NodeDead, false }, false, unlimited},
	} {
		server := fs.NodeInfo{State: fs.NodeAlive, Load: fs.Load{DiskTotalBytes: 100 * gib, DiskFreeBytes: 50 * gib}}
		witness := fs.NodeInfo{State: fs.NodeAlive, Witness: true, Draining: true, Load: fs.Load{DiskTotalBytes: 20 * gib, DiskFreeBytes: gib}}
		all := Cluster{Nodes: []fs.NodeInfo{server, server, witness}, Replicas: 2, MinReplicas: 2}
		c.change(&all.Nodes[0], &all.Nodes[1], &all.Nodes[2])
		all.SteerWriters()
		if takes, room := !all.Nodes[2].Load.ReadOnly, all.WitnessRoom(Empty); takes != c.takes || room != c.room {
			t.Errorf("%s: it takes blobs: %v, with room for %d bytes; want %v and %d", name, takes, room, c.takes, c.room)
		}
		if total := all.Total(); total != 100*gib {
			t.Errorf("%s: the filesystem has %d bytes", name, total)
		}
		if s := all.Shortage(LeftByTrash, false); s.Bytes > 0 && name != "a server is full" {
			t.Errorf("%s: the trash gives way: %+v", name, s)
		}
	}
}
