package storage

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

var repairAll = flag.Bool("repair.all", false, "kill, stop and cut off the source, the target and the leader at each step of a repair")

// repairFault is what happens to a node when it reaches a step.
type repairFault struct{ role, step, action string }

func repairFaults() (all []repairFault) {
	if !*repairAll {
		return []repairFault{{"target", "keeper.repair.stage.after", "kill"}}
	}
	for _, action := range []string{"kill", "stop", "cut"} {
		all = append(all, repairFault{"source", "repair.send", action},
			repairFault{"target", "keeper.repair.read.before", action},
			repairFault{"target", "keeper.repair.stage.before", action},
			repairFault{"target", "keeper.repair.stage.after", action},
			repairFault{"leader", "keeper.task.send.before", action},
			repairFault{"leader", "keeper.repair.propose.before", action},
			repairFault{"leader", "keeper.repair.propose.after", action})
	}
	return all
}

func mustDfs(t *testing.T, c *harness.Cluster, args ...string) string {
	t.Helper()
	r := c.Dfs(c.Addrs(), args...)
	if err := r.Failure(); err != nil {
		t.Fatal(err)
	}
	return r.Out
}

// A node is drained, and another one fails in the middle of that. The drain ends after its return.
func TestRepair_LosesNothingWhenANodeFails(t *testing.T) {
	harness.Parallel(t)
	for _, f := range repairFaults() {
		t.Run(fmt.Sprintf("%s_%s_at_%s", f.action, f.role, f.step), func(t *testing.T) {
			if *repairAll {
				t.Parallel()
			}
			failDuringDrain(t, f)
		})
	}
}

func failDuringDrain(t *testing.T, f repairFault) {
	c, fabric := harness.StartNetnsCluster(t, 5, "--replicas", "4") // so a drain has one target for each blob
	m := c.Mount("--write-policy", "round-robin")
	m.Sh(time.Minute, "for i in $(seq 16); do seq $i 200000 | dd of=f$i bs=4M iflag=fullblock conv=fsync; done")
	m.Unmount()
	mustDfs(t, c, "repair", "set", "--pause", "1h")
	victim := armNode(c, f)
	drained := c.After(victim)
	mustDfs(t, c, "node", "drain", "--background", drained.Name)
	mustDfs(t, c, "repair", "set", "--pause", "0")
	must.Eventually(t, time.Minute, func() error {
		if victim.Alive() && !rig.IsStopped(victim.PID()) {
			return errors.New("the node has not reached the step")
		}
		return nil
	})
	if f.action == "cut" {
		fabric.Cut(victim)
		victim.Signal(syscall.SIGCONT)
	}
	must.Eventually(t, time.Minute, func() error {
		if r := c.Dfs(drained.RPC, "repair"); !strings.Contains(r.Out, "node "+victim.Name+" is down") {
			return fmt.Errorf("dfs repair: %s%s", r.Out, r.Err)
		}
		return nil
	})
	switch f.action {
	case "kill":
		victim.Start()
	case "stop":
		victim.Signal(syscall.SIGCONT)
	case "cut":
		fabric.Heal(victim)
	}
	must.Eventually(t, 2*time.Minute, func() error { return c.Dfs(c.Addrs(), "node", "drain", drained.Name).Failure() })
	c.WaitSettled(2 * time.Minute)
	mustDfs(t, c, "fsck")
	drained.Stop(time.Minute)
	m.Start(nil)
	m.Sh(time.Minute, "for i in $(seq 16); do seq $i 200000 | cmp - f$i; done")
}

// armNode returns a node that has the failpoint, and that leads if the step is one of the leader.
// A test cannot choose the winner of an election. So all nodes get the failpoint, and then the
// followers lose it.
func armNode(c *harness.Cluster, f repairFault) *harness.Node {
	restart := func(n *harness.Node, env ...string) {
		n.Kill()
		n.Start(env...)
		c.WaitFormed(len(c.Nodes))
	}
	failpoint := fmt.Sprintf("DFS_FAILPOINTS=%s=%s@1", f.step, strings.Replace(f.action, "cut", "stop", 1))
	if victim := c.Follower(); f.role != "leader" {
		restart(victim, failpoint)
		return victim
	}
	for _, n := range c.Nodes {
		restart(n, failpoint)
	}
	victim := c.Leader()
	for n := c.After(victim); n != victim; n = c.After(n) {
		restart(n)
	}
	return victim
}

func TestRepairSet_PausesADrainAndSurvivesItsLeader(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4)
	m := c.Mount("--write-policy", "round-robin")
	m.Sh(time.Minute, "dd if=/dev/urandom of=f bs=1M count=16 conv=fsync")
	for _, bad := range []string{"", "--limit=50", "--limit=0", "--limit=fast", "--pause=-1h", "--pause=soon"} {
		if r := c.Dfs(c.Addrs(), strings.Fields("repair set "+bad)...); r.Code != 2 {
			t.Errorf("dfs repair set %s: %+v", bad, r)
		}
	}
	mustDfs(t, c, "repair", "set", "--limit", "8 MiB/s")
	mustDfs(t, c, "repair", "set", "--pause", "1h")
	leader := c.Leader()
	leader.Kill()
	leader.Start()
	c.WaitFormed(4)
	if r := c.Dfs(c.Addrs(), "node", "drain", c.Nodes[0].Name); r.Code != 1 || !strings.Contains(r.Err, "paused") {
		t.Errorf("a drain during the pause: %+v", r)
	}
	if out := mustDfs(t, c, "status"); !strings.Contains(out, "REPAIR PAUSED") || !strings.Contains(out, "8.0 MiB/s for each node") {
		t.Errorf("dfs status:\n%s", out)
	}
	mustDfs(t, c, "repair", "set", "--pause", "0")
	mustDfs(t, c, "node", "drain", c.Nodes[0].Name)
}
