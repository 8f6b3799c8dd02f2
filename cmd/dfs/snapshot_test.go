package main

import (
	"strings"
	"testing"

	"dfs/cmd/dfs/fsck"
	"dfs/fs"
)

func TestStatus_ShowsWhatTheClusterHasDeletedAndWhy(t *testing.T) {
	s := exampleStatus()
	s.Upkeep.Collected, s.Upkeep.Dropped = 7, 8
	s.Snapshots = fs.SnapshotsStatus{Manual: 1, Automatic: 2, Bytes: 2 << 20, Expired: []fs.ExpiredSnapshot{
		{Name: "daily-a", Reason: "the disks are nearly full on b", Early: true}, {Name: "hourly-b", Reason: "it is old"}}}
	got := render(t, s)
	for _, want := range []string{"4.0 MiB of it in files", "1 manual and 2 automatic snapshots keep 2.0 MiB",
		"snapshot daily-a was removed EARLY at",
		"because the disks are nearly full on b", "snapshot hourly-b was removed at",
		"deleted 7 blobs that nothing uses, and 8 copies"} {
		if !strings.Contains(got, want) {
			t.Errorf("the status does not say %q:\n%s", want, got)
		}
	}
}

func TestFsck_NamesFilesThatOnlySnapshotsHave(t *testing.T) {
	out := &strings.Builder{}
	r := &fsck.Report{Lost: 1, Metadata: &fs.MetadataReport{SnapshotFiles: []string{"/.snapshots/b/f"},
		Snapshots: []string{"a", "b"}}}
	if err := writeReport(out, r); err != nil || !strings.Contains(out.String(), `"/.snapshots/b/f"`) ||
		!strings.Contains(out.String(), `"a"`) {
		t.Errorf("%s%v", out, err)
	}
}
