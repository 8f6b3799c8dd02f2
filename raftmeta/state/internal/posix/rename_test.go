package posix

import (
	"errors"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// The mount of a subtree knows its top as its own parent. It must not walk that loop.
func TestSearchForALoop_EndsAtTheTopOfASubtree(t *testing.T) {
	dir := func(ino fs.Ino) *record.Inode {
		return &record.Inode{Attr: fs.Attr{Ino: ino, Type: fs.TypeDir, Nlink: 2, Parent: 5}}
	}
	ns := &Namespace{}
	ns.AncestorsLeft = new(0) // each step is refused
	if err := ns.checkNoLoop(dir(7), dir(6), dir(5)); !errors.Is(err, record.ErrBroken) {
		t.Errorf("the search has ended with: %v", err)
	}
}
