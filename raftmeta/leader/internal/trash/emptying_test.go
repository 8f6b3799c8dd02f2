package trash

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

func TestKeeper_EmptiesADeletedLinkWithoutItsTarget(t *testing.T) {
	w := newWorld(t)
	w.do(&command.RaiseLevel{Level: state.NewestLevel})
	data := w.make(fs.RootIno, "data", fs.TypeDir, 0o755, 0)
	home := w.make(fs.RootIno, "home", fs.TypeDir, 0o755, 0)
	w.deleteFile(data, "deleted")
	file := w.make(data, "file", fs.TypeRegular, 0o644, 0)
	w.commit(&fs.Write{Ino: file, Extents: []fs.Extent{{Len: 1, Data: []byte("x")}}},
		&fs.Link{Ino: file, Parent: home, Name: "hard"},
		&fs.Create{Parent: home, Name: "soft", Ino: 100, Type: fs.TypeSymlink, Target: "../data"},
		&fs.Create{Parent: home, Name: "dangling", Ino: 101, Type: fs.TypeSymlink, Target: "nothing"},
		&fs.Unlink{Parent: home, Name: "hard"}, &fs.Unlink{Parent: home, Name: "soft"}, &fs.Unlink{Parent: home, Name: "dangling"})
	w.do(&command.Reap{Inos: []fs.Ino{100, 101}, Extents: 1})
	w.want(home, "hard", "soft", "dangling")
	w.commit(&fs.Setxattr{Ino: home, Name: fs.XattrEmptyTrash})
	w.work()
	w.want(home)
	w.want(data, "deleted")
	if a, err := state.NewView(w.kv).Lookup(data, "file"); err != nil || a.Used != 1 {
		t.Errorf("the file with the other name is %+v, %v", a, err)
	}
}

func TestKeeper_EmptiesOnlyTheFilesOfAnOwnerAndLeavesTheWayToOthers(t *testing.T) {
	const alice, bob = 1001, 1002
	w := newWorld(t)
	w.do(&command.RaiseLevel{Level: state.NewestLevel})
	team := w.make(fs.RootIno, "team", fs.TypeDir, 0o777, 0)
	own, mixed := w.make(team, "own", fs.TypeDir, 0o777, alice), w.make(team, "mixed", fs.TypeDir, 0o777, alice)
	for _, f := range []struct {
		dir  fs.Ino
		name string
		uid  uint32
	}{{fs.RootIno, "outside", alice}, {team, "hers", alice}, {team, "his", bob}, {own, "hers", alice},
		{mixed, "hers", alice}, {mixed, "his", bob}} {
		w.make(f.dir, f.name, fs.TypeRegular, 0o644, f.uid)
		w.commit(&fs.Unlink{Parent: f.dir, Name: f.name})
	}
	w.commit(&fs.Rmdir{Parent: team, Name: "own"}, &fs.Rmdir{Parent: team, Name: "mixed"}, &fs.EmptyTrash{Dir: team, Owner: alice})
	w.work()
	w.want(fs.RootIno, "outside")
	w.want(team, "his", "mixed")
	w.want(mixed, "his")
}
