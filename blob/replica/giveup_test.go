package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

func TestFullNode_ReportsACopyOnAFailedDiskThatItCannotGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "c")
		defer w.close()
		id, n := written(w, w.newWriter(), 1, w.ids...)[0].id, w.nodes["b"]
		w.settle()
		n.keeper.env.ReplaceAfter = time.Minute
		for _, other := range []fs.NodeID{"a", "c"} {
			must.Succeed(t, w.nodes[other].disk.Delete(t.Context(), []fs.BlobID{id}))
		}
		failDisk(n)
		time.Sleep(time.Hour)
		must.Succeed(t, n.keeper.inspectOnce(t.Context()))
		if c := n.keeper.Counts(); c.Missing != 1 || c.Damaged != 1 {
			t.Errorf("no copy of the blob can be read, but the counts are %+v", c)
		}
	})
}
