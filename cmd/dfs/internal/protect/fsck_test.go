package protect

import (
	"strings"
	"testing"

	"dfs/cmd/dfs/fsck"
	"dfs/fs"
)

func TestFsck_NamesFilesThatOnlySnapshotsHave(t *testing.T) {
	out := &strings.Builder{}
	r := &fsck.Report{Lost: 1, Metadata: &fs.MetadataReport{SnapshotFiles: []string{"/.snapshots/b/f"},
		Snapshots: []string{"a", "b"}}}
	if err := writeReport(out, r); err != nil || !strings.Contains(out.String(), `"/.snapshots/b/f"`) ||
		!strings.Contains(out.String(), `"a"`) {
		t.Errorf("%s%v", out, err)
	}
}
