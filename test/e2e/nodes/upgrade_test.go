package nodes

import (
	"fmt"
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/test/e2e/internal/agent"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// TestRollingUpgrade_NoCallFails upgrades a cluster of the previous version, one node after the
// other, and then one of its two mounts, while both mounts are used. The last node to be upgraded
// makes the cluster change to the newest feature level, and then no node can go back. The workload
// checks every answer, so a stale read or a lost write also fails the test.
func TestRollingUpgrade_NoCallFails(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartPreviousCluster(t, 3)
	old := harness.PreviousProgram(t, "dfsmount")
	a, b := c.MountBy(old, nil), c.MountBy(old, nil)
	a.Sh(time.Minute, "mkdir kept; for i in $(seq 40); do head -c ${i}000 /dev/urandom > kept/f$i; done; sync kept/*; cd kept; sha256sum f* > ../sums; sync ../sums")

	work := agent.Start(t)
	work.Do(agent.Request{Do: "load", Path: a.Dir, To: b.Dir})
	for i, node := range c.Nodes {
		before := told(t, work)
		node.Upgrade()
		c.WaitFormed(3)
		if i < len(c.Nodes)-1 { // the older nodes do not know this command, and would stop if it were in the log
			if r := c.Dfs(c.Addrs(), "account", "add", "early"); r.Code == 0 {
				t.Error("the cluster has an account that its older nodes do not know")
			}
		}
		stalls(t, work, before)
	}
	before := told(t, work)
	must.Eventually(t, time.Minute, func() error { return atLevel(c, state.NewestLevel) })
	stalls(t, work, before)
	rig.AddAccount(t, c, "add", "alice")
	work.Do(agent.Request{Do: "unload"})

	b.Unmount()
	upgraded := c.Mount()
	upgraded.Sh(time.Minute, "cd kept && sha256sum --quiet -c ../sums")
	work.Do(agent.Request{Do: "load", Path: a.Dir + "/kept", To: upgraded.Dir + "/kept"})
	stalls(t, work, told(t, work))
	work.Do(agent.Request{Do: "unload"})
	c.WaitSettled(90 * time.Second)

	node := c.Follower()
	node.Downgrade(harness.Releases[0])
	if code := node.Wait(time.Minute); code == 0 || !node.Logged("upgrade this node") {
		t.Errorf("the previous version does not know the feature level, but ends with exit code %d:\n%s", code, node.Tail(5))
	}
}

// atLevel returns an error unless all nodes have a feature level.
func atLevel(c *harness.Cluster, level uint64) error {
	for _, node := range c.Nodes {
		s, err := c.Status(node)
		if err != nil {
			return err
		}
		if s.Level != level {
			return fmt.Errorf("%s has feature level %d, not %d", node.Name, s.Level, level)
		}
	}
	return nil
}
