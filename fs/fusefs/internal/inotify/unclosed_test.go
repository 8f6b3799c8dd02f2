package inotify

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

var watchedDir = map[fs.Ino]bool{2: true}

func writeAt(index uint64) *fs.Change {
	return &fs.Change{Position: fs.Position{Index: index, N: 1}, Kind: fs.ChangeWrite, Type: fs.TypeRegular, Ino: 20, Dir: 2,
		Path: "/d/f", Session: 7}
}

func wantClosed(t *testing.T, u *unclosed, upto uint64, want int) {
	t.Helper()
	if got := len(u.closed(fs.Position{Index: upto, N: math.MaxUint32})); got != want {
		t.Fatalf("%d files are closed at index %d, want %d", got, upto, want)
	}
}

func written() (*unclosed, *write) {
	u := newUnclosed(ledger.Private().Unclosed)
	u.note(writeAt(10), watchedDir)
	return u, u.open(watchedDir)[7][0]
}

func TestClose_WaitsForTheWritesBeforeIt(t *testing.T) {
	u, w := written()
	w.answer(nil, 12)
	wantClosed(t, u, 10, 0)
	u.note(writeAt(12), watchedDir)
	wantClosed(t, u, 12, 1)
}

func TestClose_DoesNotCountForALaterWrite(t *testing.T) {
	u, w := written()
	w.answer(nil, 12)
	u.note(writeAt(13), watchedDir)
	wantClosed(t, u, 13, 0)
	w.answer(nil, 12) // the write has overtaken the reply
	wantClosed(t, u, 13, 0)
}

func TestClose_ComesIfTheStreamShowsNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, w := written()
		w.answer(nil, 12)
		time.Sleep(streamWait)
		wantClosed(t, u, 10, 1)
	})
}

func TestClose_IsRepeatedUnderTheNewName(t *testing.T) {
	u, w := written()
	w.answer(nil, 10)
	u.replayed(w, true)
	u.follow(&fs.Change{Kind: fs.ChangeRename, Ino: 20, Dir: 2, Path: "/d/f", ToDir: 2, To: "/d/g"})
	wantClosed(t, u, 11, 0)
	w.answer(nil, 11)
	if wantClosed(t, u, 11, 1); w.Name.String() != "g" {
		t.Errorf("the name is %q", w.Name.String())
	}
}

func TestUnwatchedFile_IsNotAskedAbout(t *testing.T) {
	u, _ := written()
	if open := u.open(nil); len(open)+len(u.files) > 0 {
		t.Error("the file is kept after its watch has ended")
	}
	if u.note(writeAt(11), nil); len(u.files) > 0 {
		t.Error("a file without a watch is kept")
	}
}
