package files

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/internal/cli"
	"dfs/fs/rest"
)

// fails runs a command that must fail with a message.
func (n *node) fails(says string, args ...string) {
	n.t.Helper()
	if code, _, errs := n.dfs("", args...); code == 0 || !strings.Contains(errs, says) {
		n.t.Errorf("dfs %q: exit code %d, %q, want %q", args, code, errs, says)
	}
}

func (n *node) lists(dir, want string) {
	n.t.Helper()
	if got := strings.Join(strings.Fields(n.mustDfs("ls", dir)), " "); got != want {
		n.t.Errorf("%s has %q, want %q", dir, got, want)
	}
}

func TestMkdirMvAndClone_WorkWithoutAMount(t *testing.T) {
	n := startNode(t, rest.Config{})
	n.mustDfs("mkdir", "-p", "dfs:/a/b/c/", "/a/b", "/")
	n.mustDfs("mkdir", "/d", "dfs:e&f/")
	n.mustDfs("cp", "/proc/self/status", "dfs:/a/file")
	n.fails("already_exists", "mkdir", "/d")
	n.fails("dfs:/x does not exist; with -p", "mkdir", "/x/y")
	n.fails("already_exists", "mkdir", "-p", "/a/file")
	n.fails("empty", "mkdir", "")

	n.mustDfs("clone", "dfs:/a/", "/e&f/g h/")
	n.lists("/e&f/g h", "b/ file")
	n.fails("/d exists", "clone", "/a", "/d")
	n.fails("not_found", "clone", "/none", "/x")

	n.mustDfs("mv", "/a/file", "/a/renamed")
	n.fails("not_a_directory", "mv", "/a/renamed", "/new/")
	n.fails("is not a directory", "mv", "/a/b", "/a/renamed", "/new")
	n.fails("into_itself", "mv", "/a", "/a/b")
	n.fails("not_found", "mv", "/gone", "/a/b/", "/a/renamed", "/d") // as after an interruption
	n.lists("/d", "b/ renamed")
	n.mustDfs("mv", "/e&f/g h/file", "/a/renamed")
	n.fails("has just been moved", "mv", "/a/renamed", "/d/renamed", "/")
	n.mustDfs("mv", "/d/", "/moved/")
	n.lists("/moved", "b/ renamed")
}

func TestClone_FailsUnlessTheNodeSaysThatItIsComplete(t *testing.T) {
	n := startNode(t, rest.Config{})
	for reply, says := range map[string]string{
		`{"done":1}`: "lost the node",
		`{"done":1}{"done":2,"code":"quota","message":"too much"}`: "too much",
	} {
		n.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			_, _ = w.Write([]byte(reply))
			return true
		}
		n.fails(says, "clone", "/a", "/b")
	}
}

func TestInterruptedCp_GivesTheSameTreeWhenRunAgain(t *testing.T) {
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	src, back := filepath.Join(dir, "src"), filepath.Join(dir, "back")
	for _, name := range []string{"sub/a", "sub/z"} {
		admintest.WriteFile(t, filepath.Join(src, name), name)
	}
	var broken atomic.Bool
	n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		fails := broken.Load() && strings.HasSuffix(r.URL.Path, "/z")
		if fails {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return fails
	}
	for i, c := range [][2]string{{src, "dfs:/up"}, {"dfs:/up", "dfs:/within/"}, {"dfs:/within", back}} {
		broken.Store(true)
		n.fails("run the command again", "cp", "-r", "--parallel", "1", c[0], c[1])
		broken.Store(false)
		if i == 0 { // the source changes meanwhile
			if err := os.Rename(filepath.Join(src, "sub/a"), filepath.Join(src, "sub/b")); err != nil {
				t.Fatal(err)
			}
		}
		n.mustDfs("cp", "-r", c[0], c[1])
	}
	n.lists("/", "up/ within/")
	found, err := filepath.Glob(dir + "/*/*/*")
	if got := strings.ReplaceAll(strings.Join(found, " "), dir, ""); err != nil ||
		got != "/back/sub/b /back/sub/z /src/sub/b /src/sub/z" {
		t.Errorf("%s, %v", got, err)
	}
	if got, err := os.ReadFile(back + "/sub/b"); err != nil || string(got) != "sub/a" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestCp_CopiesFilesAtTheSameTime(t *testing.T) {
	const files = 8
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	for i := range files {
		admintest.WriteFile(t, filepath.Join(dir, fmt.Sprint(i)), "x")
	}
	var all sync.WaitGroup
	all.Add(files)
	n.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && r.URL.RawQuery == "" { // no file is answered before all have begun
			all.Done()
			all.Wait()
		}
		return false
	}
	n.mustDfs("cp", "-r", dir, "dfs:/copy")
	if code, _, errs := n.dfs("", "cp", "-r", "--parallel", "0", dir, "dfs:/x"); code != cli.ExitUsage {
		t.Errorf("%d %s", code, errs)
	}
}

func TestCpAndMv_NeedNotListTheTarget(t *testing.T) {
	n := startNode(t, rest.Config{})
	n.mustDfs("mkdir", "/drop", "/d")
	n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		refused := r.URL.Query().Has("list") && strings.HasSuffix(r.URL.Path, "/drop")
		if refused {
			http.Error(w, `{"code":"forbidden"}`, http.StatusForbidden)
		}
		return refused
	}
	n.mustDfs("mkdir", "-p", "/drop")
	n.mustDfs("cp", "/proc/self/status", "dfs:/drop")
	n.mustDfs("mv", "/d", "/drop")
	n.intercept = nil
	n.lists("/drop", "d/ status")
}

func TestCp_TakesOnlyATypedDashForAStream(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	admintest.WriteFile(t, "-", "content")
	n.mustDfs("cp", "-r", ".", "dfs:/up")
	if got := n.mustDfs("cat", "/up/-"); got != "content" {
		t.Errorf("the upload has %q", got)
	}
	t.Chdir(t.TempDir())
	out := n.mustDfs("cp", "dfs:/up/-", ".")
	if _, err := os.Stat("-"); err != nil || out != "" {
		t.Errorf("the download: %v, and the output %q", err, out)
	}
}

// Another user can predict the name of an incomplete copy.
func TestCp_DoesNotTakeOverASymlink(t *testing.T) {
	n, dir, other := startNode(t, rest.Config{}), t.TempDir(), t.TempDir()
	n.mustDfs("mkdir", "/d")
	n.mustDfs("cp", "/proc/self/status", "dfs:/d/f")
	n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		fails := strings.HasSuffix(r.URL.Path, "/f")
		if fails {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return fails
	}
	n.fails("run the command again", "cp", "-r", "dfs:/d", dir+"/copy")
	n.intercept = nil
	left, err := filepath.Glob(dir + "/" + tempPrefix + "*")
	if err != nil || len(left) != 1 {
		t.Fatalf("%q, %v", left, err)
	}
	admintest.WriteFile(t, other+"/precious", "x")
	if err := errors.Join(os.Remove(left[0]), os.Symlink(other, left[0])); err != nil {
		t.Fatal(err)
	}
	n.mustDfs("cp", "-r", "dfs:/d", dir+"/copy")
	if found, err := filepath.Glob(other + "/*"); err != nil || len(found) != 1 || found[0] != other+"/precious" {
		t.Errorf("the target of the symlink has %q, %v", found, err)
	}
	if _, err := os.Stat(dir + "/copy/f"); err != nil {
		t.Error(err)
	}
}

// Two machines have different files at the same path.
func TestCp_DoesNotTakeOverTheCopyOfAnotherMachine(t *testing.T) {
	n, src := startNode(t, rest.Config{}), t.TempDir()
	admintest.WriteFile(t, src+"/a", "x")
	defer func(old func() (string, error)) { hostname = old }(hostname)
	var begun atomic.Bool
	n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if !r.URL.Query().Has("rename") {
			return false
		}
		if begun.Swap(true) { // the second machine is not that far yet
			w.WriteHeader(http.StatusServiceUnavailable)
			return true
		}
		hostname = func() (string, error) { return "another machine", nil }
		if err := os.Rename(src+"/a", src+"/b"); err != nil {
			t.Error(err)
		}
		n.fails("503", "cp", "-r", src, "dfs:/results")
		return false
	}
	n.mustDfs("cp", "-r", src, "dfs:/results")
	n.lists("/results", "a")
}

func TestCp_RefusesWhatCpRefuses(t *testing.T) {
	n := startNode(t, rest.Config{})
	n.mustDfs("mkdir", "/d")
	n.mustDfs("cp", "/proc/self/status", "dfs:/d/f")
	n.fails("the same", "cp", "dfs:/d/f", "dfs:/d")
	n.fails("the same", "cp", "-r", "dfs:/d/", "dfs:/")
}
