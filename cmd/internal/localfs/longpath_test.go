package localfs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/test/must"
)

func TestResolve_CostsLittleForAHugePath(t *testing.T) {
	dir := must.Get(filepath.EvalSymlinks(t.TempDir()))
	must.Succeed(t, errors.Join(os.Mkdir(dir+"/real", 0o700), os.Symlink("real", dir+"/link")))
	missing := strings.Repeat("/n", 5000)
	allocations := testing.AllocsPerRun(1, func() {
		if resolve(dir+"/link"+missing) != dir+"/real"+missing {
			t.Error("the symlink is not followed")
		}
	})
	if allocations > 1000 {
		t.Errorf("%v allocations, so the work grows with each missing name", allocations)
	}
}

func TestShortPath_RefusesAHugeName(t *testing.T) {
	for _, dir := range []string{"", "/", "./", "/tmp/"} {
		if err := WithShortPath(dir+strings.Repeat("n", 9000), os.Remove); !errors.Is(err, syscall.ENAMETOOLONG) {
			t.Errorf("in %q: %.80v", dir, err)
		}
	}
}
