package commands

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// A node of another cluster has the name and the address of a dead voter.
func TestOkToStop_CountsNoStranger(t *testing.T) {
	harness.Parallel(t)
	c, other := harness.StartCluster(t, 3, "--min-replicas", "3"), harness.StartCluster(t, 1)
	eventuallyDfs(t, c, 1, "writes would fail", "node", "ok-to-stop", "n2")
	m := other.Mount()
	m.Sh(time.Minute, "touch f; sync f") // a node with an empty cluster would end when the others contact it
	m.Unmount()
	dead, stranger := c.Nodes[0], other.Nodes[0]
	dead.Kill()
	stranger.Kill()
	stranger.RPC = dead.RPC
	stranger.Restart()
	must.Eventually(t, time.Minute, func() error { return other.Dfs(dead.RPC, "status", "--ready").Failure() })
	must.Eventually(t, time.Minute, func() error {
		return rig.Dfs(c, c.Nodes[1].RPC, 1, []string{"1 of 3 voters"}, "node", "ok-to-stop", "n2")
	})
}

// Each node in turn gets an empty disk, as soon as the cluster allows it.
func TestOkToStop_PacesTheExchangeOfAllDisks(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--replicas", "2")
	const sums = "cat f* | sha256sum"
	want := c.Mount().Sh(time.Minute, "for i in $(seq 12); do head -c 200K /dev/urandom > f$i; sync f$i; done; "+sums)
	for _, n := range c.Nodes {
		rig.Operate(t, c, 0, "node", "ok-to-stop", n.Name, "--for-good", "--wait", "1m")
		n.Kill()
		harness.Run(t, "rm", "-r", n.Data)
		n.Restart()
	}
	if got := c.Mount().Sh(time.Minute, sums); got != want {
		t.Errorf("the files have the sum %s, want %s", got, want)
	}
}

func TestDeadNode_HasNoCopiesAndItsFindingEndsWithItsRemoval(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4, "--replicas", "2", "--voters", "3")
	c.Mount().Sh(time.Minute, "for i in $(seq 40); do head -c 200K /dev/urandom > f$i; sync f$i; done")
	var dead *harness.Node
	for _, n := range must.Get(c.Status()).Nodes {
		if !n.Voter {
			dead = c.Node(string(n.ID))
		}
	}
	rig.Operate(t, c, 0, "node", "ok-to-stop", dead.Name, "--wait", "1m")
	dead.Kill()
	eventuallyDfs(t, c, 0, "NODE "+dead.Name+" is dead", "events")
	rig.Operate(t, c, 0, "accept", "node-down")
	if !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool {
		return n != dead && strings.Contains(c.Dfs(c.Addrs(), "node", "ok-to-stop", n.Name).Out, "no other copy")
	}) {
		t.Error("each node may stop, although some have the last copy of a blob")
	}
	eventuallyDfs(t, c, 0, "", "node", "remove", dead.Name, "--yes")
	must.Eventually(t, time.Minute, func() error {
		return rig.Want(strings.Join(strings.Fields(c.Dfs(c.Addrs(), "events").Out), " "), "ended NODE "+dead.Name)
	})
	for _, n := range slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == dead }) {
		must.Eventually(t, time.Minute, func() error {
			if hasMetric(n, `finding="node-down"`) == nil {
				return fmt.Errorf("node %s still reports the removed node", n.Name)
			}
			if n == c.Leader() {
				return hasMetric(n, "\ndfs_health_judged 1")
			}
			return hasMetric(n, "\ndfs_health_judged 0")
		})
	}
}
