package chaos

import (
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

var gib = flag.Float64("gib", 0.02, "GiB of data in the cluster when a node dies for good")

// replaceAfter is how long a node must be dead before the others replace its copies.
const replaceAfter = 2 * time.Second

// TestDeadNode_IsReplacedUnderLoad kills one of five nodes while writers work. The node never comes back.
// The other nodes must make new copies of all its data, without an operator.
func TestDeadNode_IsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	mustRun(t)
	c := harness.StartCluster(t, 5, "--replace-after", replaceAfter.String(), "--garbage-grace", "1s",
		"--session-timeout", "3s", "--sweep-interval", "1s")
	r := newRun(t, c, c.Mount(), c.Mount())
	bytes := int64(*gib * (1 << 30))
	sum := r.mounts[0].Sh(time.Hour, fmt.Sprintf("head -c %d /dev/urandom >bulk; sync bulk .; sha256sum bulk", bytes))
	var dead *harness.Node
	var onDead int64
	// fsync promises only two copies, and with little data some nodes have none of it.
	must.Eventually(t, waitMax, func() (err error) {
		dead = r.nodes[r.chance.IntN(len(r.nodes))]
		if onDead, err = copiesOn(c, dead); err == nil && onDead == 0 {
			err = fmt.Errorf("%s has none of the data", dead.Name)
		}
		return err
	})
	r.during(func() {
		dead.Kill()
		r.nodes = slices.DeleteFunc(slices.Clone(r.nodes), func(n *harness.Node) bool { return n == dead })
		began := time.Now()
		must.Eventually(t, time.Minute+time.Duration(*gib*float64(20*time.Minute)), func() error {
			if left, err := copiesOn(c, dead); left > 0 || err != nil {
				return fmt.Errorf("%d of %d bytes still count on a copy on the dead node: %w", left, onDead, err)
			}
			return nil
		})
		took := time.Since(began) - replaceAfter
		copied := float64(onDead) / (1 << 30)
		t.Logf("%.3f GiB of the dead node were copied in %.1f s: %.1f s per GiB", copied, took.Seconds(), took.Seconds()/copied)
	})
	c.WaitSettled(waitMax)
	t.Logf("%d records acknowledged meanwhile, none of them lost; %d operations failed", r.acked, r.failed)
	r.checker.Start(nil)
	if now := r.checker.Sh(time.Hour, "sha256sum bulk"); now != sum {
		t.Errorf("the data has changed:\n%s%s", sum, now)
	}
	r.checker.Unmount()
}

// copiesOn returns how many bytes of the file "bulk" have a copy on a node. It is an error if a blob has
// fewer than three copies.
func copiesOn(c *harness.Cluster, node *harness.Node) (bytes int64, err error) {
	r := c.Dfs(c.Addrs(), "explain", "/bulk", "--json")
	if err := r.Failure(); err != nil {
		return 0, err
	}
	var e fs.Explanation
	if err := json.Unmarshal([]byte(r.Out), &e); err != nil {
		return 0, err
	}
	for _, b := range e.Blobs {
		if len(b.Replicas) < 3 {
			return 0, fmt.Errorf("blob %s is only on %v", b.ID, b.Replicas)
		}
		if slices.Contains(b.Replicas, fs.NodeID(node.Name)) {
			bytes += int64(b.Length)
		}
	}
	return bytes, nil
}
