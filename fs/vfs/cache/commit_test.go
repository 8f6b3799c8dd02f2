package cache

import (
	"testing"

	"dfs/fs"
)

func TestJournal_LeavesChangesOfCapabilitiesToTheLeader(t *testing.T) {
	truncate := &fs.Setattr{Ino: inoG, Set: fs.SetSize, Size: 1}
	capable := &fs.Setxattr{Ino: inoG, Name: fs.CapabilityXattr, Value: append([]byte{0, 0, 0, 2}, make([]byte, 16)...)}
	for name, ops := range map[string][2]fs.Op{
		"unknown capabilities": {hugeXattr(inoG), truncate},
		"removal":              {capable, &fs.Removexattr{Ino: inoG, Name: fs.CapabilityXattr}},
	} {
		s := newScene(t)
		s.decide(ops[0])
		s.hold(fs.LeaseExclusive, inoG)
		if _, obstacle := s.tryJournal(ops[1]); obstacle == nil || *obstacle != (Obstacle{}) {
			t.Errorf("%s: the obstacle is %+v", name, obstacle)
		}
	}
}

func TestJournal_KeepsAnInodeUntilItsLastBatchHasEnded(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD)
	s.lookUp(inoD, "new")
	first := s.journal(createNew())
	if c := s.changes[inoNew]; !c.Created || c.Content {
		t.Errorf("after the create the ledger says: created %v, content %v", c.Created, c.Content)
	}
	second := s.journal(&fs.Setattr{Ino: inoNew, Set: fs.SetSize, Size: 1})
	if s.commitBatch(first); s.Pending(inoNew) != second {
		t.Fatal("the second batch is forgotten")
	}
	if c := s.changes[inoNew]; c.Created || !c.Content {
		t.Errorf("after the truncation the ledger says: created %v, content %v", c.Created, c.Content)
	}
}

func TestCommit_OfTheJournalAfterALateFlushLeavesNoOldAttributes(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoG)
	b := s.journal(chmod(inoG))
	s.decide(&fs.Write{Ino: inoG, Extents: []fs.Extent{{Len: 1, Data: []byte{1}}}})
	s.commitBatch(b)
	s.mustAgree(inoG)
}

func TestCommit_OfAMoveToAForgottenDirectoryLeavesNoOldVersion(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD, inoE, inoF)
	s.lookUp(inoD, "f")
	s.lookUp(inoE, "f")
	b := s.journal(&fs.Rename{Parent: inoD, Name: "f", NewParent: inoE, NewName: "f"})
	s.Invalidate([]fs.Ino{inoE})
	s.commitBatch(b)
	s.mustAgree(inoD)
}

func TestCommit_OfAWriteToAnUnknownBlobLeavesNoOldExtents(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	ops := []fs.Op{&fs.Write{Ino: inoF, Extents: []fs.Extent{{Len: 4, Blob: fs.BlobID{Session: 1, Counter: 1}}}}}
	commit, result := s.BeginCommit(&fs.Tx{Ops: ops}, 0), s.decide(writeF()) // which has the same result
	s.reply(func(re Reply) { re.LearnCommit(commit, ops, result) })
	if l, _, _ := s.Layout(inoF, fs.Range{To: 4}); l != nil {
		t.Errorf("the extents are %+v", l.Extents)
	}
}

func TestCommit_LeavesNoRecordsWithoutALease(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoD)
	s.commit(createNew())
	s.decide(chmod(inoNew))
	s.holdBare(fs.LeaseShared, inoNew)
	s.mustAgree(inoNew)
}

func TestLeadersDecision_ForgetsOnlyRecordsThatTheJournalDoesNotNeed(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF, inoG)
	s.journal(chmod(inoF))
	if s.reply(func(re Reply) { re.LearnRefusal(chmod(inoF), fs.CodeConflict) }); !s.records.Has(inoF) {
		t.Fatal("a refusal drops the journal's change")
	}
	s.commit(&fs.Rename{Parent: inoD, Name: "f", NewParent: inoD, NewName: "g"})
	if moved, replaced := s.records.Has(inoF), s.records.Has(inoG); !moved || replaced {
		t.Errorf("after a rename of unknown names the moved file is cached: %v; the replaced one: %v", moved, replaced)
	}
}

func TestDecision_CoversAllInodesThatItMayChange(t *testing.T) {
	s := newScene(t)
	end := s.BeginDecision([]fs.Op{createNew()})
	s.decide(createNew())
	if s.hold(fs.LeaseExclusive, inoNew); s.AwaitDecision(canceled(), inoNew) {
		t.Error("a create does not cover the new file")
	}
	end()

	s.decide(&fs.Link{Ino: inoF, Parent: inoE, Name: "link"})
	s.hold(fs.LeaseExclusive, inoF)
	s.holdBare(fs.LeaseExclusive, inoG)
	defer s.BeginDecision([]fs.Op{&fs.Unlink{Parent: inoE, Name: "link"}})()
	for ino, covered := range map[fs.Ino]bool{inoF: true, inoG: true, inoNew: false} {
		if s.AwaitDecision(canceled(), ino) == covered {
			t.Errorf("the removal of an unknown name covers inode %d: %v", ino, !covered)
		}
	}
}
