package arch

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Packages are tested at the same time. sync(2) in one of them commits the files that another test
// has left unsynced on purpose, and waits for the mounts that it has stopped.
func TestSources_NeitherSyncNorDropCachesOfTheWholeMachine(t *testing.T) {
	wholeMachine := regexp.MustCompile(`\b(unix|syscall)\.Sync\(|drop_caches`)
	allowed := map[string]bool{"cmd/dfs/internal/mounts/bench.go": true, "test/arch/machine_test.go": true}
	tree := os.DirFS(root)
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && skipDir(name):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || allowed[name]:
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if found := wholeMachine.Find(text); found != nil {
			t.Errorf("%s has %q; use syncfs(2), fsync(2) or posix_fadvise(2)", name, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
