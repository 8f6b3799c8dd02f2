package audit

import (
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
)

func TestHistory_LeavesOutTheRoundsOfAMirror(t *testing.T) {
	for cmd, want := range map[command.Command]bool{
		&command.SetMirror{Mirror: fs.Mirror{Role: fs.MirrorFollowing}}: false,
		&command.SetMirror{Mirror: fs.Mirror{Role: fs.MirrorPromoted}}:  true,
		&command.MakeSnapshot{Name: "mirror-1-2"}:                       false,
		&command.RemoveSnapshot{Name: "mirror-1-2"}:                     false,
		&command.RemoveSnapshot{Name: "monday"}:                         true,
	} {
		if IsNews(cmd) != want {
			t.Errorf("%+v is news: %t", cmd, !want)
		}
	}
}
