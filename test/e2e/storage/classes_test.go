package storage

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// mixedCluster has three nodes, whose data directories count as spinning disks. Each has a fast disk, too.
func mixedCluster(t *testing.T, fastBytes int64) (c *harness.Cluster, fast []*harness.Disk) {
	for range 3 {
		fast = append(fast, harness.NewDisk(t, fastBytes))
	}
	c = harness.StartCluster(t, 3, "--sweep-interval", "1s", "--disk-class", "hdd", "--reserve", "96MiB")
	for i, n := range c.Nodes {
		n.Flags = append(n.Flags, "--disk-class", fast[i].Dir+"=ssd")
		addDisks(t, c, n, fast[i])
	}
	return c, fast
}

func TestData_MovesToSlowDisksWhenItIsOldAlsoAfterARestart(t *testing.T) {
	harness.Parallel(t)
	c, fast := mixedCluster(t, 1<<30)
	awaitAllOn := func(class string) {
		t.Helper()
		for i, n := range c.Nodes {
			for _, path := range []string{fast[i].Dir, filepath.Join(n.Data, "blobs")} {
				rig.AwaitDisk(t, c, n, path, "has blobs only if it is "+class, func(d fs.DiskStatus) bool {
					return (d.Class == class) == (d.Blobs > 0)
				})
			}
		}
	}
	m := c.Mount()
	m.Sh(time.Minute, "mkdir p; sync .")
	rig.Operate(t, c, 0, "policy", "set", "/p", "--class", "SSD", "--old-after", "30d", "--old-class", "hdd")
	m.Sh(time.Minute, "cd p; for i in $(seq 8); do head -c 3000000 /dev/urandom >f$i; sync f$i; done; sha256sum f* >../sums")
	rig.Operate(t, c, 0, "snapshot", "create", "s")
	awaitAllOn(fs.ClassSSD)
	must.Succeed(t, rig.Want(rig.Operate(t, c, 0, "policy", "show", "/p"), "30d", "hdd"))
	must.Succeed(t, rig.Want(rig.Operate(t, c, 0, "status"), "disks of class ssd"))

	rig.Operate(t, c, 0, "policy", "set", "/p", "--old-after", "15s")
	leader := c.Leader()
	leader.Kill()
	leader.Restart()
	c.WaitFormed(3)
	awaitAllOn(fs.ClassHDD)
	must.Succeed(t, rig.Want(rig.Operate(t, c, 0, "explain", "/p/f1"), "it is old", "class hdd"))
	c.Mount().Sh(time.Minute, "cd p; sha256sum -c ../sums; cd ../.snapshots/s/p; sha256sum -c ../../../sums")

	must.Succeed(t, rig.Want(rig.Operate(t, c, 0, "policy", "set", "/p", "--old-class", "tape"), "class tape"))
	rig.Operate(t, c, 0, "policy", "set", "/p", "--old-after", "1d")
	awaitAllOn(fs.ClassSSD)
}

func TestFullFastClass_FailsNoWriteAndLosesItsOldestDataFirst(t *testing.T) {
	harness.Parallel(t)
	c, _ := mixedCluster(t, 320<<20)
	m := c.Mount()
	rig.Operate(t, c, 0, "policy", "set", "/", "--class", "ssd", "--old-after", "30d", "--old-class", "hdd")
	m.Sh(3*time.Minute, "for i in $(seq 28); do head -c 8M /dev/urandom >f$i; sync f$i; done; sha256sum f* >sums")
	must.Eventually(t, time.Minute, func() error { return rig.Want(rig.Operate(t, c, 0, "explain", "/f1"), "it is old") })
	if out := rig.Operate(t, c, 0, "explain", "/f28"); rig.Want(out, "class ssd") != nil {
		t.Errorf("the newest file has left, too:\n%s", out)
	}
	c.Mount().Sh(time.Minute, "sha256sum -c sums")
}

// With the upkeep paused, only the mount can have chosen the disks.
func TestFullFastClass_LosesDeletedDataFirstWhichReturnsWithItsFile(t *testing.T) {
	harness.Parallel(t)
	c, _ := mixedCluster(t, 320<<20)
	m := c.Mount()
	m.Sh(time.Minute, "mkdir aging pinned; sync .")
	rig.Operate(t, c, 0, "policy", "set", "/aging", "--class", "ssd", "--old-after", "30d", "--old-class", "hdd")
	rig.Operate(t, c, 0, "policy", "set", "/pinned", "--class", "ssd")
	m.Sh(3*time.Minute, `head -c 8M /dev/urandom >aging/oldest; sync aging/oldest
		for i in $(seq 26); do head -c 8M /dev/urandom >pinned/f$i; sync pinned/f$i; sha256sum pinned/f$i >sum$i; rm pinned/f$i; done`)
	for _, n := range c.Nodes {
		rig.AwaitDisk(t, c, n, filepath.Join(n.Data, "blobs"), "has blobs", func(d fs.DiskStatus) bool { return d.Blobs > 0 })
	}
	hasClass := func(path, class string) error { // the node that answers may be behind the leader
		return rig.Dfs(c, c.Addrs(), 0, []string{"class " + class}, "explain", path)
	}
	if !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool { return n.Logged("deleted data leaves a class of disks early") }) {
		t.Error("no deleted data has moved")
	}
	must.Succeed(t, hasClass("/aging/oldest", fs.ClassSSD))
	rig.Operate(t, c, 0, "undelete", m.Path("pinned/f1"))
	m.Sh(time.Minute, "sync pinned")
	must.Eventually(t, time.Minute, func() error { return hasClass("/pinned/f1", fs.ClassSSD) })
	c.Mount().Sh(time.Minute, "sha256sum -c sum1")
	rig.Operate(t, c, 0, "fsck")
}

func TestNewData_GoesStraightToItsClassWhoseSizeDfShows(t *testing.T) {
	harness.Parallel(t)
	c, fast := mixedCluster(t, 1<<30)
	m := c.Mount()
	m.Sh(time.Minute, "mkdir fast slow; sync .")
	rig.Operate(t, c, 0, "policy", "set", "/fast", "--class", "ssd")
	rig.Operate(t, c, 0, "policy", "set", "/slow", "--class", "hdd")
	rig.Operate(t, c, 0, "repair", "set", "--pause", "1h")
	m.Sh(time.Minute, `size() { df -BM --output=size $1 | tail -n 1 | tr -dc 0-9; }
		until [ $(size fast) -le 1024 ] && [ $(size slow) -lt $(size .) ]; do sleep 0.2; done
		for bytes in 100K 110K 120K 1M 2M 3M; do
			for f in fast/$bytes slow/$bytes; do dd if=/dev/urandom of=$f bs=$bytes count=1 conv=fsync; done
		done`)
	for i, n := range c.Nodes {
		rig.AwaitDisk(t, c, n, fast[i].Dir, "has the six fast files", func(d fs.DiskStatus) bool { return d.Blobs == 6 })
	}
}
