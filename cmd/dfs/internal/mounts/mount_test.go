package mounts

import (
	"strings"
	"testing"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/fs"
)

func TestMountList_MarksValuesThatOnlyTheLeaderKnows(t *testing.T) {
	s := admintest.Healthy()
	s.Sessions = append(s.Sessions, fs.SessionStatus{Session: fs.Session{ID: 8}, Mount: fs.Mount{Path: "/mnt/y"}, IdleMillis: -1})
	out := &strings.Builder{}
	if err := writeMountList(out, s); err != nil {
		t.Fatal(err)
	}
	if l := admintest.Line(t, out.String(), "/mnt/x"); !strings.Contains(l, "0.9s ago") || !strings.Contains(l, "v1") {
		t.Error(l)
	}
	if l := admintest.Line(t, out.String(), "/mnt/y"); strings.Count(l, "?") != 3 {
		t.Error(l)
	}
}
