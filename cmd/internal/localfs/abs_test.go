package localfs

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/test/must"
)

func TestAbs_GoesUpAsTheKernelDoes(t *testing.T) {
	top := must.Get(filepath.EvalSymlinks(t.TempDir()))
	must.Succeed(t, os.MkdirAll(top+"/disk/app/sub", 0o755))
	must.Succeed(t, os.Symlink("disk/app", top+"/link"))
	t.Chdir(top + "/link")
	for path, want := range map[string]string{"new": "/link/new", "a..": "/link/a..", "..": "/disk", "../new/": "/disk/new",
		"sub/../../new": "/disk/new", top + "/link/../new": "/disk/new"} {
		if got, err := Abs(path); err != nil || got != top+want {
			t.Errorf("%s: got %s, %v; want %s", path, got, err, top+want)
		}
	}
}
