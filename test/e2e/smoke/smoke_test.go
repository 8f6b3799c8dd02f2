// Package smoke tests the main job of dfs with real processes. It needs neither root nor namespaces.
package smoke

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/tier"
)

// hangAfter only detects a hang. Sessions last as long, so that a busy machine ends none.
const hangAfter = 2 * time.Minute

func TestMain(m *testing.M) {
	tier.Short.Package()
	os.Exit(harness.Main(m))
}

func startCluster(t *testing.T) *harness.Cluster {
	return harness.StartCluster(t, 3, "--session-timeout", hangAfter.String())
}

func TestTwoMounts_ShareFilesAndSurviveTheLeader(t *testing.T) {
	harness.NeedFUSE(t)
	c := startCluster(t)
	a, b := c.Mount(), c.Mount()
	rig.MakeTree(t, filepath.Join(c.Dir, "tree"), 100)
	harness.Shell(t, hangAfter, c.Dir, "tar cf tree.tar tree; seq 1500000 >large")

	a.Sh(hangAfter, "tar xpf ../tree.tar; cp ../large .; sync large; echo one >log")
	b.Sh(hangAfter, "tar df ../tree.tar; echo two >>log")

	leader := c.Leader()
	leader.Kill()
	b.Sh(hangAfter, "cmp ../large large; mv tree moved; cp ../large second; sync second")
	a.Sh(hangAfter, "test ! -e tree; diff -r --no-dereference -x fifo ../tree moved; rm -r moved; echo three >>log")
	a.Unmount()
	b.Unmount()

	leader.Restart()
	c.WaitFormed(3)
	a.Start(nil)
	if got := a.Sh(hangAfter, "cmp ../large second; ls; cat log"); got != "large\nlog\nsecond\none\ntwo\nthree\n" {
		t.Errorf("a new mount shows %q", got)
	}
	a.Unmount()
}

func TestFileCopiedWithoutAMount_SurvivesTheLeader(t *testing.T) {
	c := startCluster(t)
	cp := func(through *harness.Node, from, to string) {
		t.Helper()
		harness.RunFor(t, hangAfter, harness.InDir(c.Dir, harness.Program(t, "dfs"), "cp", "--http", through.URL(""), from, to)...)
	}
	harness.Shell(t, hangAfter, c.Dir, "seq 1500000 >large")
	leader := c.Leader()
	cp(c.After(leader), "large", "dfs:/large")
	leader.Kill()
	cp(c.Leader(), "dfs:/large", "back")
	harness.Shell(t, hangAfter, c.Dir, "cmp large back")
}
