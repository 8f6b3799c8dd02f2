package storage

import (
	"path/filepath"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

func TestDiskOfTheMetadata_TakesFileDataBesideOtherDisksOnceItHasAClass(t *testing.T) {
	harness.Parallel(t)
	slow := harness.NewDisk(t, 1<<30)
	c := harness.StartCluster(t, 1, "--sweep-interval", "1s", "--store", slow.Dir, "--disk-class", "hdd", "--reserve", "96MiB")
	c.Mount().Sh(time.Minute, "head -c 3000000 /dev/urandom >f; sha256sum f >sums; sync f sums")
	rig.Operate(t, c, 0, "policy", "set", "/", "--class", "ssd")

	n := c.Nodes[0]
	n.Flags = append(n.Flags, "--disk-class", n.Data+"=ssd")
	n.Kill()
	n.Restart()
	c.WaitFormed(1)
	rig.AwaitDisk(t, c, n, filepath.Join(n.Data, "blobs"), "has the file", func(d fs.DiskStatus) bool {
		return d.Class == fs.ClassSSD && d.Blobs > 0
	})
	c.Mount().Sh(time.Minute, "sha256sum -c sums")
}
