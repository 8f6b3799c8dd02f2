package replica

import (
	"testing"

	"dfs/fs"
)

func TestStuckRepair_NeedsSpaceOnlyIfAFullNodeCouldTakeTheCopy(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		w := newWorld(t, "a", "b", "c")
		written(w, w.newWriter(), 1, "a", "b")
		w.nodes["c"].down.Store(!isFull)
		w.nodes["c"].load = fs.Load{DiskTotalBytes: 100 << 30, ReadOnly: true}
		for range 4 {
			w.nodes["a"].keeper.repairer.Round(t.Context())
		}
		if p := w.nodes["a"].keeper.Relocation(); p.Stuck != 1 || p.NoSpaceBytes > 0 != isFull {
			t.Errorf("node c runs and is full: %v; progress %+v", isFull, p)
		}
		w.close()
	}
}
