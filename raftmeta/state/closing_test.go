package state_test

import (
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Compares the prediction with the real check of access, for all changes between 48 sets of rights.
func TestClosingBy_ForeseesEachLossOfReach(t *testing.T) {
	c := shared(t)
	var all []*fs.Setattr
	for _, mode := range []uint32{0, 0o700, 0o701, 0o710, 0o741, 0o755} {
		for _, uid := range []uint32{0, alice, bob, fs.Nobody} {
			for _, gid := range []uint32{0, staff} {
				all = append(all, &fs.Setattr{Ino: private, Set: fs.SetMode | fs.SetUID | fs.SetGID, Mode: mode, UID: uid, GID: gid})
			}
		}
	}
	for _, squash := range []fs.Squash{noRoot, onlyAlice} {
		s, _ := c.squashed(squash)
		reaches := func() bool { return c.seenBy(s).CheckAccess(inPrivate) == nil }
		for _, acl := range []string{"u::rwx g::r-x o::r-x", "u::rwx u:1000:r-- g::r-x m::r-x o::r-x"} {
			c.setACL(private, fs.XattrACLAccess, acl)
			for _, before := range all {
				for _, op := range all {
					c.ok(before)
					closing, closes := c.view().ClosingBy(op)
					isSafe := reaches() && !(closes && c.seenBy(s).MayLoseFiles(closing))
					c.ok(op)
					if isSafe && !reaches() {
						t.Fatalf("%v with the ACL %q: %+v after %+v has closed the directory", squash, acl, op, before)
					}
				}
			}
		}
	}
}

func TestClosingBy_SparesTheStepsOfACopy(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setxattr{Ino: home, Name: "security.selinux"})
	for _, op := range []fs.Op{
		&fs.Setattr{Ino: rootsDir, Set: fs.SetMode, Mode: 0o700}, // it is empty
		&fs.Setattr{Ino: private, Set: fs.SetUID | fs.SetGID, UID: alice, GID: staff},
		&fs.Setattr{Ino: private, Set: fs.SetMode, Mode: 0o750},
		&fs.Setxattr{Ino: private, Name: fs.XattrACLAccess},
		&fs.Setattr{Ino: home, Set: fs.SetUID | fs.SetGID, UID: bob, GID: guests},
		&fs.Setattr{Ino: program, Set: fs.SetMode, Mode: 0o700},
	} {
		if _, closes := c.view().ClosingBy(op); closes {
			t.Errorf("%+v counts as a closing", op)
		}
	}
}

func TestMoveBy_ClosesOnlyBehindAClosedDirectory(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(onlyAlice)
	for into, want := range map[fs.Ino]bool{tmp: false, private: true, openInside: true} {
		move := c.view().MoveBy(&fs.Rename{Parent: fs.RootIno, Name: "alice", NewParent: into, NewName: "x"})
		if got := slices.ContainsFunc(move.Closings, c.seenBy(s).MayLoseFiles); got != want {
			t.Errorf("a move into directory %d may lose files: %v", into, got)
		}
	}
}

func TestMoveBy_CoversTheSecondDirectoryOfAnExchange(t *testing.T) {
	c := shared(t)
	s, _ := c.squashed(onlyAlice)
	move := c.view().MoveBy(&fs.Rename{Parent: private, Name: "f", NewParent: home, NewName: "d", Flags: fs.RenameExchange})
	if !slices.Equal(move.Leaves, []fs.Ino{home}) || !slices.ContainsFunc(move.Closings, c.seenBy(s).MayLoseFiles) {
		t.Errorf("the effect is %+v", move)
	}
}

func TestClosing_IsForeseenForEachKindOfChange(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setattr{Ino: home, Set: fs.SetMode, Mode: 0o750})
	c.ok(&fs.Unlink{Parent: home, Name: "f"}, &fs.Rmdir{Parent: home, Name: "d"})
	c.setACL(tmp, fs.XattrACLAccess, "u::rwx u:1000:rwx g::--- m::rwx o::---")
	c.setACL(project, fs.XattrACLAccess, "u::rwx u:1000:rwx g::--- m::rwx o::---")
	c.ok(&fs.Setxattr{Ino: project, Name: "user.large", Value: make([]byte, state.XattrsBundled)}) // so a mount lacks the ACL
	c.make(fs.TypeRegular, project, 100, "f")
	p := c.partialOf(home, tmp, project)
	for _, op := range []fs.Op{
		&fs.Setattr{Ino: home, Set: fs.SetMode, Mode: 0o700}, // it has only orphans
		&fs.Setattr{Ino: home, Set: fs.SetUID, UID: bob},
		&fs.Setattr{Ino: home, Set: fs.SetGID, GID: guests},
		&fs.Setxattr{Ino: home, Name: fs.XattrACLAccess, Value: acl(t, "u::rwx g::--- o::---")},
		&fs.Removexattr{Ino: tmp, Name: fs.XattrACLAccess},
		&fs.Removexattr{Ino: project, Name: fs.XattrACLAccess},
	} {
		if _, closes := c.view().ClosingBy(op); !closes || !p.MayClose(op) {
			t.Errorf("%T %+v is a closing for the leader: %v, for a mount: %v", op, op, closes, p.MayClose(op))
		}
	}
}

func TestClosedAbove_ReturnsOnlyTheDirectoryThatTheSessionReaches(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setattr{Ino: openInside, Set: fs.SetMode, Mode: 0o700})
	c.make(fs.TypeRegular, openInside, 100, "f")
	s, _ := c.squashed(onlyAlice)
	if got := c.seenBy(s).ClosedAbove(100); !slices.Equal(got, []fs.Ino{private}) {
		t.Errorf("the closed directories are %v, want only %d", got, private)
	}
}

func TestMoveBy_SaysWhatADirectoryLeavesAndWhetherItsTrashStarts(t *testing.T) {
	c := shared(t)
	c.ok(&fs.Setxattr{Ino: private, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)})
	out := c.view().MoveBy(&fs.Rename{Parent: private, Name: "open", NewParent: 1, NewName: "x"})
	if !out.StartsTrash || !slices.Equal(out.Leaves, []fs.Ino{private}) {
		t.Errorf("a move has the effect %+v", out)
	}
	both := c.view().MoveBy(&fs.Rename{Parent: private, Name: "open", NewParent: home, NewName: "d", Flags: fs.RenameExchange})
	if !both.StartsTrash {
		t.Errorf("an exchange has the effect %+v", both)
	}
}
