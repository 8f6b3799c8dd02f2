package state_test

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

func TestFreeable_LeavesOutReplacedContentThatALastingSnapshotHas(t *testing.T) {
	c := withUploads(t)
	c.do(&command.CreateSnapshot{Name: "s"})
	for n, want := range []uint64{0, 30} {
		c.ok(&fs.KeepContent{Ino: 3, Parent: 2, Name: "f", Copy: fs.Ino(7 + n)}, &fs.Setattr{Ino: 3, Set: fs.SetSize})
		c.store(3, 0, c.info(30, "n1", "n2", "n3"))
		if got := must.Get(state.Freeable(c.view(), state.Unused{})); got != want {
			t.Errorf("after %d replacements, a purge would free %d bytes, want %d", n+1, got, want)
		}
	}
}
