package writeback

import (
	"testing"
	"time"

	"dfs/fs"
)

func TestShortage_EndsWhenARefusedFlushIsCommitted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.failOnce("flush.prepare.before", fs.ErrNoSpace)
		r.writeSynced(r.createSynced("f"), blobData, 0)
		if time.Sleep(2 * fullAfter); r.fullness.confirm(0) {
			t.Error("the cluster counts as full")
		}
	})
}

func TestRemovedFileThatIsOpen_KeepsItsDataOnAFullCluster(t *testing.T) {
	if p := (part{n: &Inode{handles: 1}}); p.isDeleted() {
		t.Error("the file counts as deleted")
	}
}

// Under a new id, the transaction could be applied twice.
func TestFlushThatMayBeInTheLog_DoesNotGiveUpForLackOfSpace(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.IsGateway = true // it gives up at the first refusal
		n := r.createSynced("f")
		r.failOnce("flush.decide.after", fs.ErrNoSpace)
		r.writeSynced(n, blobData, 0)
	})
}
