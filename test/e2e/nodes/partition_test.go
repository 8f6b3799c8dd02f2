package nodes

import (
	"fmt"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestPartitionedNode_CatchesUp(t *testing.T) {
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3)
	m := c.Mount()
	m.Sh(time.Minute, "echo before > before; sync before")

	lost := c.Leader() // the worst case
	fabric.Cut(lost)
	m.Sh(2*time.Minute, "mkdir d; for i in $(seq 30); do seq $((i * 500)) > d/f$i; done; cat before; sha256sum d/* > sums; sync sums")
	must.Eventually(t, 20*time.Second, func() error {
		return rig.Want(fabric.StatusFrom(lost), "NO QUORUM")
	})
	for _, n := range c.Nodes {
		if n != lost {
			must.Eventually(t, 20*time.Second, func() error {
				return rig.Want(fabric.StatusFrom(n), "quorum ok", lost.Name+" ", "dead")
			})
		}
	}

	fabric.Heal(lost)
	c.WaitFormed(3)
	s := c.WaitSettled(2 * time.Minute) // the node gets the replicas that it has missed
	if s.Blobs.UnderReplicated != 0 {
		t.Errorf("%d blobs have too few replicas", s.Blobs.UnderReplicated)
	}
	must.Eventually(t, 30*time.Second, func() error {
		mine, err := c.Status(lost)
		if err != nil {
			return err
		}
		if mine.Applied < s.Applied {
			return fmt.Errorf("%s has applied only %d of %d entries", lost.Name, mine.Applied, s.Applied)
		}
		return nil
	})
	m.Sh(time.Minute, "sha256sum --quiet -c sums")
}

func TestNodeWithoutFlags_IsAClusterThatGrows(t *testing.T) {
	harness.Parallel(t)
	fabric := harness.NewFabric(t)
	dir := t.TempDir()
	first := fabric.Start("alone", "dfsnode", "DFS_DIR="+dir+"/one")
	status := func() string { return fabric.Output("alone", "dfs", "status") }
	must.Eventually(t, 30*time.Second, func() error { return rig.Want(status(), "quorum ok", "alive") })

	// A second node on the same machine.
	second := fabric.Start("alone", "dfsnode", "DFS_DIR="+dir+"/two", "DFS_JOIN=127.0.0.1", "DFS_LISTEN=127.0.0.1:7410",
		"DFS_GOSSIP=127.0.0.1:7411", "DFS_HTTP=off", "DFS_METRICS=off")
	must.Eventually(t, 30*time.Second, func() error { return rig.Want(status(), "127.0.0.1:7400", "127.0.0.1:7410") })
	second.Stop(15 * time.Second)
	first.Stop(15 * time.Second)
}
