package changes

import (
	"fmt"
	"testing"

	"dfs/fs"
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
