package storage

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// replicasOn returns how many of the blobs of a file have a replica on a node.
func replicasOn(c *harness.Cluster, file string, node string) (n int, err error) {
	var e fs.Explanation
	r := c.Dfs(c.Leader().RPC, "explain", "/"+file, "--json") // a follower may be behind
	if err := r.Failure(); err != nil {
		return 0, err
	}
	if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
		return 0, err
	}
	for _, b := range e.Blobs {
		if len(b.Replicas) != 3 {
			return 0, fmt.Errorf("blob %s is on %v, want three nodes", b.ID, b.Replicas)
		}
		for _, id := range b.Replicas {
			if string(id) == node {
				n++
			}
		}
	}
	return n, nil
}

// A node fails for good, and nobody does anything about it. Then another one is drained.
func TestNodeDeadForLong_IsReplacedByTheOthers(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 4, "--replace-after", "2s", "--sweep-interval", "1s")
	m := c.Mount()
	m.Sh(time.Minute, "head -c 30M /dev/urandom > f; sync f; sha256sum f > sum; sync sum")
	dead, drained := c.Follower(), c.Leader()
	dead.Kill()
	none := func(node *harness.Node) func() error {
		return func() error {
			if n, err := replicasOn(c, "f", node.Name); err != nil || n > 0 {
				return fmt.Errorf("%d blobs are on node %s: %w", n, node.Name, err)
			}
			return nil
		}
	}
	must.Eventually(t, time.Minute, none(dead))
	dead.Restart() // and deletes its copies
	c.WaitFormed(4)
	c.WaitSettled(time.Minute)

	rig.Operate(t, c, 0, "node", "drain", drained.Name, "--timeout", "60s")
	if err := none(drained)(); err != nil {
		t.Error(err)
	}
	other := c.Mount() // it has nothing in its cache
	other.Sh(time.Minute, "sha256sum --quiet -c sum")
}
