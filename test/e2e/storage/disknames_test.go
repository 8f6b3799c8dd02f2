package storage

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestDiskWithALatin1Name_WorksAndIsReportedWhenItFails(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewDisk(t, 1<<30)
	path, shown := disk.Dir+"/donn\xe9es", disk.Dir+`/donn\xe9es`
	must.Succeed(t, os.Mkdir(path, 0o700))
	c := harness.StartCluster(t, 1, "--store", path, "--store", harness.NewDisk(t, 1<<30).Dir)
	n := c.Nodes[0]
	rig.AwaitDisk(t, c, n, shown, "works", func(d fs.DiskStatus) bool { return d.State == fs.DiskWorks })
	for _, name := range []string{path, shown} {
		must.Succeed(t, c.Dfs(c.Addrs(), "node", "disk", "drain", n.Name, name).Failure())
	}
	n.Kill()
	n.Restart()
	c.WaitFormed(1)
	rig.AwaitDisk(t, c, n, shown, "is still drained", func(d fs.DiskStatus) bool { return d.State == fs.DiskWorks && d.Draining })

	awaitDegraded := func(want bool) {
		must.Eventually(t, time.Minute, func() error {
			s, err := c.Status(n)
			if err == nil && !slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.Load.Degraded == want }) {
				err = fmt.Errorf("the nodes are %+v, want Degraded to be %v", s.Nodes, want)
			}
			return err
		})
	}
	awaitDegraded(false)
	disk.Pull()
	defer disk.Replace() // the harness unmounts it
	awaitDegraded(true)
}
