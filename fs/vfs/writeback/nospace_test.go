package writeback

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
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

func TestDeletedFileThatIsDroppedOnAFullCluster_ReplacesNothing(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.IsGateway = true // it gives up at the first refusal
		n, old := r.createSynced("f"), r.createSynced("old")
		r.write(n, blobData, 0)
		r.rename(n, "f", "old")
		n.Observe(must.Get(Last(r.Do(t.Context(), &fs.Unlink{Parent: fs.RootIno, Name: "old", Time: 1}))).Attr)
		n.Close(true)
		r.failOnce("flush.prepare.before", fs.ErrNoSpace)
		if r.wantErr(r.Sync(t.Context()), fs.ErrNoSpace); r.committed("old").Ino != old.ino {
			t.Error("the rename is committed without its data")
		}
	})
}
