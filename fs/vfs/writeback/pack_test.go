package writeback

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestTimesOfANewFile_DoNotOvertakeItsData(t *testing.T) {
	for name, write := range map[string]func(*rig, *Inode){
		"of which a part goes into the journal": func(r *rig, n *Inode) {
			r.write(n, []byte("header"), 0)
			r.write(n, blobData, 1<<20)
		},
		"that is in flight": func(r *rig, n *Inode) {
			r.write(n, blobData, 0)
			r.startAll()
		},
	} {
		runRig(t, name, func(t *testing.T, r *rig) {
			r.createSynced("gets the lease on the root")
			r.create("earlier") // its flush keeps the next one open
			r.delayOnce("flush.decide.before", nil)
			r.startAll()
			n := r.create("f")
			write(r, n)
			r.setattr(t.Context(), n, fs.Setattr{Set: fs.SetMtime, Mtime: 5})
			if must.Succeed(t, n.Flush(t.Context())); r.committed("f").Mtime != 5 {
				t.Errorf("the mtime is %d", r.committed("f").Mtime)
			}
		})
	}
}

func TestChmod_DoesNotLeaveWithAFullSegmentBeforeOlderData(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cfg.BlobSize = len(blobData)
		n := r.createSynced("f")
		must.Get(n.Write(t.Context(), []byte("unprivileged"), 0, false, SetID))
		r.chmod(n, 0o4755)
		r.write(n, blobData, 1<<20)
		if must.Succeed(t, n.Flush(t.Context())); r.committed("f").Mode != 0o4755 {
			t.Errorf("the mode is %o", r.committed("f").Mode)
		}
	})
}

// packUnstarted packs the dirty data of some files into one new flush.
func (r *rig) packUnstarted(inodes ...*Inode) *flush {
	r.packMu.Lock()
	defer r.packMu.Unlock()
	p := packer{f: r.flusher}
	for _, n := range inodes {
		p.pack(n, takeAll)
	}
	return p.flushes[0]
}

func TestNewestPartOfEachFile_IsReadAndSavedAndPrecedesTheNextFlush(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		a, b := r.createSynced("a"), r.createSynced("b")
		r.write(a, []byte("1"), 0)
		r.packUnstarted(a)
		r.write(a, []byte("2"), 0)
		r.write(b, []byte("2"), 0)
		ofA, ofB := r.packUnstarted(a), r.packUnstarted(b)
		read, missing := make([]byte, 2), Missing{}
		if a.Overlay(read, 0, func(m Missing) { missing = m }); read[0] != '2' || missing.End != 1 {
			t.Errorf("a read gets %q, and misses %+v", read, missing)
		}
		if data := a.copyUnsynced().Data; len(data) != 1 || string(data[0].Data) != "2" {
			t.Errorf("a rescue saves %v", data)
		}
		r.write(a, []byte("3"), 0)
		r.write(b, []byte("3"), 0)
		if after := r.packUnstarted(a, b).after; !slices.Contains(after, ofA) || !slices.Contains(after, ofB) {
			t.Error("the flush may overtake older data")
		}
	})
}

func TestFilesInSeveralJournalFlushes_WaitForEachOfThem(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.createSynced("gets the lease on the root")
		r.delayOnce("flush.decide.before", nil)
		var files []*Inode
		for _, name := range []string{"a", "b", "c"} {
			r.journal.close()
			files = append(files, r.create(name))
		}
		a, b, c, flushes := files[0], files[1], files[2], r.journal.all()
		if r.journal.uncommittedInodes() != 3 || !slices.Contains(flushes[2].after, flushes[1]) {
			t.Error("the journal does not have three creations in order")
		}
		r.write(a, blobData, 0)
		r.write(b, blobData, 0)
		if after := r.packUnstarted(a, b).after; !slices.Contains(after, flushes[0]) || !slices.Contains(after, flushes[1]) {
			t.Error("data may overtake the creation of its file")
		}
		if must.Succeed(t, r.CommitJournal(t.Context(), a.ino, c.ino)); r.committed("c").Ino == 0 {
			t.Error("the last file is not committed")
		}
	})
}

func TestJournalFlush_TakesNoMoreThanOneBlobAndNothingOnceItIsSealed(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		n := r.create("f")
		r.write(n, blobData, 0)
		if r.cfg.BlobSize = len(blobData) - 1; n.packIntoOpenFlush() != nil {
			t.Error("its blob is too large")
		}
		if (&flush{sealed: true}).acceptsData(1, journalDataMax) {
			t.Error("it takes data while it is being committed")
		}
	})
}

func TestSmallWriteBehindDataInFlight_DoesNotFollowAnotherFileIntoTheJournal(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.createSynced("gets the lease on the root")
		a, b := r.create("a"), r.create("b")
		r.write(b, blobData, 0)
		r.packUnstarted(b)
		r.write(a, []byte("x"), 0)
		r.chmod(b, 0o600)
		must.Succeed(t, r.Sync(t.Context()))
	})
}
