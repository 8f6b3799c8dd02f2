package storage

import (
	"errors"
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

var chainAll = flag.Bool("chain.all", false, "kill, stop and cut off each node of a chain at each step")

// chainFault is what happens to one node of the chain n1, n2, n3.
type chainFault struct {
	node         int
	step, action string
}

func chainFaults() (all []chainFault) {
	if !*chainAll {
		return []chainFault{{1, "chain.forward", "kill"}}
	}
	for _, action := range []string{"kill", "stop", "cut"} {
		for _, step := range []string{"chain.accept", "chain.receive", "chain.forward", "chain.store", "chain.vote"} {
			for node := range 3 {
				if node < 2 || step != "chain.forward" {
					all = append(all, chainFault{node, step, action})
				}
			}
		}
	}
	return all
}

// A program that writes and syncs sees no error when a node of its chain fails, and the other nodes have
// its data.
func TestChain_LosesNothingWhenANodeFails(t *testing.T) {
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3)
	source := t.TempDir() + "/source"
	harness.Shell(t, time.Minute, "/", "seq 150000 > "+source)
	for _, f := range chainFaults() {
		t.Run(fmt.Sprintf("%s_n%d_at_%s", f.action, f.node+1, f.step), func(t *testing.T) {
			c.In(t)
			victim, action := c.Nodes[f.node], "stop"
			if f.action == "kill" {
				action = "kill"
			}
			victim.Stop(time.Minute)
			victim.Start(fmt.Sprintf("DFS_FAILPOINTS=%s=%s@1", f.step, action))
			c.WaitFormed(3)
			m := c.Mount("--write-policy", "round-robin") // with three nodes, always in the order of their names

			written := writeUntil(m, source, func() bool { return !victim.Alive() || rig.IsStopped(victim.PID()) }, func() {
				if f.action == "cut" {
					fabric.Cut(victim)
					victim.Signal(syscall.SIGCONT)
				}
			})
			if written != nil {
				t.Error(written)
			}
			m.Unmount() // so that the bytes come from the nodes
			m.Start(nil)
			m.Sh(time.Minute, "for f in copy*; do cmp $f "+source+"; done; rm copy*")

			if victim.Kill(); f.action == "cut" {
				fabric.Heal(victim)
			}
			victim.Start()
			c.WaitFormed(3)
		})
	}
}

// writeUntil writes and syncs copies of source until hit returns true. Then it calls onHit, while the last
// copy may still be under way, and waits for that.
func writeUntil(m *harness.Mount, source string, hit func() bool, onHit func()) error {
	for i := range 100 {
		done := make(chan error, 1)
		go func() {
			done <- harness.Command{Dir: m.Dir, Argv: []string{"dd", "if=" + source, fmt.Sprint("of=copy", i), "bs=4M",
				"conv=fsync"}}.Exec().Failure()
		}()
		for len(done) == 0 && !hit() {
			time.Sleep(10 * time.Millisecond)
		}
		if hit() {
			onHit()
			return <-done
		}
		if err := <-done; err != nil {
			return err
		}
	}
	return errors.New("the node has not reached the step")
}
