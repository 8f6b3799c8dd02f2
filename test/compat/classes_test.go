package compat

import (
	"encoding/json"
	"fmt"
	"testing"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

func TestUpgradedCluster_MovesItsDataBetweenClasses(t *testing.T) {
	forEachRelease(t, harness.Releases[4:], func(t *testing.T, r *harness.Release) {
		c := &cluster{Cluster: r.StartCluster(t, 3, nil, "--sweep-interval", "1s"), t: t, work: t.TempDir()}
		m, dfs := c.MountBy(r.Program(t, "dfsmount"), nil), harness.Program(t, "dfs")
		write := func(name string) {
			c.sh(m, dfs, `for f in p/`+name+`1 p/`+name+`2; do head -c 3M /dev/urandom | tee $WORK/$f >$f; sync $f; done`)
		}
		c.sh(m, dfs, "mkdir p $WORK/p")
		write("before")
		c.sh(m, r.Program(t, "dfs"), "$DFS snapshot create s")
		for _, n := range c.Nodes {
			slow := harness.NewDisk(t, 1<<30).Dir
			n.Flags = append(n.Flags, "--disk-class", "ssd", "--store", slow, "--disk-class", slow+"=hdd")
		}
		m = c.upgradeUnder(r, m)

		c.sh(m, dfs, "$DFS policy set /p --class ssd --old-after 30d --old-class hdd")
		write("new")
		c.awaitAllDataOn(fs.ClassSSD)
		c.sh(m, dfs, "$DFS policy set /p --old-after 1s")
		write("meanwhile")
		c.awaitAllDataOn(fs.ClassHDD)
		write("after")
		const check = "diff -r p $WORK/p; cmp .snapshots/s/p/before1 $WORK/p/before1"
		c.sh(m, dfs, check)
		m.Unmount() // so that no cache has the data
		m.Start(nil)
		c.sh(m, dfs, check)

		c.sh(m, dfs, "$DFS backup --snapshot $WORK/backup; $DFS backup verify $WORK/backup")
		if r == harness.NewestRelease { // today's command restores into a cluster that is not upgraded yet
			older := &cluster{Cluster: r.StartCluster(t, 1, nil), t: t, work: c.work}
			older.awaitLevel(r.Level)
			older.sh(older.Mount(), dfs, "$DFS restore $WORK/backup; $DFS policy ls | grep /p | grep hdd; diff -r p $WORK/p")
		}
		must.Eventually(t, stepTime, func() error { return c.Dfs(c.Addrs(), "fsck").Failure() })
	})
}

// awaitAllDataOn waits until each node has blobs on its disk of a class, and none on its other disk.
func (c *cluster) awaitAllDataOn(class string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		must.Eventually(c.t, stepTime, func() error {
			var list []struct{ Disks []fs.DiskStatus }
			out := c.Dfs(c.Addrs(), "node", "disk", "ls", n.Name, "--json").Out
			if json.Unmarshal([]byte(out), &list) != nil || len(list) != 1 || len(list[0].Disks) != 2 {
				return fmt.Errorf("%s does not list two disks: %s", n.Name, out)
			}
			for _, d := range list[0].Disks {
				if (d.Class == class) != (d.Blobs > 0) {
					return fmt.Errorf("%s has %d blobs on %s; want all on %s", n.Name, d.Blobs, d.Class, class)
				}
			}
			return nil
		})
	}
}
