package storage

import (
	"fmt"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestSpaceComesBack_AfterRemoval(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--garbage-grace", "5s")
	m := c.Mount()
	m.SwitchTrashOff(".") // the subject is the space of files that are gone for good
	const written = 300 << 20
	// empty is the disk usage of each node without blobs. It does not grow later, because the log
	// file is preallocated.
	empty := map[string]int64{}
	for _, n := range c.Nodes {
		empty[n.Name] = rig.DiskUse(t, n.Data)
	}
	m.Sh(3*time.Minute, "for i in 1 2 3; do head -c 100M /dev/urandom > f$i; done; sync f1 f2 f3")
	c.WaitSettled(2 * time.Minute) // fsync promises only two replicas
	for _, n := range c.Nodes {
		if used := rig.DiskUse(t, n.Data) - empty[n.Name]; used < written {
			t.Errorf("%s uses only %d bytes, although %d bytes were written with three replicas", n.Name, used, written)
		}
	}
	m.Sh(time.Minute, "rm f1 f2 f3")
	began := time.Now()
	must.Eventually(t, 5*time.Minute, func() error {
		for _, n := range c.Nodes {
			if used := rig.DiskUse(t, n.Data) - empty[n.Name]; used > written/4 {
				return fmt.Errorf("%s still uses %d MiB more than when it was empty", n.Name, used>>20)
			}
		}
		return nil
	})
	t.Logf("the space was free again after %s", time.Since(began).Round(time.Second))
	c.WaitSettled(time.Minute)
}
