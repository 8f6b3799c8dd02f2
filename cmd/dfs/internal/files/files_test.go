package files

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/blob/memstore"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/fs/rest"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
)

// node serves the files of an in-memory cluster over HTTP.
type node struct {
	t         *testing.T
	addr      string
	files     *vfs.FS
	handler   http.Handler
	intercept func(http.ResponseWriter, *http.Request) bool
}

func startNode(t *testing.T, cfg rest.Config) *node {
	t.Helper()
	meta, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(meta.Close)
	n := &node{t: t}
	n.files, err = vfs.New(t.Context(), vfs.Config{OpTimeout: 10 * time.Second}, meta.Mount(nil),
		memstore.New(memstore.Config{Node: "n1"}))
	if err != nil {
		t.Fatal(err)
	}
	cfg.FS = func(context.Context) (*vfs.FS, error) { return n.files, nil }
	n.handler = rest.New(cfg).Before(http.NotFoundHandler())
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.intercept == nil || !n.intercept(w, r) {
			n.handler.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() {
		srv.Close()
		if err := n.files.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	n.addr = strings.TrimPrefix(srv.URL, "http://")
	return n
}

func (n *node) command() *cobra.Command {
	root := &cobra.Command{Use: "dfs"}
	root.AddCommand(Commands(admin.NewOptions(root, []string{"DFS_HTTP=" + n.addr}))...)
	return root
}

func (n *node) dfs(stdin string, args ...string) (code int, out, errs string) {
	return admintest.Run(n.command(), stdin, args...)
}

func (n *node) mustDfs(args ...string) string {
	n.t.Helper()
	return admintest.MustRun(n.t, n.command(), args...)
}

func TestCp_CopiesBothWays(t *testing.T) {
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	src := filepath.Join(dir, "a b%")
	admintest.WriteFile(t, src, "content")
	n.mustDfs("cp", src, "dfs:/x")
	n.mustDfs("cp", src, "dfs:") // into the root directory, with the same name
	if got := n.mustDfs("cat", "/x", "dfs:/a b%"); got != "contentcontent" {
		t.Errorf("cat: %q", got)
	}
	if got := n.mustDfs("ls"); got != "a b%\nx\n" {
		t.Errorf("ls: %q", got)
	}
	if got := n.mustDfs("ls", "-l", "/x"); !strings.Contains(got, "file") || !strings.Contains(got, " 7 ") {
		t.Errorf("ls -l: %q", got)
	}
	n.mustDfs("cp", "dfs:/a b%", filepath.Join(dir, "back"))
	n.mustDfs("cp", "dfs:/x", dir)
	for _, name := range []string{"back", "x"} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != "content" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if code, _, errs := n.dfs("piped", "cp", "-", "dfs:/piped"); code != 0 || n.mustDfs("cp", "dfs:/piped", "-") != "piped" {
		t.Errorf("standard input: %d %s", code, errs)
	}
	admintest.WriteFile(t, filepath.Join(dir, "empty"), "")
	n.mustDfs("cp", filepath.Join(dir, "empty"), "dfs:/x")
	if got := n.mustDfs("cat", "/x"); got != "" {
		t.Errorf("replaced by nothing: %q", got)
	}
}

func TestCpOfATree_CopiesEverything(t *testing.T) {
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	tree := map[string]string{"f": "1", "d/g": "2", "d/e/h": "3", "d/\xff": "4"}
	for name, content := range tree {
		admintest.WriteFile(t, filepath.Join(dir, "src", name), content)
	}
	if err := os.Symlink("f", filepath.Join(dir, "src", "link")); err != nil {
		t.Fatal(err)
	}
	n.mustDfs("cp", "-r", filepath.Join(dir, "src"), "dfs:/dst")
	if _, err := n.files.Symlink(t.Context(), vfs.Caller{}, fs.RootIno, "out", "/etc"); err != nil {
		t.Fatal(err)
	}
	n.mustDfs("cp", "-r", "dfs:/", filepath.Join(dir, "back"))
	for name, want := range map[string]string{"out": "/etc", "dst/link": "f"} {
		if got, err := os.Readlink(filepath.Join(dir, "back", name)); got != want {
			t.Errorf("%s leads to %q, %v", name, got, err)
		}
	}
	for name, content := range tree {
		if got, err := os.ReadFile(filepath.Join(dir, "back", "dst", name)); err != nil || string(got) != content {
			t.Errorf("%q: %q, %v", name, got, err)
		}
	}
	if code, _, errs := n.dfs("", "cp", "dfs:/dst", dir); code != cli.ExitUsage || !strings.Contains(errs, "use -r") {
		t.Errorf("a directory without -r: %d %s", code, errs)
	}
}

func TestCp_TreatsExistingTargetsLikeCp(t *testing.T) {
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	n.mustDfs("cp", "/proc/self/status", "dfs:/proc") // reports size 0
	if got := n.mustDfs("cat", "/proc"); !strings.Contains(got, "Pid:") {
		t.Errorf("a file of /proc has become %q", got)
	}
	tree, link := filepath.Join(dir, "tree"), filepath.Join(dir, "link")
	admintest.WriteFile(t, filepath.Join(tree, "f"), "in the tree")
	if err := os.Symlink("tree", link); err != nil {
		t.Fatal(err)
	}
	n.mustDfs("cp", "-r", link, "dfs:/copy")
	if got := n.mustDfs("cat", "/copy/f"); got != "in the tree" {
		t.Errorf("a link to a directory has become %q", got)
	}
	defer syscall.Umask(syscall.Umask(0o077))
	long := filepath.Join(dir, strings.Repeat("n", fs.NameMax))
	n.mustDfs("cp", "dfs:/copy/f", long)
	if info, err := os.Stat(long); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the umask is not obeyed: %v, %v", info.Mode(), err)
	}
	old, oldLink, pipe := filepath.Join(dir, "old"), filepath.Join(dir, "old-link"), filepath.Join(dir, "pipe")
	admintest.WriteFile(t, old, "old")
	if err := errors.Join(os.Chmod(old, 0o640), os.Symlink("old", oldLink), syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	n.mustDfs("cp", "dfs:/copy/f", oldLink)
	info, err := os.Stat(old)
	if got, readErr := os.ReadFile(old); err != nil || readErr != nil || string(got) != "in the tree" ||
		info.Mode().Perm() != 0o640 {
		t.Errorf("what a link leads to: %q, %v, %v, %v", got, info.Mode(), err, readErr)
	}
	reader, err := os.OpenFile(pipe, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	n.mustDfs("cp", "dfs:/copy/f", pipe)
	if info, err := os.Lstat(pipe); err != nil || info.Mode().Type() != os.ModeNamedPipe {
		t.Fatalf("the pipe was replaced: %v, %v", info.Mode(), err)
	}
	got := make([]byte, len("in the tree"))
	if _, err := io.ReadFull(reader, got); err != nil || string(got) != "in the tree" {
		t.Errorf("through the pipe: %q, %v", got, err)
	}
}

func TestFailedCp_KeepsTheOldFile(t *testing.T) {
	n, dir := startNode(t, rest.Config{}), t.TempDir()
	dst := filepath.Join(dir, "f")
	admintest.WriteFile(t, dst, "old")
	n.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.RawQuery != "" {
			return false
		}
		w.Header().Set("Content-Length", "100")
		_, _ = w.Write([]byte("half"))
		return true
	}
	if code, _, errs := n.dfs("", "cp", "dfs:/f", dst); code != cli.ExitFailed || !strings.Contains(errs, "EOF") {
		t.Errorf("%d %s", code, errs)
	}
	entries, err := os.ReadDir(dir)
	if got, readErr := os.ReadFile(dst); readErr != nil || string(got) != "old" || err != nil || len(entries) != 1 {
		t.Errorf("%q, %v, %v", got, entries, err)
	}
}

func TestFileErrors_IncludeTheNodesMessage(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	admintest.WriteFile(t, tokens, "# one\n0123456789abcdef\n")
	known, err := rest.ReadTokens(tokens)
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, rest.Config{Tokens: known})
	n.mustDfs("ls", "--token-file", tokens)
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"ls"}, cli.ExitFailed, "unauthorized"},
		{[]string{"cat", "/none", "--token-file", tokens}, cli.ExitFailed, "dfs:/none: no such file or directory (not_found)"},
		{[]string{"cat", "/../x", "--token-file", tokens}, cli.ExitFailed, "invalid_path"},
		{[]string{"cp", "/a", "/b"}, cli.ExitUsage, "must start with"},
		{[]string{"ls", "--http", "a:b:c"}, cli.ExitUsage, "--http"},
		{[]string{"ls", "--token-file", "/none"}, cli.ExitUsage, "--token-file"},
	} {
		if code, _, errs := n.dfs("", c.args...); code != c.code || !strings.Contains(errs, c.says) {
			t.Errorf("dfs %q: exit code %d, %s", c.args, code, errs)
		}
	}
}

func TestNamesFromANode_StayInTheDirectory(t *testing.T) {
	for href, want := range map[string]string{
		"/v1/fs/d/a%20b": "a b", "/v1/fs/d/...": "...", "/v1/fs/..": "", "/v1/fs/%2e%2e": "", "/v1/fs/%2fetc": "",
		"/v1/fs/": "", "/etc/x": "", "/v1/fs/%zz": "",
	} {
		if got, err := localName(href); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", href, got, err)
		}
	}
}

func TestFilesOverTLS_UseAMountCertificate(t *testing.T) {
	ca := admintest.NewCA(t)
	n := startNode(t, rest.Config{})
	var seen []string
	plain := n.handler
	n.addr = admintest.ServeTLS(t, ca, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, err := pki.PeerOf(*r.TLS)
		if err != nil {
			t.Error(err)
		}
		seen = append(seen, string(p.Role))
		plain.ServeHTTP(w, r)
	}))
	dir := admintest.Issued(t, ca, pki.RoleMount)
	src := filepath.Join(t.TempDir(), "x")
	admintest.WriteFile(t, src, "content")
	n.mustDfs("cp", src, "dfs:/x", "--tls-dir", dir)
	if got := n.mustDfs("cat", "/x", "--tls-dir", dir) + n.mustDfs("ls", "--tls-dir", dir); got != "contentx\n" {
		t.Errorf("it reads %q", got)
	}
	for _, role := range seen {
		if role != "mount" {
			t.Errorf("the node sees the role %q", role)
		}
	}
	for name, c := range map[string]struct{ dir, says string }{
		"another authority": {admintest.Issued(t, admintest.NewCA(t), pki.RoleMount), "unknown authority"},
		"an admin":          {admintest.Issued(t, ca, pki.RoleAdmin), `no certificate for the role "mount"`},
	} {
		if code, out, errs := n.dfs("", "cat", "/x", "--tls-dir", c.dir); code == 0 || out != "" ||
			!strings.Contains(errs, c.says) {
			t.Errorf("%s: exit code %d, %q, %q", name, code, out, errs)
		}
	}
	if code, out, _ := n.dfs("", "cat", "/x"); code == 0 || out != "" {
		t.Errorf("without TLS: exit code %d, %q", code, out)
	}
}
