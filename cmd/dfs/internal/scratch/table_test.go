package scratch

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

func TestFile_IsOnADiskUnlessADirectoryIsNamed(t *testing.T) {
	given, variable, otherwise := t.TempDir(), t.TempDir(), largeTemp
	if unix.Access(largeTemp, unix.W_OK) != nil {
		otherwise = "/tmp"
	}
	for _, c := range []struct{ dir, variable, want string }{
		{given, variable, given}, {"", variable, variable}, {"", "", otherwise},
	} {
		t.Setenv("TMPDIR", c.variable)
		f := must.Get(File(c.dir))
		path := must.Get(os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd())))
		if filepath.Dir(path) != must.Get(filepath.EvalSymlinks(c.want)) {
			t.Errorf("%+v: the file is %s", c, path)
		}
		must.Succeed(t, f.Close())
	}
}
