package changes

import (
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestChangeOfAFileWithVeryManyNames_IsToldOrKnownToBeMissing(t *testing.T) {
	w := begun(t)
	const file, firstDir = 2, 10
	ops := []fs.Op{mkfile(1, "f", file)}
	for dir := fs.Ino(firstDir); dir < firstDir+entriesMax; dir++ {
		ops = append(ops, mkdir(1, fmt.Sprint(dir), dir), &fs.Link{Ino: file, Parent: dir, Name: "f", Time: 5})
	}
	w.apply(w.tx(1, ops...))
	const lastDir = firstDir + entriesMax - 1
	first, last := w.watch(firstDir, fs.Position{}, ""), w.watch(lastDir, fs.Position{}, "")
	w.apply(w.tx(2, mkfile(lastDir, "before", 3), &fs.Setattr{Ino: file, Set: fs.SetMode, Time: 6}, mkfile(lastDir, "after", 4)))

	if list, missing := told(t, first); len(list) != 1 || missing {
		t.Errorf("the first directory's watcher gets %v; missing: %v", paths(list), missing)
	}
	before, err := last.Recv(t.Context())
	if err != nil || len(before.List) != 1 || before.Missing {
		t.Fatal(before, err)
	}
	after, err := last.Recv(t.Context())
	if err != nil || len(after.List) != 1 || !after.Missing || !before.Upto.Less(after.From) {
		t.Errorf("no gap between %+v and %+v: %v", before, after, err)
	}
}

type countingReader struct {
	state.Reader
	gets int
}

func (r *countingReader) Get(key []byte) ([]byte, error) {
	r.gets++
	return r.Reader.Get(key)
}

func TestChangeOfAFileWithVeryManyNames_DoesNotReadThemAll(t *testing.T) {
	w := begun(t)
	w.apply(&command.RaiseLevel{Level: state.NewestLevel}, w.tx(1, mkfile(1, "f", 2)))
	for dir := fs.Ino(10); dir < 20; dir++ {
		ops := []fs.Op{mkdir(1, fmt.Sprint(dir), dir)}
		for i := range entriesMax {
			ops = append(ops, &fs.Link{Ino: 2, Parent: dir, Name: fmt.Sprint(i)})
		}
		w.apply(w.tx(uint64(dir), ops...))
	}
	cache, r := newNameCache(), &countingReader{Reader: w.kv}
	must.Get(entriesOf(state.NewView(w.kv), cache, 2))
	if list := must.Get(entriesOf(state.NewView(r), cache, 2)); len(list) != entriesMax || r.gets > 2*entriesMax {
		t.Errorf("%d names cost %d reads", len(list), r.gets)
	}
}
