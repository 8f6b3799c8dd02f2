package bench

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/internal/cgroup"
	"dfs/test/must"
)

const (
	spinningRequests, spinningBytes = 150, 100 << 20 // in a second

	classRounds = 5
	classTurn   = 2 * time.Second
	// oldMiB is more than a node moves in a turn and in the wait before it. Each turn checks that.
	oldMiB = 96
)

// syncedFiles creates and syncs files in a directory, and prints their number per second. Its
// arguments are the directory, the size and the seconds.
const syncedFiles = `
import os, sys, tempfile, time
where, data = tempfile.mkdtemp(dir=sys.argv[1]), os.urandom(int(sys.argv[2]))
began, count = time.monotonic(), 0
while time.monotonic() - began < float(sys.argv[3]):
    with open(f"{where}/{count}", "wb", buffering=0) as f:
        assert f.write(data) == len(data)
        os.fsync(f)
    count += 1
print(count / (time.monotonic() - began), end="")
`

// BenchmarkClasses writes small synced files while old data moves to slow disks. It divides their rate by
// that of a cluster that has only fast disks, no policy, and nothing to move. It needs root.
func BenchmarkClasses(b *testing.B) {
	harness.NeedProgram(b, "python3")
	mixed, fast := newMixedCluster(b), harness.StartClusterOnDisks(b, 3, 16<<30, "--sweep-interval", "1s").Mount()
	for _, kib := range []int{1, 100} { // in the metadata, and in a blob
		var ratios []float64
		for range classRounds {
			mixed.renew()
			alone := syncedRate(b, fast.Dir, kib)
			beside, moved := mixed.rateBesideMoves(kib)
			ratios = append(ratios, beside/alone)
			b.Logf("%d KiB: %.0f files/s with only fast disks; %.0f while each node moves %.0f MiB/s", kib, alone, beside, moved)
		}
		slices.Sort(ratios)
		report(b, ratios[classRounds/2], fmt.Sprintf("ratio-%dKiB", kib))
	}
}

func syncedRate(b *testing.B, dir string, kib int) float64 {
	out := harness.Run(b, "python3", "-c", syncedFiles, dir, fmt.Sprint(kib<<10), fmt.Sprint(classTurn.Seconds()))
	return must.Get(strconv.ParseFloat(out, 64))
}

// mixedCluster has three nodes. Each has a fast disk with the metadata and new data, and a slow one.
type mixedCluster struct {
	*harness.Cluster
	b     *testing.B
	mount *harness.Mount
}

func newMixedCluster(b *testing.B) *mixedCluster {
	group, err := cgroup.NewForDisks()
	if err != nil {
		b.Skipf("cannot throttle disks: %v", err)
	}
	b.Cleanup(func() { must.Eventually(b, time.Minute, group.Remove) })
	var slow []string
	for range 3 { // first, so that they are unmounted last
		dir := harness.NewDisk(b, 16<<30).Dir
		device := strings.TrimSpace(harness.Run(b, "mountpoint", "--fs-devno", dir))
		must.Succeed(b, group.Throttle(device, spinningRequests, spinningBytes))
		slow = append(slow, dir)
	}
	c := &mixedCluster{Cluster: harness.StartClusterOnDisks(b, 3, 16<<30, "--sweep-interval", "1s"), b: b}
	for i, n := range c.Nodes {
		n.Stop(time.Minute)
		n.Flags = []string{"--store", slow[i], "--disk-class", "ssd," + slow[i] + "=hdd"}
		n.Restart()
		must.Succeed(b, group.Add(n.PID()))
		c.WaitFormed(3)
	}
	c.mount = c.Mount()
	c.mount.Sh(time.Minute, "mkdir old; sync .")
	c.dfs("policy", "set", "/", "--class", "ssd", "--old-after", "30d", "--old-class", "hdd")
	c.mount.Sh(3*time.Minute, fmt.Sprintf(
		"for i in $(seq %d); do dd if=/dev/urandom of=old/$i bs=1M count=1 conv=fsync status=none; done", oldMiB))
	return c
}

func (c *mixedCluster) dfs(args ...string) { must.Succeed(c.b, c.Dfs(c.Addrs(), args...).Failure()) }

// renew brings the old data back to the fast disks. Then this cluster does not disturb the other one.
func (c *mixedCluster) renew() {
	c.dfs("policy", "set", "/old", "--old-after", "30d")
	c.awaitSlow("empty", func(mib []uint64) bool { return slices.Max(mib) == 0 })
}

// rateBesideMoves returns the files, and the MiB that a node has moved, per second.
func (c *mixedCluster) rateBesideMoves(kib int) (files, moved float64) {
	c.dfs("policy", "set", "/old", "--old-after", "1s")
	c.awaitSlow("in use", func(mib []uint64) bool { return slices.Min(mib) > 0 })
	before, began := c.slowMiB(), time.Now()
	files = syncedRate(c.b, c.mount.Dir, kib)
	for i, after := range c.slowMiB() {
		if after <= before[i] || after >= oldMiB {
			c.b.Fatalf("data did not move for the whole turn: %s had moved %d MiB of %d before it, and %d after it",
				c.Nodes[i].Name, before[i], oldMiB, after)
		}
		moved += float64(after-before[i]) / time.Since(began).Seconds() / float64(len(before))
	}
	return files, moved
}

func (c *mixedCluster) awaitSlow(what string, are func(mib []uint64) bool) {
	must.Eventually(c.b, 2*time.Minute, func() error {
		if mib := c.slowMiB(); len(mib) < len(c.Nodes) || !are(mib) {
			return fmt.Errorf("the slow disks are not %s: they have %v MiB", what, mib)
		}
		return nil
	})
}

// slowMiB returns the data on each slow disk. Each old file is one blob of 1 MiB.
func (c *mixedCluster) slowMiB() (list []uint64) {
	for _, n := range c.Nodes {
		for _, d := range must.Get(c.Status(n)).Disks {
			if d.Class == fs.ClassHDD {
				list = append(list, d.Blobs)
			}
		}
	}
	return list
}
