package writeback

import (
	"testing"

	"dfs/fs"
)

func TestJournalFlushThatGivesUp_SavesWhatItHasTakenSinceTheLastRescue(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		var saved int
		r.cfg.Rescue = func(files []Unsynced, _ error) { saved = len(files) }
		r.createSynced("gets the lease on the root")
		for _, name := range []string{"a", "b"} {
			n := r.create(name)
			r.write(n, []byte("x"), 0)
			r.rename(n, name, name+"2")
			r.rescueOnce(r.journal.current(), fs.ErrNoSpace)
		}
		if saved != 2 {
			t.Errorf("%d files are saved", saved)
		}
	})
}

func TestCopyOfAFile_HasNoExtentsOfAnOlderVersion(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.writeSynced(n, blobData, 0)
		if len(n.copyUnsynced().Layouts) == 0 {
			t.Fatal("the extents are not known")
		}
		if n.attr.Version++; len(n.copyUnsynced().Layouts) > 0 {
			t.Error("the copy has the old extents")
		}
	})
}
