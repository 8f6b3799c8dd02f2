package state_test

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func withOwnedTrash(t *testing.T) *cluster {
	c := withTrash(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	return c
}

// byProcess commits operations for a process of root.
func (c *cluster) byProcess(process uint64, ops ...fs.Op) {
	c.t.Helper()
	tx := c.newTx(ops...)
	tx.Actors.Add(0, fs.Actor{Known: true, Process: process})
	must.Succeed(c.t, fs.FromCode(c.do(tx).Tx.Err))
}

func (c *cluster) trashState(dir fs.Ino) (s fs.TrashState) {
	c.t.Helper()
	must.Succeed(c.t, json.Unmarshal(must.Get(c.view().Whole().Getxattr(dir.In(fs.Trash), fs.XattrTrashState)), &s))
	return s
}

func TestTrash_ARemovedDirectoryHasWhatItsProcessDeletedHoweverLongThatTook(t *testing.T) {
	c := withOwnedTrash(t)
	c.dir(10, "d")
	for n, name := range []string{"first", "lock", "last"} {
		c.make(fs.TypeRegular, 10, 11+fs.Ino(n), name)
	}
	const late = fs.Time(5 * time.Hour)
	c.byProcess(7, &fs.Unlink{Parent: 10, Name: "first", Time: 1})
	c.byProcess(8, &fs.Unlink{Parent: 10, Name: "lock", Time: late})
	c.byProcess(7, &fs.Unlink{Parent: 10, Name: "last", Time: late}, &fs.Rmdir{Parent: 1, Name: "d", Time: late})
	c.reapAll(11, 12, 13, 10)
	c.wantTrash(10, false, "first", "last")
	earlier, err := fs.ReadDeletions(fs.XattrTrashEarlier, 0, 1<<62, func(name string) ([]byte, error) {
		return c.view().Whole().Getxattr(fs.Ino(10).In(fs.Trash), name)
	})
	if s := c.trashState(10); !s.ByProcess || !s.HasEarlier || len(earlier) != 1 || string(earlier[0].Name) != "lock" {
		t.Errorf("the state is %+v, and earlier are %+v, %v", s, earlier, err)
	}
	c.purgeOldest(false)
	c.wantTrash(10, true, "last")
}

func TestTrash_ShowsThatASubdirectoryWithoutTrashIsMissing(t *testing.T) {
	c := withOwnedTrash(t)
	c.dir(10, "app")
	c.make(fs.TypeDir, 10, 11, "db")
	c.make(fs.TypeRegular, 11, 12, "rows")
	c.ok(&fs.Setxattr{Ino: 11, Name: fs.XattrTrash, Value: []byte(fs.TrashOff)})
	c.byProcess(7, &fs.Unlink{Parent: 11, Name: "rows"}, &fs.Rmdir{Parent: 10, Name: "db"}, &fs.Rmdir{Parent: 1, Name: "app"})
	c.reapAll(12, 11, 10)
	c.wantTrash(10, false, "db")
	c.wantTrash(11, true)
}

func TestTrash_APersonalSettingCoversOnlyItsOwnersFiles(t *testing.T) {
	const alice, bob = 1001, 1002
	c := withOwnedTrash(t)
	c.ok(&fs.Create{Parent: 1, Name: "team", Ino: 10, Type: fs.TypeDir, Mode: 0o777, UID: alice},
		&fs.Create{Parent: 10, Name: "hers", Ino: 11, Type: fs.TypeRegular, UID: alice},
		&fs.Create{Parent: 10, Name: "his", Ino: 12, Type: fs.TypeRegular, UID: bob},
		&fs.Setxattr{Ino: 10, Name: fs.XattrTrash, Value: fs.PersonalTrashSetting([]byte(fs.TrashOff), alice)})
	c.byProcess(7, &fs.Unlink{Parent: 10, Name: "hers"}, &fs.Unlink{Parent: 10, Name: "his"}, &fs.Rmdir{Parent: 1, Name: "team"})
	c.reapAll(11, 12, 10)
	c.wantTrash(1, false, "team") // the only way to his file
	c.wantTrash(10, true, "his")
}

func TestEmptyTrash_WaitsForTheRequestOfAnotherUser(t *testing.T) {
	c := withOwnedTrash(t)
	c.ok(&fs.EmptyTrash{Dir: 1, Owner: 5}, &fs.EmptyTrash{Dir: 1, Owner: 5})
	c.refused(fs.CodeBusy, &fs.EmptyTrash{Dir: 1, Owner: 6})
	c.ok(&fs.Setxattr{Ino: 1, Name: fs.XattrEmptyTrash})
	c.refused(fs.CodeBusy, &fs.EmptyTrash{Dir: 1, Owner: 5}) // it would narrow root's
}

func TestSquashedSession_ReadsOnlyThePastThatItOwnsOrMayWrite(t *testing.T) {
	const user, other = 1001, 1002
	c := withOwnedTrash(t)
	c.ok(&fs.Create{Parent: 1, Name: "own", Ino: 10, Type: fs.TypeRegular, Mode: 0o444, UID: user},
		&fs.Create{Parent: 1, Name: "shared", Ino: 11, Type: fs.TypeRegular, Mode: 0o666, UID: other},
		&fs.Create{Parent: 1, Name: "public", Ino: 12, Type: fs.TypeRegular, Mode: 0o644, UID: other})
	c.do(&command.CreateSnapshot{Name: "s"})
	s, _ := must.Get(c.view().Whole().Lookup(fs.RootIno.In(fs.SnapshotList), "s")).Ino.Snapshot()
	v := c.view().As(&state.SessionRecord{Session: fs.Session{Root: fs.RootIno, Squash: fs.Squash{All: true, UID: user, GID: user}}})
	for ino, want := range map[fs.Ino]error{10: nil, 11: nil, 12: fs.ErrAccess} {
		must.Succeed(t, v.CheckRead(ino))
		for _, in := range []fs.SnapshotID{s, fs.Trash} {
			if err := v.CheckRead(ino.In(in)); !errors.Is(err, want) {
				t.Errorf("inode %d in %d: %v, want %v", ino, in, err, want)
			}
		}
	}
}
