package frontends

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

func TestREST_AndAMountAreOneFilesystem(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "curl")
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	local := filepath.Join(c.Dir, "local")
	harness.Run(t, "sh", "-c", "head -c 20M /dev/urandom > "+local)

	// A file that one node has accepted is immediately visible on the mount, and other nodes serve
	// it.
	if got := rig.HTTPStatus(t, "-T", local, c.Nodes[0].URL("/v1/fs/f")); got != "201" {
		t.Fatalf("PUT: %s", got)
	}
	m.Sh(time.Minute, "cmp f "+local)
	harness.Run(t, "sh", "-c", fmt.Sprintf("curl -sSf %s | cmp - %s", c.Nodes[1].URL("/v1/fs/f"), local))
	harness.Run(t, "sh", "-c", fmt.Sprintf("tail -c +5000001 %s | head -c 100 > %[1]s.part; curl -sSf -r 5000000-5000099 %s | cmp - %[1]s.part", local, c.Nodes[2].URL("/v1/fs/f")))

	// The other direction, and an upload to an existing inode.
	m.Sh(time.Minute, "chmod 600 f; mkdir d; echo one > d/x; ln f d/hard")
	if got := harness.Run(t, "curl", "-sSf", c.Nodes[1].URL("/v1/fs/d/x")); got != "one\n" {
		t.Errorf("got %q", got)
	}
	if got := rig.HTTPStatus(t, "-X", "PUT", "-d", "two", c.Nodes[2].URL("/v1/fs/f")); got != "204" {
		t.Errorf("PUT over a file: %s", got)
	}
	if got := m.Sh(time.Minute, "cat d/hard; stat -c ' %a %h' f"); got != "two 600 2\n" {
		t.Errorf("got %q", got)
	}

	// An interrupted upload leaves nothing.
	harness.Run(t, "sh", "-c", fmt.Sprintf("head -c 5M %s | timeout 1 curl -sS -T - --limit-rate 1M %s; :", local,
		c.Nodes[0].URL("/v1/fs/cut")))
	if got := rig.HTTPStatus(t, c.Nodes[0].URL("/v1/fs/cut")); got != "404" {
		t.Errorf("GET after an interrupted upload: %s", got)
	}

	// The command dfs works without a mount.
	dfs := func(args ...string) string {
		t.Helper()
		argv := append([]string{harness.Program(t, "dfs")}, args...)
		return harness.Run(t, append(argv, "--http", strings.TrimPrefix(c.Nodes[1].URL(""), "http://"))...)
	}
	dfs("cp", local, "dfs:/d/")
	m.Sh(time.Minute, "cmp d/local "+local)
	if got := dfs("ls", "/d"); got != "hard\nlocal\nx\n" {
		t.Errorf("ls: %q", got)
	}
	if got := dfs("cat", "/d/x"); got != "one\n" {
		t.Errorf("cat: %q", got)
	}
	s, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	rest := 0
	for _, session := range s.Sessions {
		if strings.HasPrefix(session.Mount.Path, fs.RestPath) {
			rest++
		}
	}
	if rest != 3 {
		t.Errorf("there are %d REST sessions, want 3", rest)
	}
	c.Nodes[0].Stop(30 * time.Second) // it closes its session
}
