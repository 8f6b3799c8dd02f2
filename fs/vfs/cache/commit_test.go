package cache

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/reservation"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestJournal_LeavesChangesOfCapabilitiesToTheLeader(t *testing.T) {
	truncate := &fs.Setattr{Ino: inoG, Set: fs.SetSize, Size: 1}
	capable := &fs.Setxattr{Ino: inoG, Name: fs.CapabilityXattr, Value: append([]byte{0, 0, 0, 2}, make([]byte, 16)...)}
	for name, ops := range map[string][2]fs.Op{
		"unknown capabilities": {hugeXattr(inoG), truncate},
		"known capabilities":   {capable, truncate},
		"setting":              {chmod(inoG), capable},
		"flags":                {chmod(inoG), &fs.Setxattr{Ino: inoG, Name: fs.XattrInodeFlags, Flags: fs.XattrSetFlags}},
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
	second := s.journal(&fs.Setattr{Ino: inoNew, Set: fs.SetSize, Size: 1})
	if _, committed := s.IsCommitted(inoNew); committed {
		t.Error("the file counts as committed")
	}
	if s.commitBatch(first); s.Pending(inoNew) != second {
		t.Fatal("the second batch is forgotten")
	}
	s.EndBatch(second)
	if s.Pending(inoNew) != nil || len(s.batches) > 0 {
		t.Error("a batch that has ended stays")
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

// holdAll gets exclusive leases on all inodes, with their records and names.
func (s *scene) holdAll() {
	for _, ino := range []fs.Ino{inoD, inoE, inoF, inoG} {
		if _, err := s.view().Getattr(ino); err == nil {
			s.hold(fs.LeaseExclusive, ino)
		}
	}
	for _, dir := range []fs.Ino{inoD, inoE} {
		s.LearnListing(dir, s.Now(), s.listing(dir))
	}
}

func moveF() fs.Op { return &fs.Rename{Parent: inoD, Name: "f", NewParent: inoE, NewName: "f"} }

func TestJournal_LeavesToTheLeaderWhatItCannotJudge(t *testing.T) {
	for name, ops := range map[string][]fs.Op{
		"switching the trash on":        {&fs.Setxattr{Ino: inoE, Name: fs.XattrTrash, Value: []byte("24h")}},
		"closing a directory":           {chmod(inoE)},
		"a squashed root's transaction": {chmod(inoF), chmod(inoG)},
	} {
		s := newScene(t)
		s.decide(&fs.Setattr{Ino: inoE, Set: fs.SetMode, Mode: 0o755})
		if s.holdAll(); len(ops) > 1 {
			s.SetSquash(fs.Squash{UID: fs.Nobody, GID: fs.Nobody})
		}
		_, obstacle, err := s.Apply(ops, nil, func() *journal.Batch { return &journal.Batch{} })
		if err != nil || obstacle == nil || *obstacle != (Obstacle{}) {
			t.Errorf("%s: %+v, %v", name, obstacle, err)
		}
	}
}

func TestJournal_TakesNothingThatIsForbiddenOrUnpaid(t *testing.T) {
	s, open := newScene(t), func() *journal.Batch { return &journal.Batch{} }
	s.holdAll()
	if _, obstacle, err := s.Apply([]fs.Op{createNew()}, reservation.New(), open); obstacle == nil {
		t.Errorf("a create without a reservation: %v", err)
	}
	s.SetSquash(fs.Squash{All: true, UID: fs.Nobody, GID: fs.Nobody})
	if _, obstacle, err := s.Apply([]fs.Op{chmod(inoF)}, nil, open); err == nil {
		t.Errorf("a chmod of another user's file: %+v", obstacle)
	}
}

func TestJournal_CoversTheFilesBehindBothNamesOfARename(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	b := s.journal(&fs.Rename{Parent: inoD, Name: "f", NewParent: inoD, NewName: "g", Flags: fs.RenameExchange})
	if s.Pending(inoF) != b || s.Pending(inoG) != b {
		t.Error("a lease can be released before the commit")
	}
}

func TestCommit_OfTheJournalBringsTheVersions(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	s.commitBatch(s.journal(moveF()))
	s.mustAgreeOnAll("a move")
}

// The journal has a link that the leader does not know when it applies the write.
func TestCommit_OfAFlushKeepsTheChangesOfLaterBatchesOnly(t *testing.T) {
	for _, applied := range []int{0, 1} {
		s := newScene(t)
		s.holdAll()
		var ops []fs.Op
		if applied > 0 {
			ops = s.journal(chmod(inoG)).Ops
		}
		s.journal(&fs.Link{Ino: inoF, Parent: inoD, Name: "link", Time: 9})
		s.commitOps(append(ops, writeF(), &fs.Setattr{Ino: inoG, Set: fs.SetSize, Size: 1, Time: 7}), applied)
		if f, ok := s.Cached(inoF); !ok || f.Nlink != 2 || f.Ctime != 9 {
			t.Errorf("the linked file has %+v", f)
		}
		s.mustAgree(inoG)
	}
}

func TestRefusal_ForgetsWhatTheOperationReliedOn(t *testing.T) {
	for _, why := range []fs.Code{fs.CodeExist, fs.CodeNotExist, fs.CodeConflict} {
		s := newScene(t)
		s.holdAll()
		s.reply(func(re Reply) { re.LearnRefusal(&fs.Clone{Src: inoF, Dst: inoG}, why) })
		if s.records.Has(inoF) || s.records.Has(inoG) {
			t.Errorf("records stay after %v", why)
		}
	}
}

func TestCommit_OfAMoveLeavesWhatTheJournalNeeds(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	s.journal(createNew())
	if s.commit(moveF()); !s.records.Has(inoD) {
		t.Error("the new name is forgotten")
	}
}

func TestCommit_OfARenameOfUnknownNamesForgetsTheMovedFile(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	if s.commit(moveF()); s.records.Parent(inoF) == inoD {
		t.Error("the file is in its old directory")
	}
}

func TestDecision_HidesRecordsUntilTheLastOneHasEnded(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	s.journal(chmod(inoG))
	first := s.BeginDecision([]fs.Op{chmod(inoF), chmod(inoG)})
	defer s.BeginDecision([]fs.Op{chmod(inoF), chmod(inoG)})()
	first()
	if _, ok := s.Cached(inoF); ok {
		t.Error("the records are served")
	}
	if _, ok := s.Cached(inoG); !ok {
		t.Error("the journal's change is hidden")
	}
	if _, obstacle := s.tryJournal(chmod(inoG)); obstacle == nil || obstacle.Decision != inoG {
		t.Errorf("the obstacle is %+v", obstacle)
	}
}

func TestDecision_ToRemoveANameCoversTheFilesThatItMayMean(t *testing.T) {
	s := newScene(t)
	s.hold(fs.LeaseExclusive, inoF)
	defer s.BeginDecision([]fs.Op{unlinkF()})()
	if s.AwaitDecision(canceled(), inoF) {
		t.Error("a file in the directory is not covered")
	}
	s.holdAll()
	if got := s.ChangedBy(unlinkF()); !reflect.DeepEqual(got, []fs.Ino{inoD, inoF}) {
		t.Errorf("it changes %v", got)
	}
}

// mustAgreeOnAll fails if the cache serves attributes, names, extended attributes or extents that the leader
// does not have.
func (s *scene) mustAgreeOnAll(after string) {
	s.t.Helper()
	for ino := inoD; ino <= inoNew; ino++ {
		want, err := s.view().Getattr(ino)
		if got, ok := s.Cached(ino); ok && got != want && (err == nil || got.Nlink > 0) {
			s.t.Errorf("after %s the cache has %+v, and the leader %+v", after, got, want)
		}
		if err != nil {
			continue
		}
		for _, name := range []string{"user.a", fs.XattrACLAccess} {
			value, _ := s.view().Getxattr(ino, name)
			got, err := Read(s.Cache, ino, func(v state.View) ([]byte, error) { return v.Getxattr(ino, name) })
			if !errors.Is(err, state.ErrUnknown) && !bytes.Equal(got, value) {
				s.t.Errorf("after %s inode %d has %s=%q, want %q", after, ino, name, got, value)
			}
		}
		if want.IsDir() {
			for _, name := range []string{"f", "g", "new"} {
				a, _ := s.view().Lookup(ino, name)
				if got, known := s.records.Name(ino, name); known && got != a.Ino {
					s.t.Errorf("after %s %d/%s means inode %d, want %d", after, ino, name, got, a.Ino)
				}
			}
		} else if got, _, _ := s.Layout(ino, fs.Range{To: 8}); got != nil {
			extents := must.Get(s.view().Layout(ino, 0, 8)).Extents
			if len(extents)+len(got.Extents) > 0 && !reflect.DeepEqual(got.Extents, extents) {
				s.t.Errorf("after %s inode %d has the extents %+v, want %+v", after, ino, got.Extents, extents)
			}
		}
	}
}

func TestCommit_WhoseReplyOvertakesAnotherLeavesNoOldRecords(t *testing.T) {
	s := newScene(t)
	s.holdAll()
	s.decide(&fs.Setxattr{Ino: inoF, Name: "user.a", Value: []byte("1")})
	s.commit(chmod(inoF))
	s.mustAgreeOnAll("the second reply")
}

func TestRepliesToTwoCommits_LeaveTheLeadersRecordsInAnyOrder(t *testing.T) {
	// The owner, user 7, the group, the mask, and others.
	acl := []byte("\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x06\x00\x07\x00\x00\x00" +
		"\x04\x00\x04\x00\xff\xff\xff\xff\x10\x00\x06\x00\xff\xff\xff\xff\x20\x00\x04\x00\xff\xff\xff\xff")
	write := func(data string) fs.Op {
		return &fs.Write{Ino: inoF, Extents: []fs.Extent{{Len: 4, Data: []byte(data)}}}
	}
	set := func(ino fs.Ino, value string) fs.Op {
		return &fs.Setxattr{Ino: ino, Name: "user.a", Value: []byte(value)}
	}
	rename := func(from, to string) fs.Op { return &fs.Rename{Parent: inoD, Name: from, NewParent: inoD, NewName: to} }
	for name, pair := range map[string][2]fs.Op{
		"two writes":          {write("1111"), write("2222")},
		"a write and a chmod": {write("1111"), chmod(inoF)},
		"a clone and a write": {&fs.Clone{Src: inoF, Dst: inoG, Len: 4}, write("1111")},
		"a write and a clone": {write("1111"), &fs.Clone{Src: inoF, Dst: inoG, Len: 4}},
		"a clone over extents": {&fs.Write{Ino: inoG, Extents: []fs.Extent{{Len: 4, Data: []byte("2222")}}},
			&fs.Clone{Src: inoG, Dst: inoF, Len: 4}},
		"two values":                {set(inoF, "1"), set(inoF, "2")},
		"two values of a directory": {set(inoD, "1"), set(inoD, "2")},
		"a value and its removal":   {set(inoF, "1"), &fs.Removexattr{Ino: inoF, Name: "user.a"}},
		"an ACL and a chmod":        {&fs.Setxattr{Ino: inoF, Name: fs.XattrACLAccess, Value: acl}, chmod(inoF)},
		"a create and a removal":    {createNew(), &fs.Unlink{Parent: inoD, Name: "new"}},
		"a rename and its reverse":  {rename("f", "new"), rename("new", "f")},
		"a link and a replacement":  {&fs.Link{Ino: inoG, Parent: inoE, Name: "g"}, rename("f", "g")},
		"a move and a create":       {moveF(), createNew()},
		"a move and a rename":       {moveF(), rename("g", "f")},
		"a rename and a move":       {rename("g", "f"), moveF()},
	} {
		// Each string is an order of events: a digit delivers that reply, and r rereads all records.
		for _, order := range []string{"01", "10", "r01", "1r0", "0r1"} {
			s := newScene(t)
			s.run(&command.RaiseLevel{Level: state.NewestLevel})
			s.holdAll()
			results := [...]*fs.TxResult{s.decide(pair[0]), s.decide(pair[1])}
			for _, step := range order {
				if step == 'r' {
					s.holdAll()
					continue
				}
				ops := []fs.Op{pair[step-'0']}
				commit := s.BeginCommit(&fs.Tx{Ops: ops}, 0)
				s.reply(func(re Reply) { re.LearnCommit(commit, ops, results[step-'0']) })
			}
			s.mustAgreeOnAll(name + " in the order " + order)
		}
	}
}
