package nodes

import (
	"fmt"
	"testing"
	"time"

	"dfs/raftmeta/state"
	"dfs/test/e2e/internal/agent"
	"dfs/test/harness"
	"dfs/test/must"
)

// TestRollingUpgrade_NoCallFails upgrades a cluster of the newest release, one node after the
// other, and then one of its two mounts, while both mounts are used. The last node to be upgraded
// makes the cluster change to the newest feature level, and then no node can go back. The workload
// checks every answer, so a stale read or a lost write also fails the test.
func TestRollingUpgrade_NoCallFails(t *testing.T) {
	harness.Parallel(t)
	c := harness.NewestRelease.StartCluster(t, 3, nil)
	old := harness.NewestRelease.Program(t, "dfsmount")
	a, b := c.MountBy(old, nil), c.MountBy(old, nil)
	a.Sh(time.Minute, "mkdir kept; for i in $(seq 40); do head -c ${i}000 /dev/urandom > kept/f$i; done; sync kept/*; cd kept; sha256sum f* > ../sums; sync ../sums")

	work := agent.Start(t)
	work.Do(agent.Request{Do: "load", Path: a.Dir, To: b.Dir})
	for _, node := range c.Nodes {
		before := told(t, work)
		node.Upgrade()
		c.WaitFormed(3)
		stalls(t, work, before)
	}
	before := told(t, work)
	must.Eventually(t, time.Minute, func() error { return atLevel(c, state.NewestLevel) })
	stalls(t, work, before)
	work.Do(agent.Request{Do: "unload"})

	b.Unmount()
	upgraded := c.Mount()
	upgraded.Sh(time.Minute, "cd kept && sha256sum --quiet -c ../sums")
	work.Do(agent.Request{Do: "load", Path: a.Dir + "/kept", To: upgraded.Dir + "/kept"})
	stalls(t, work, told(t, work))
	work.Do(agent.Request{Do: "unload"})
	c.WaitSettled(90 * time.Second)

	node := c.Follower()
	node.Downgrade(harness.NewestRelease)
	if code := node.Wait(time.Minute); code == 0 || !node.Logged("too old for the cluster") {
		t.Errorf("the release does not know the feature level, but ends with exit code %d:\n%s", code, node.Tail(5))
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
