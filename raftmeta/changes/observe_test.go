package changes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// observed returns the changes of a transaction that follows another one.
func observed(t *testing.T, before []fs.Op, ops ...fs.Op) (list []Observation) {
	w := begun(t)
	w.apply(&command.RaiseLevel{Level: state.NewestLevel})
	w.apply(w.tx(1, before...))
	w.recorder.Observe(w.index, func(o *Observation) { list = append(list, *o) })
	w.apply(w.tx(2, ops...))
	return list
}

func TestObserver_GetsEachNameOfAHardLink(t *testing.T) {
	chmod := &fs.Setattr{Ino: 2, Set: fs.SetMode}
	var got []fs.Change
	for _, o := range observed(t, []fs.Op{mkfile(1, "a", 2), mkdir(1, "d", 3),
		&fs.Link{Ino: 2, Parent: 1, Name: "b"}, &fs.Link{Ino: 2, Parent: 3, Name: "c"}},
		chmod, &fs.Unlink{Parent: 1, Name: "a"}, chmod) {
		got = append(got, o.Change)
	}
	same(t, "the observer", got, "attributes /a", "attributes /b", "attributes /d/c", "unlink /a",
		"attributes /b", "attributes /d/c")
}

func TestObserver_LearnsWhichTruncationsDiscardContent(t *testing.T) {
	cut := func(size uint64) fs.Op { return &fs.Setattr{Ino: 2, Set: fs.SetSize, Size: size} }
	for _, c := range []struct {
		ops  []fs.Op
		want []uint64
	}{
		{[]fs.Op{cut(100), cut(200)}, nil},
		{[]fs.Op{cut(60), cut(30), cut(0), cut(0)}, []uint64{0}},
		{[]fs.Op{cut(10), cut(100)}, []uint64{10}},
		{[]fs.Op{&fs.Allocate{Ino: 2, Len: 300}, cut(200)}, []uint64{200}},
	} {
		var got []uint64
		for _, o := range observed(t, []fs.Op{mkfile(1, "f", 2), cut(100)}, c.ops...) {
			if o.Discards {
				got = append(got, o.Attr.Size)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("the cuts are to %v, want %v", got, c.want)
		}
	}
}

func TestObserver_LearnsWhichNamesAnUploadUses(t *testing.T) {
	before := []fs.Op{mkfile(1, "f", 2), mkfile(1, "named", 3), &fs.Create{Near: 1, Ino: 4, Type: fs.TypeRegular}}
	for ino, want := range map[fs.Ino]bool{3: false, 4: true} {
		list := observed(t, before, &fs.Link{Ino: ino, Parent: 1, Name: "temp"},
			&fs.Rename{Parent: 1, Name: "temp", NewParent: 1, NewName: "f"})
		if len(list) != 2 || list[0].Uploads != want || list[1].Uploads != want {
			t.Errorf("inode %d: %+v", ino, list)
		}
	}
}

func TestPathBeyondTheLimits_KeepsItsEndAndIsNotMissedSilently(t *testing.T) {
	for name, levels := range map[string]fs.Ino{"d": depthMax + 9, strings.Repeat("d", 250): 99} {
		p := entries{}
		for dir := fs.RootIno; dir < levels; dir++ {
			p.add(dir+1, dirEntry{dir, name})
		}
		at := p.locate(dirEntry{levels, "f"})
		if at == nil || !strings.HasPrefix(at.path, "/…/d") || !strings.HasSuffix(at.path, "d/f") {
			t.Fatalf("%d levels: the location is %.80s", levels, fmt.Sprint(at))
		}
		w := &Watcher{watched: 2, subtree: "/" + name}
		if c := w.selectChanges(batch{list: []*event{{at: []*location{at}}}}); !c.Missing {
			t.Errorf("%d levels: the watcher of a subtree gets %+v", levels, c)
		}
	}
}
