package writeback

import (
	"context"
	"errors"
	"sync"

	"dfs/fs"
)

// A rescue for lack of space has all unsynced files. The mount may yet commit some of them, and users
// remove others to make room. Those must not come back.

// fate is what has become of the changes of a saved inode. Greater values replace smaller ones.
type fate uint8

const (
	unknownFate fate = iota
	notLost
	changesLost
	creationLost
)

// fatesMax bounds the inodes in fates.
const fatesMax = 1 << 16

// fates has the inodes that this process has saved.
type fates struct {
	mu sync.Mutex
	of map[fs.Ino]fate
}

func (f *fates) add(files []Unsynced) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil || len(f.of) > fatesMax {
		f.of = map[fs.Ino]fate{}
	}
	for _, u := range files {
		f.of[u.Attr.Ino] = max(f.of[u.Attr.Ino], notLost)
	}
}

func (f *fates) note(ino fs.Ino, now fate) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if before := f.of[ino]; before != unknownFate {
		f.of[ino] = max(before, now)
	}
}

func (f *fates) get(ino fs.Ino) fate {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.of[ino]
}

// IsSuperseded reports whether the saved copy of an inode is certainly needless: its changes are
// committed, or it has been removed since.
func (w *Writer) IsSuperseded(ctx context.Context, ino fs.Ino) bool {
	isSettled := !w.IsUnflushed(ino) && w.cache.Pending(ino) == nil && !w.redo.IsDue() // before the fate
	switch fate := w.fates.get(ino); {
	case !isSettled || fate == unknownFate || fate == creationLost:
		return false
	case fate == notLost:
		return true
	}
	defer w.Use(ino).Release()
	a, _, err := w.client.FetchAttr(ctx, ino)
	return errors.Is(err, fs.ErrNotExist) || err == nil && a.Nlink == 0
}
