package nodes

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

func TestCopyDuringKills_EndsEqual(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	local := t.TempDir()
	rig.MakeTree(t, filepath.Join(local, "tree"), 150)

	// Copy the tree again and again until every node has been killed and restarted, so that each
	// kill happens during a copy.
	over := make(chan struct{})
	copied := make(chan error, 1)
	rounds := 0
	go func() {
		for {
			dst := m.Path(fmt.Sprintf("copy%d", rounds))
			script := fmt.Sprintf("cp -a %s/tree %s && diff -r --no-dereference -x fifo %[1]s/tree %[2]s", local, dst)
			r := harness.Command{Argv: []string{"sh", "-eu", "-c", script}, Timeout: 4 * time.Minute}.Exec()
			rounds++
			select {
			case <-over:
				copied <- r.Failure()
				return
			default:
			}
			if err := r.Failure(); err != nil {
				copied <- err
				return
			}
		}
	}()
	stalls := watchStalls(m.Dir)

	killed := map[string]bool{}
	for len(killed) < len(c.Nodes) {
		victim := c.Leader() // begin with the leader, which changes with each kill
		if killed[victim.Name] {
			for _, n := range c.Nodes {
				if !killed[n.Name] {
					victim = n
				}
			}
		}
		victim.Kill()
		killed[victim.Name] = true
		c.Leader() // wait for a new leader
		victim.Restart()
		c.WaitFormed(3)
	}
	close(over)
	if err := <-copied; err != nil {
		t.Fatalf("copy: %v", err)
	}
	t.Logf("%d copies; the longest stall was %s", rounds, stalls().Round(10*time.Millisecond))
	c.WaitSettled(90 * time.Second)
}

// watchStalls repeatedly creates a file, each time in a new process, until the returned function is
// called. That function returns the longest time that this took.
func watchStalls(dir string) func() time.Duration {
	over, longest := make(chan struct{}), make(chan time.Duration)
	go func() {
		var worst time.Duration
		for i := 0; ; i++ {
			select {
			case <-over:
				longest <- worst
				return
			default:
			}
			r := harness.Command{Argv: []string{"sh", "-c", fmt.Sprintf("echo %d > stall; sleep 0.05", i)}, Dir: dir}.Exec()
			worst = max(worst, r.Took-50*time.Millisecond)
		}
	}()
	return func() time.Duration { close(over); return <-longest }
}

func TestKilledMount_IsReplacedByMountingAgain(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Sh(time.Minute, "echo kept > f && sync f")
	m.Kill()
	if r := (harness.Command{Argv: []string{"ls", m.Dir}, Timeout: 10 * time.Second}).Exec(); r.Failure() == nil {
		t.Fatalf("the mount point still works after its process was killed: %q", r.Out)
	}
	m.Start(nil)
	if got := m.Sh(time.Minute, "cat f"); got != "kept\n" {
		t.Errorf("got %q", got)
	}
	m.Unmount()
}
