package logfile

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/test/must"
)

func TestLog_IsPrivateUnlessAnOperatorHasOpenedItToAGroup(t *testing.T) {
	const missing = 0
	for before, want := range map[os.FileMode]os.FileMode{missing: 0o600, 0o644: 0o600, 0o640: 0o640} {
		path := filepath.Join(t.TempDir(), "log")
		if before != missing {
			must.Succeed(t, os.WriteFile(path, nil, before), os.Chmod(path, before))
		}
		must.Succeed(t, must.Get(Open(path)).Close())
		if got := must.Get(os.Stat(path)).Mode(); got != want {
			t.Errorf("%v has become %v, want %v", before, got, want)
		}
	}
}
