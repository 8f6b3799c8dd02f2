package nodes

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/tier"
)

// If the leader of a cluster that nobody uses goes, it must be replaced, and the first read must see
// what was written last.
func TestLeaderGoneWhileTheClusterIsIdle_WritesContinueSoon(t *testing.T) {
	tier.Timing.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	a, b := c.Mount(), c.Mount()
	write := func(text string) time.Duration {
		began := time.Now()
		if err := os.WriteFile(filepath.Join(a.Dir, "file"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		if got, err := os.ReadFile(filepath.Join(b.Dir, "file")); err != nil || string(got) != text {
			t.Fatalf("the other mount reads %q, not %q: %v", got, text, err)
		}
		return took
	}
	write("before")
	for _, fault := range []struct {
		name    string
		do, end func(*harness.Node)
	}{
		{"killed", (*harness.Node).Kill, func(n *harness.Node) { n.Restart() }},
		{"stopped", func(n *harness.Node) { n.Signal(syscall.SIGSTOP) }, func(n *harness.Node) { n.Signal(syscall.SIGCONT) }},
	} {
		leader := c.Leader()
		fault.do(leader)
		took := write("after the leader was " + fault.name)
		t.Logf("%s was %s: the next write took %s", leader.Name, fault.name, took)
		if took > 5*time.Second { // half of the session timeout
			t.Errorf("a write took %s after the leader was %s", took, fault.name)
		}
		fault.end(leader)
		c.WaitFormed(3)
		write("after the leader was back")
	}
}
