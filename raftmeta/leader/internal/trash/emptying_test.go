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
