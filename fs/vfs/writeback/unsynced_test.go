package writeback

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/must"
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

func TestCopyOfAFile_SaysIfItsDirectoryHasChangesThatAreNotSaved(t *testing.T) {
	for name, change := range map[string]func(r *rig, saved, other *Inode){
		"a truncation": func(r *rig, _, other *Inode) { r.setattr(r.t.Context(), other, fs.Setattr{Set: fs.SetSize}) },
		"stores":       func(r *rig, saved, _ *Inode) { r.store(saved, []byte("the kernel may have more")) },
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			saved, other := r.createSynced("saved"), r.createSynced("other")
			r.writeSynced(other, []byte("x"), 0)
			r.write(saved, []byte("x"), 0)
			change(r, saved, other)
			if files := r.copyUnsynced(); len(files) != 1 || !files[0].Dir.IsPartial {
				t.Errorf("the copies are %+v", files)
			}
		})
	}
}

func TestCopyOfAFile_HasTheTimesOfItsChangesInFlight(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, written := r.createSynced("f"), fs.TimeOf(time.Now())
		r.write(n, blobData, 0)
		time.Sleep(time.Second)
		r.chmod(n, 0o600)
		r.delayOnce("flush.decide.before", nil)
		r.startAll()
		u := n.copyUnsynced()
		if u.Dir.Since != written || !slices.Equal(u.OwnCtimes, []fs.Time{written, fs.TimeOf(time.Now())}) {
			t.Errorf("it is unsynced since %d, and its own ctimes are %d", u.Dir.Since, u.OwnCtimes)
		}
		must.Succeed(t, n.Flush(t.Context()))
	})
}
