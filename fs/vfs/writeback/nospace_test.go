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

func TestClosedFileWithAName_KeepsItsDataOnAFullCluster(t *testing.T) {
	if p := (part{n: &Inode{changes: changes{attr: fs.Attr{Nlink: 1}}}}); p.isDeleted() {
		t.Error("the file counts as deleted")
	}
}

func TestJournalDuringAShortage_DoesNotCountAsCommitted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.create("f")
		if r.fullness.noteRefusal(); must.Get(r.CommitUnlessShort(t.Context(), n.ino)) {
			t.Error("the creation counts as committed")
		}
	})
}

func TestChmod_DoesNotMakeAFlushGiveUp(t *testing.T) {
	if freesSpace(&fs.Setattr{Ino: 7, Set: fs.SetMode}) {
		t.Error("it counts as a truncation")
	}
}

func TestUrgentFlush_OutlastsAShortShortage(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.write(n, blobData, 0)
		r.delayOnce("flush.prepare.before", fs.ErrNoSpace)
		must.Succeed(t, n.Flush(Urgent(t.Context())))
	})
}

func TestFlushThatGivesUp_SavesItsFiles(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, saved := r.createSynced("f"), 0
		r.cfg.IsGateway = true // it gives up at the first refusal
		r.cfg.Rescue = func(files []Unsynced, _ error) { saved = len(files) }
		r.write(n, blobData, 0)
		r.failOnce("flush.prepare.before", fs.ErrNoSpace)
		if r.wantErr(r.Sync(t.Context()), fs.ErrNoSpace); saved != 1 {
			t.Errorf("%d files are saved", saved)
		}
	})
}

func TestJournalOnAFullCluster_DoesNotCountAsCommitted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.cfg.OpTimeout = time.Hour
		r.write(n, blobData, 0)
		r.rename(n, "f", "g")
		r.on("flush.prepare.before", func() error { return fs.ErrNoSpace })
		if must.Get(r.CommitUnlessShort(t.Context(), n.ino)) {
			t.Error("the rename counts as committed")
		}
	})
}
