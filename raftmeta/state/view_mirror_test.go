package state_test

import (
	"bytes"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestBackupMark_OfAnOlderBackupIsThatOfItsSession(t *testing.T) {
	c := newCluster(t)
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	for _, opened := range []fs.Time{10, 20} {
		c.do(&command.OpenSession{Mount: fs.Mount{Path: fs.BackupPath, Opened: opened}})
	}
	if mark := must.Get(c.view().BackupMark(25)); mark != 20 {
		t.Errorf("the mark is %d, want 20", mark)
	}
}

// Files of an old feature level have no hint that leads to their name.
func TestDelta_FindsTheNamesOfFilesWithoutAHint(t *testing.T) {
	c := newCluster(t)
	c.file(2, "written")
	c.file(3, "renamed")
	c.do(&command.RaiseLevel{Level: state.NewestLevel})
	c.do(&command.CreateSnapshot{Name: "s", Time: 1})
	c.ok(put(2, 0, 5), put(3, 0, 5), &fs.Rename{Parent: 1, Name: "renamed", NewParent: 1, NewName: "new", Time: c.tick()})
	var stream bytes.Buffer
	var found []command.Found
	must.Succeed(t, c.view().WriteDelta(fs.DeltaRequest{From: "s", To: fs.DeltaPresent, Path: "/"}, &stream))
	must.Succeed(t, command.ReadDeltas(&stream, func(d *command.Delta) error { found = append(found, d.Found...); return nil }))
	for ino, name := range map[fs.Ino]string{2: "written", 3: "renamed"} {
		if !slices.Contains(found, command.Found{Ino: ino, At: fs.Name{Dir: 1, Name: name}}) {
			t.Errorf("the delta has only %v, want %q", found, name)
		}
	}
}
