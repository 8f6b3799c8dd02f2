package files

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/fs/rest"
	"dfs/test/must"
)

func TestCp_KeepsAndUpdatesSymlinks(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	must.Succeed(t, errors.Join(os.Mkdir("src", 0o700), os.Symlink("first", "src/link"), os.Mkdir("back", 0o700)))
	n.mustDfs("cp", "-r", "src", "dfs:/")
	n.mustDfs("cp", "-r", "dfs:/src", "back")
	for _, target := range []string{"../up", "/not utf8 \xff&a=b+%", "/not utf8 \xff&a=b+%"} {
		must.Succeed(t, errors.Join(os.Remove("src/link"), os.Symlink(target, "src/link")))
		n.mustDfs("cp", "-r", "src", "dfs:/")
		n.mustDfs("cp", "-r", "dfs:/src", "back")
		if got, err := os.Readlink("back/src/link"); got != target {
			t.Errorf("the copy leads to %q, want %q: %v", got, target, err)
		}
	}
	n.lists("/src", "link")
}

func TestCp_ReplacesNoFileWithASymlink(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	admintest.WriteFile(t, "files/big", "only")
	must.Succeed(t, errors.Join(os.Mkdir("links", 0o700), os.Symlink("../files/big", "links/big")))
	n.mustDfs("cp", "-r", "files", "links", "dfs:/")
	n.fails("dfs:/files/big exists and is not a symlink", "cp", "-r", "links/.", "dfs:/files")
	n.fails("files/big exists and is not a symlink", "cp", "-r", "dfs:/links/.", "files")
	wantContent(t, "files/big", "only")
	if got := n.mustDfs("cat", "dfs:/files/big"); got != "only" {
		t.Errorf("the file in the cluster has %q", got)
	}
}

func TestCp_WritesThroughNoSymlinkOfAnEarlierCopy(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	admintest.WriteFile(t, "outside/f", "mine")
	admintest.WriteFile(t, "second/file", "other")
	admintest.WriteFile(t, "second/dir/f", "other")
	must.Succeed(t, errors.Join(os.Mkdir("first", 0o700),
		os.Symlink("../outside/f", "first/file"), os.Symlink("../outside", "first/dir")))
	n.mustDfs("cp", "-r", "outside", "first", "second", "dfs:/")
	n.fails("2 paths could not be copied", "cp", "-r", "dfs:/second/.", "first")
	n.fails("2 paths could not be copied", "cp", "-r", "second/.", "dfs:/first")
	n.fails("first/dir is a symlink", "cp", "-r", "dfs:/second/dir", "first")
	n.fails("first/file is a symlink", "cp", "dfs:/second/file", "first")
	n.fails("first/file is a symlink", "cp", "second/file", "dfs:/first/")
	wantContent(t, "outside/f", "mine")
	if got := n.mustDfs("cat", "dfs:/outside/f"); got != "mine" {
		t.Errorf("the file in the cluster has %q", got)
	}
}

func TestCp_FailsForAPipe(t *testing.T) {
	n, src := startNode(t, rest.Config{}), t.TempDir()
	admintest.WriteFile(t, src+"/f", "x")
	must.Succeed(t, syscall.Mkfifo(src+"/pipe", 0o600))
	n.fails("pipe: it is a device, a pipe or a socket", "cp", "-r", src, "dfs:/up")
	n.lists("/up", "f")
}

func TestCp_TakesPathsThatAreTooLongForTheKernel(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	root, deep := must.Get(os.OpenRoot(".")), strings.Repeat("/"+strings.Repeat("p", 200), 45)
	defer root.Close()
	must.Succeed(t, errors.Join(root.MkdirAll("src"+deep, 0o700), root.Symlink("f", "src"+deep+"/link")))
	for _, content := range []string{"new", "replaced"} {
		must.Succeed(t, root.WriteFile("src"+deep+"/f", []byte(content), 0o600))
		n.mustDfs("cp", "-r", "src/.", "dfs:/up")
		n.mustDfs("cp", "-r", "dfs:/up/.", "back")
		if got, err := root.ReadFile("back" + deep + "/link"); string(got) != content {
			t.Errorf("the copy has %q, want %q: %v", got, content, err)
		}
	}
	var plan warmPlan
	if err := plan.scan(t.Context(), "back"); err != nil || plan.files != 1 || plan.parts[0].load(false) != nil {
		t.Errorf("dfs warm finds %d files: %v", plan.files, err)
	}
}

func TestReadingCommands_TakeNoOtherFileOfTheSameName(t *testing.T) {
	n := startNode(t, rest.Config{})
	t.Chdir(t.TempDir())
	admintest.WriteFile(t, "notes", "local")
	n.dfs("top", "cp", "-", "dfs:/notes")
	n.fails("write dfs:/notes", "cat", "notes")
	n.fails("write dfs:/notes", "ls", "notes")
}
