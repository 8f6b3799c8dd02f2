package rig

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// Operate runs a command of dfs that may take minutes.
func Operate(t testing.TB, c *harness.Cluster, code int, args ...string) string {
	t.Helper()
	r := harness.Command{Argv: append([]string{harness.Program(t, "dfs"), "--addr", c.Addrs()}, args...),
		Env: c.CommandEnv, Timeout: 5 * time.Minute}.Exec()
	if r.Code != code || r.Hung {
		t.Fatalf("dfs %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), r.Code, code, r.Out, r.Err)
	}
	t.Logf("dfs %s, %v:\n%s%s", strings.Join(args, " "), r.Took, r.Out, r.Err)
	return r.Out
}

// Dfs runs a command of dfs and checks its exit code and output.
func Dfs(c *harness.Cluster, addr string, code int, wants []string, args ...string) error {
	r := c.Dfs(addr, args...)
	if r.Code != code {
		return fmt.Errorf("dfs %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), r.Code, code, r.Out, r.Err)
	}
	return Want(r.Out+r.Err, wants...)
}

// AddAccount runs "dfs account" and returns what it prints.
func AddAccount(t *testing.T, c *harness.Cluster, args ...string) string {
	t.Helper()
	r := c.Dfs(c.Addrs(), append([]string{"account"}, args...)...)
	if r.Failure() != nil {
		t.Fatal(r.Failure())
	}
	return strings.TrimSpace(r.Out)
}
