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
	forbid(t, wholeMachine, "use syncfs(2), fsync(2) or posix_fadvise(2)",
		func(name string) bool { return name != "cmd/dfs/internal/mounts/bench.go" })
}

func TestTests_DrawNoNewSeeds(t *testing.T) {
	unseeded := regexp.MustCompile(`[^.\w](rand\.(N|Perm|Shuffle|(Int|Uint|Float)\w*)|rapid\.(Make)?Check)[(\[]`)
	forbid(t, unseeded, "use test/dice",
		func(name string) bool {
			return strings.HasSuffix(name, "_test.go") && !strings.HasPrefix(name, "test/bench/")
		})
}

// Closing any httptest.Server closes the idle connections of the default transport. That can break
// a request of a parallel test.
func TestSources_DoNotShareTheDefaultHTTPTransport(t *testing.T) {
	shared := regexp.MustCompile(`http\.(Default(Client|Transport)|(Get|Head|Post)\(|Client\{(Timeout: [^,}]*)?\})`)
	forbid(t, shared, "use httptest.Server.Client, or a transport of your own", func(string) bool { return true })
}

// forbid fails the test for each chosen Go file that matches a pattern.
func forbid(t *testing.T, pattern *regexp.Regexp, advice string, isChosen func(name string) bool) {
	tree := os.DirFS(root)
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && skipDir(name):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || name == "test/arch/machine_test.go" || !isChosen(name):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		if found := pattern.Find(text); found != nil {
			t.Errorf("%s has %q; %s", name, found, advice)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
