package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// addDisks starts a node again with further disks.
func addDisks(t *testing.T, c *harness.Cluster, n *harness.Node, disks ...*harness.Disk) {
	t.Helper()
	n.Kill()
	for _, d := range disks {
		n.Flags = append(n.Flags, "--store", d.Dir)
	}
	n.Restart()
	c.WaitFormed(3)
	for _, d := range disks {
		rig.AwaitDisk(t, c, n, d.Dir, "works", func(d fs.DiskStatus) bool { return d.State == fs.DiskWorks })
	}
}

// writeAndCheck writes files, syncs them and reads older ones, for some seconds. It fails at the first
// error of a call and the first wrong byte.
const writeAndCheck = `
end=$(( $(date +%s) + SECONDS_TO_RUN )); i=0
while [ $(date +%s) -lt $end ]; do
    i=$((i+1))
    head -c 700000 /dev/urandom >load$i; sync load$i; sha256sum load$i >>load.sums
    dd if=load$((i/2+1)) iflag=nocache count=0 status=none # drops its pages from the kernel's cache
    sed -n "$((i/2+1))p" load.sums | sha256sum --quiet -c -
done
sync load.sums
sha256sum --quiet -c load.sums
echo $i files`

func TestPulledDisk_CostsNeitherDataNorTheNode(t *testing.T) {
	harness.Parallel(t)
	a, b := harness.NewDisk(t, 1<<30), harness.NewDisk(t, 1<<30)
	c := harness.StartCluster(t, 3, "--sweep-interval", "1s")
	m := c.Mount()
	sums := rig.WriteFiles(m, 20)
	n := c.Follower()
	addDisks(t, c, n, a, b)
	// The disk with the metadata is much larger, and would get nearly all blobs.
	if r := c.Dfs(c.Addrs(), "node", "disk", "drain", n.Name, filepath.Join(n.Data, "blobs")); r.Failure() != nil {
		t.Fatal(r.Out, r.Err)
	}

	loaded := make(chan harness.Result, 1)
	go func() {
		script := strings.ReplaceAll(writeAndCheck, "SECONDS_TO_RUN", "20")
		loaded <- harness.Command{Dir: m.Dir, Argv: []string{"sh", "-ec", script}, Timeout: 3 * time.Minute}.Exec()
	}()
	rig.AwaitDisk(t, c, n, a.Dir, "has blobs", func(d fs.DiskStatus) bool { return d.Blobs > 5 })
	a.Pull()
	rig.AwaitDisk(t, c, n, a.Dir, "has failed", func(d fs.DiskStatus) bool { return d.State == fs.DiskFailed })
	expectDoctor(t, c, "DISK FAILED on node "+n.Name+": it continues without "+a.Dir)
	r := <-loaded
	if r.Failure() != nil {
		t.Fatalf("programs on a mount notice that a disk was pulled: %v\n%s%s", r.Failure(), r.Out, r.Err)
	}
	t.Logf("written and checked meanwhile: %s", r.Out)
	if !n.Alive() {
		t.Fatalf("the node has ended:\n%s", n.Tail(10))
	}
	lacksNothing(t, c, n)

	// A new disk is used only when the operator says so.
	a.Replace()
	if r := c.Dfs(c.Addrs(), "node", "disk", "open", n.Name, a.Dir); r.Failure() == nil ||
		!strings.Contains(r.Err, "another one") {
		t.Errorf("an empty disk is taken for the old one: %s%s", r.Out, r.Err)
	}
	if r := c.Dfs(c.Addrs(), "node", "disk", "open", n.Name, a.Dir, "--new"); r.Failure() != nil {
		t.Fatal(r.Out, r.Err)
	}
	m.Sh(time.Minute, "for i in $(seq 20); do head -c 100000 /dev/urandom >new$i; sync new$i; done")
	rig.AwaitDisk(t, c, n, a.Dir, "the new disk gets blobs", func(d fs.DiskStatus) bool { return d.Blobs > 0 })

	// All the other nodes may fail now, one after the other, and n has what they had.
	for _, other := range c.Nodes {
		if other != n {
			other.Kill()
			if got := c.Mount().Sh(time.Minute, "sha256sum f*; sha256sum --quiet -c load.sums >&2"); got != sums {
				t.Errorf("without %s the files are\n%s", other.Name, got)
			}
			other.Restart()
			c.WaitFormed(3)
		}
	}
}

// lacksNothing waits until a node has all blobs that it should have.
func lacksNothing(t *testing.T, c *harness.Cluster, n *harness.Node) {
	t.Helper()
	s, err := c.Status(c.Leader())
	if err != nil {
		t.Fatal(err)
	}
	commit := s.Commit
	must.Eventually(t, 2*time.Minute, func() error {
		s, err := c.Status(n)
		if err == nil && s.Upkeep.Whole < commit {
			err = fmt.Errorf("%s had all its replicas as of log entry %d, want %d; %d are missing", n.Name,
				s.Upkeep.Whole, commit, s.Upkeep.Missing)
		}
		return err
	})
}

// A node starts while one of its disks is not mounted. Then all blobs move to one disk.
func TestUnmountedDisk_IsLeftAloneAndADrainedOneIsEmpty(t *testing.T) {
	harness.Parallel(t)
	a, b := harness.NewDisk(t, 1<<30), harness.NewDisk(t, 1<<30)
	c := harness.StartCluster(t, 3, "--sweep-interval", "1s")
	n := c.Follower()
	addDisks(t, c, n, a, b)
	m := c.Mount()
	sums := rig.WriteFiles(m, 40)
	c.WaitSettled(time.Minute)

	n.Kill()
	a.Unmount()
	n.Restart()
	c.WaitFormed(3)
	expectDoctor(t, c, "continues without "+a.Dir)
	lacksNothing(t, c, n)
	if list, err := os.ReadDir(a.Dir); err != nil || len(list) > 0 {
		t.Errorf("the node writes to the mount point of a disk that is not mounted: %v, %v", list, err)
	}
	a.Mount()
	rig.AwaitDisk(t, c, n, a.Dir, "returns by itself", func(d fs.DiskStatus) bool { return d.State == fs.DiskWorks })
	rig.Operate(t, c, 0, "node", "disk", "open", n.Name, a.Dir) // a script may still do that

	home := filepath.Join(n.Data, "blobs")
	for _, path := range []string{a.Dir, home} {
		rig.Operate(t, c, 0, "node", "disk", "drain", n.Name, path, "--timeout", "60s")
	}
	n.Kill()
	if err := os.RemoveAll(home); err != nil {
		t.Fatal(err)
	}
	a.Unmount()
	n.Flags = []string{"--store", b.Dir}
	n.Restart()
	c.WaitFormed(3)
	lacksNothing(t, c, n)
	if s, err := c.Status(n); err != nil || s.Upkeep.Healed > 0 {
		t.Errorf("the last disk lacked %d blobs (%v)", s.Upkeep.Healed, err)
	}
	a.Mount()
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files are\n%s", got)
	}
}

// A disk hangs: the process that has its store answers nothing. Writes must go on.
func TestHangingDisk_IsGivenUpAndOpenedAgain(t *testing.T) {
	harness.Parallel(t)
	a, b := harness.NewDisk(t, 1<<30), harness.NewDisk(t, 1<<30)
	c := harness.StartCluster(t, 3, "--sweep-interval", "1s")
	n := c.Follower()
	addDisks(t, c, n, a, b)
	if r := c.Dfs(c.Addrs(), "node", "disk", "drain", n.Name, filepath.Join(n.Data, "blobs")); r.Failure() != nil {
		t.Fatal(r.Out, r.Err)
	}
	m := c.Mount()
	sums := rig.WriteFiles(m, 10)
	stopProcessOf(t, n, a)
	const writes = `longest=0
for i in $(seq 60); do
    began=$(date +%s%N)
    head -c 100000 /dev/urandom >w$i; sync w$i
    took=$(( ($(date +%s%N) - began) / 1000000 )); [ $took -lt $longest ] || longest=$took
done
echo the longest write took $longest ms; [ $longest -lt 10000 ]`
	wrote := make(chan harness.Result, 1)
	go func() {
		wrote <- harness.Command{Argv: []string{"sh", "-euc", writes}, Dir: m.Dir, Timeout: 2 * time.Minute}.Exec()
	}()
	expectDoctor(t, c, a.Dir+" of node "+n.Name+" does not answer") // only until the disk is given up
	if err := (<-wrote).Failure(); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, 2*time.Minute, func() error {
		return rig.DiskIs(c, n, a.Dir, "is used again after a failure", func(d fs.DiskStatus) bool {
			return d.State == fs.DiskWorks && d.Failures == 1
		})
	})
	lacksNothing(t, c, n)
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the files are\n%s", got)
	}
}

// stopProcessOf sends SIGSTOP to the process that has a node's store on a disk.
func stopProcessOf(t *testing.T, n *harness.Node, d *harness.Disk) {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range all {
		if line, err := os.ReadFile(path); err == nil && strings.TrimRight(string(line), "\x00") == "dfsnode: "+d.Dir {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			if err == nil {
				err = syscall.Kill(pid, syscall.SIGSTOP)
			}
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s has no process for %s", n.Name, d.Dir)
}
