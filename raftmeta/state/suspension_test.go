package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// The proposals of the leader may be repeated, and may overtake each other.
func TestSuspension_FollowsOnlyTheNewestMarkOfItsSession(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	id, epoch := c.s.ID, c.s.Epoch
	for n, step := range []struct {
		cmd       command.Command
		suspended bool
	}{
		{&command.Suspend{Session: id, Epoch: epoch + 1, Mark: 1}, false},
		{&command.Suspend{Session: id, Epoch: epoch, Mark: 2}, false}, // the mark of a return
		{&command.Suspend{Session: id, Epoch: epoch, Mark: 3, Locked: 7}, true},
		{&command.MarkAbsence{Session: id, Epoch: epoch, Mark: 2}, true},
		{&command.MarkAbsence{Session: id, Epoch: epoch + 1, Mark: 4}, true},
		{&command.MarkAbsence{Session: id, Epoch: epoch, Mark: 5}, true}, // the mark of an absence
		{&command.MarkAbsence{Session: id, Epoch: epoch, Mark: 6}, false},
		{&command.Suspend{Session: id, Epoch: epoch, Mark: 5}, false},
	} {
		c.do(step.cmd)
		want := fs.CodeOK
		if step.suspended {
			want = fs.CodeUnavailable
		}
		if got := c.send(c.newTx(&fs.Setattr{Ino: 1})).Err; got != want {
			t.Fatalf("step %d: a transaction gets %v, want %v", n, fs.FromCode(got), fs.FromCode(want))
		}
		if why := must.Get(c.view().ConflictOf(id, &fs.Work{Locked: []fs.Ino{7}})); (why != "") != step.suspended {
			t.Fatalf("step %d: the conflict of a lock is %q", n, why)
		}
	}
}

func TestSuspension_ConflictsOnlyWithChangesSinceItBegan(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.LevelSuspensionNumbers})
	c.file(2, "f")
	first, second := c.do(&command.OpenSession{}).Session, c.do(&command.OpenSession{}).Session
	suspend := func(s fs.Session) { c.do(&command.Suspend{Session: s.ID, Epoch: s.Epoch, Mark: 1}) }
	suspend(first)
	c.ok(put(2, 0, 1))
	suspend(second)
	suspend(first)
	work := &fs.Work{Bases: []fs.Base{{Ino: 2, Mode: fs.LeaseExclusive}}}
	for id, want := range map[fs.SessionID]bool{first.ID: true, second.ID: false} {
		if why := must.Get(c.view().ConflictOf(id, work)); (why != "") != want {
			t.Errorf("the conflict of session %d is %q", id, why)
		}
	}
}

func TestLockedInos_MayHaveEveryInodeOnceTheyAreTooMany(t *testing.T) {
	const many = 5000
	var set state.LockedInos
	for ino := range fs.Ino(many) {
		set.Add(ino)
	}
	if len(set) >= many-1 || !set.MayHave(many-1) {
		t.Errorf("the set has %d inodes, and the last one: %v", len(set), set.MayHave(many-1))
	}
}

func TestSuspension_RemembersEachLockOfOthers(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for _, ino := range []fs.Ino{7, 8, 0} {
		c.do(&command.Suspend{Session: c.s.ID, Epoch: c.s.Epoch, Mark: 1, Locked: ino})
	}
	for ino, want := range map[fs.Ino]bool{7: true, 8: true, 9: false} {
		if why := must.Get(c.view().ConflictOf(c.s.ID, &fs.Work{Locked: []fs.Ino{ino}})); (why != "") != want {
			t.Errorf("the conflict of a lock on inode %d is %q", ino, why)
		}
	}
}
