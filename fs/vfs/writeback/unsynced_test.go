package writeback

import (
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/internal/baseline"
	"dfs/fs/vfs/internal/losses"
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

func TestJournal_SaysWhatItDoesToEachFile(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, b, exchange := r.createSynced("a"), r.createSynced("b"), renameOp("a", "b")
		exchange.Flags = fs.RenameExchange
		must.Get(r.Do(t.Context(), exchange))
		r.rename(a, "b", "c")
		r.chmod(a, 0o600)
		got := r.journal.changes()
		if got[a.ino] != (journalChange{named: true, oldName: "a"}) || got[b.ino] != (journalChange{named: true, oldName: "b"}) {
			t.Errorf("the changes are %+v", got)
		}
	})
}

func TestCopyOfAnExtendedFile_IsNotNewAndKnowsItsGaps(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.createSynced("f")
		r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetSize, Size: 10})
		r.write(n, []byte("x"), 0)
		r.losses.Record(n.ino, losses.OfData, errFinal)
		if files := r.copyUnsynced(); len(files) != 1 || !files[0].HasGaps {
			t.Errorf("the copies are %+v", files)
		}
		if bases := r.Bases(nil); len(bases) != 1 || bases[0].IsNew {
			t.Errorf("the bases are %+v", bases)
		}
	})
}

func TestCopyOfAFile_HasTheOwnerAndTheGroupOfItsDirectory(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.createSynced("gets the lease on the root")
		must.Get(r.Do(t.Context(), &fs.Setattr{Ino: fs.RootIno, Set: owners, UID: 7, GID: 8}))
		if got := r.permissionsFrom(fs.RootIno, nil, map[fs.Ino][]baseline.Permissions{0: nil}); got[0].UID != 7 || got[0].GID != 8 {
			t.Errorf("the permissions are %+v", got)
		}
	})
}

func TestCopyOfAFile_KnowsOfTheLastCommitOfItsMount(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n, other := r.createSynced("f"), r.createSynced("other")
		r.write(n, []byte("x"), 0)
		time.Sleep(time.Second)
		r.writeSynced(other, []byte("x"), 0)
		if files := r.copyUnsynced(); len(files) != 1 || files[0].Dir.Since != r.client.LastCommit() {
			t.Errorf("the copies are %+v", files)
		}
	})
}
