package storage

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"dfs/fs/retry"
	"dfs/test/harness"
	"dfs/test/must"
)

const (
	// fillWithAttributes creates small files with extended attributes of 60 KB each until there has
	// been no space for five seconds, and prints their number. A snapshot may free space meanwhile.
	// Extended attributes are stored in the metadata, not in blobs.
	fillWithAttributes = `
import errno, os, time
os.makedirs("full", exist_ok=True)
value, n, full = os.urandom(60000), 0, None
while full is None or time.monotonic() < full + 5:
    try:
        name = "full/a%d" % n
        os.close(os.open(name, os.O_CREAT | os.O_WRONLY))
        os.setxattr(name, "user.a", value)
        n, full = n + 1, None
    except OSError as err:
        if err.errno == errno.ENOTCONN:
            raise
        if err.errno == errno.ENOSPC: # a busy machine may lose its leader for a moment, which is another error
            full = full or time.monotonic()
        time.sleep(0.05)
print(n, "files:", os.strerror(errno.ENOSPC))
`
	// fillWithSmallFiles creates files whose content is stored in the metadata.
	fillWithSmallFiles = `
import errno, os
os.makedirs("full", exist_ok=True)
value, n, e = os.urandom(4000), 0, None
while e is None or e.errno != errno.ENOSPC:
    try:
        f = os.open("full/s%d" % n, os.O_CREAT | os.O_WRONLY)
        try:
            os.write(f, value)
            n += 1
            if n % 100 == 0:
                os.fsync(f)
        finally:
            os.close(f)
    except OSError as err:
        if err.errno == errno.ENOTCONN:
            raise # the test has ended early
        e = err
print(n, "files:", os.strerror(e.errno))
`
	// fillWithBlobs creates files of 4 MiB.
	fillWithBlobs = `
import errno, os
os.makedirs("full", exist_ok=True)
value, n, e = os.urandom(4 << 20), 0, None
while e is None or e.errno != errno.ENOSPC:
    try:
        with open("full/b%d" % n, "wb", buffering=0) as f:
            f.write(value)
            os.fsync(f)
        n += 1
    except OSError as err:
        if err.errno == errno.ENOTCONN:
            raise # the test has ended early
        e = err
print(n, "files:", os.strerror(e.errno))
`
	noSpace = "No space left on device"
)

func TestFullDisk_OfBlobsCanBeEmptied(t *testing.T) {
	fillAndEmpty(t, fillWithBlobs, 620<<20, "DISK FULL on node n") // blobs may use only half of the disk
}

func TestFullDisk_OfSmallFilesCanBeEmptied(t *testing.T) {
	fillAndEmpty(t, fillWithSmallFiles, 250<<20, "DISK FULL on node n")
}

func TestFullDisk_OfExtendedAttributesCanBeEmptied(t *testing.T) {
	fillAndEmpty(t, fillWithAttributes, 330<<20, "NO SPACE FOR METADATA on the disk of node n")
}

// fillAndEmpty fills three small disks with a script, and expects a finding of "dfs doctor". Then it
// removes everything, and the space must come back. To save time, it first takes all but free bytes itself.
func fillAndEmpty(t *testing.T, script string, free int64, finding string) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3")
	c := harness.StartClusterOnDisks(t, 3, 1<<30, "--garbage-grace", "5s")
	m := c.Mount()
	m.Sh(time.Minute, "echo kept > kept; sync kept")
	for _, n := range c.Nodes {
		n.Disk.Take(n.Disk.Free() - free)
	}
	empty := usage(t, c, "empty")
	// Run "dfs doctor" while the disks are being filled. A Raft snapshot may free space for
	// metadata right after the last write, and the finding then disappears.
	found := watchDoctor(t, c, finding)
	fillDisk(t, m, script)
	usage(t, c, "full")
	select {
	case <-found:
	case <-time.After(20 * time.Second):
		t.Fatalf("dfs doctor does not say %q:\n%s", finding, c.Dfs(c.Addrs(), "doctor").Out)
	}
	expectDoctor(t, c, "DISK FULL on node n") // this finding lasts until files are removed
	m.Sh(3*time.Minute, "test $(cat kept) = kept; rm -r full")
	m.EmptyTrash()
	expectSpace(t, c, m, empty)
	for _, n := range c.Nodes {
		if !n.Alive() {
			t.Errorf("%s has exited:\n%s", n.Name, n.Tail(10))
		}
	}
}

// Another program fills the disks. The nodes must keep running, or start anew by themselves. A node
// that is started on a full disk must wait for space.
func TestFullDisk_FilledByAnotherProgram(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3")
	c := harness.StartClusterOnDisks(t, 3, 1<<30, "--garbage-grace", "5s")
	m := c.Mount()
	for _, n := range c.Nodes {
		n.Disk.Take(n.Disk.Free() - (225 << 20))
	}
	fillDisk(t, m, fillWithSmallFiles)
	usage(t, c, "full of small files")
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Restart()
	}
	c.WaitFormed(3)
	usage(t, c, "started again")
	m.Sh(time.Minute, "rm full/s1 full/s2")
	last := c.Nodes[2]
	for _, n := range c.Nodes {
		n.Disk.Take(n.Disk.Free())
	}
	last.Kill()
	last.Disk.Take(last.Disk.Free())
	harness.Run(t, "rm", "-f", last.Data+"/meta/ballast")
	last.Disk.Take(last.Disk.Free())
	usage(t, c, "filled by another program")
	last.Restart()
	must.Eventually(t, time.Minute, func() error {
		if !last.Logged("waits until there is space") {
			return fmt.Errorf("%s has not logged that it waits for space:\n%s", last.Name, last.Tail(5))
		}
		return nil
	})
	for _, n := range c.Nodes {
		harness.Run(t, "sh", "-c", "rm "+n.Data+"/foreign*")
	}
	for _, n := range c.Nodes {
		if !n.Alive() {
			t.Fatalf("%s has exited:\n%s", n.Name, n.Tail(10))
		}
	}
	c.WaitFormed(3)
	m.Sh(3*time.Minute, "rm -r full")
	must.Eventually(t, 10*time.Second, func() error { return writeAgain(m) })
}

// roomyDiskBytes is for tests in which only one disk may become full. Half of a small disk is the reserve, and
// btrfs may take another quarter for its own metadata at any time.
const roomyDiskBytes = 3 << 30

// takeAllBut fills a node's disk in two steps, so that the node has created its ballast file. It returns a
// function that frees the space again.
func takeAllBut(t *testing.T, n *harness.Node, freeBytes int64) (free func()) {
	t.Helper()
	first := n.Disk.Take(n.Disk.Free() - (900 << 20))
	must.Eventually(t, time.Minute, func() error {
		return harness.Command{Argv: []string{"test", "-s", n.Data + "/meta/ballast"}}.Exec().Failure()
	})
	second := n.Disk.Take(n.Disk.Free() - freeBytes)
	return func() { harness.Run(t, "rm", first, second) }
}

// Another program fills the leader's disk. That node must hand over, keep running, and catch up later.
func TestFullDisk_OfOneNodeLetsTheOthersGoOn(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartClusterOnDisks(t, 3, roomyDiskBytes)
	m := c.Mount()
	m.Sh(time.Minute, "echo kept > kept; sync kept")
	full := c.Leader()
	free := takeAllBut(t, full, 30<<20)
	must.Eventually(t, time.Minute, func() error {
		r := harness.Command{Dir: m.Dir, Argv: []string{"sh", "-ec", "echo new > new; sync new"}}.Exec()
		if !full.Logged("this node steps aside") {
			return fmt.Errorf("%s has not stepped aside:\n%s", full.Name, full.Tail(5))
		}
		return r.Failure()
	})
	// With the state, these files would take more than the node has left.
	m.Sh(3*time.Minute, "mkdir d; head -c 40M /dev/urandom | split -a 4 -b 4000 - d/; sync d/aaaa .; sync -f .")
	if !full.Alive() {
		t.Fatalf("%s has exited:\n%s", full.Name, full.Tail(10))
	}
	free()
	must.Eventually(t, 2*time.Minute, func() error { return c.Dfs(full.RPC, "explain", "/d/aaaa").Failure() })
}

// A second voter fails, so the leader needs a follower that has no space for the entries that it has missed.
func TestFullDisk_OfANeededFollowerNeedsNoRestart(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartClusterOnDisks(t, 3, roomyDiskBytes)
	m := c.Mount("--inline-max", "64KiB")
	full := c.After(c.Leader())
	free := takeAllBut(t, full, 10<<20)
	// Each file is synced alone, because a flush of many puts most of them into blobs, and not into the log.
	m.Sh(3*time.Minute, `mkdir d; head -c 40M /dev/urandom |
		split -a 4 -b 60000 --filter 'exec dd of=$FILE bs=60000 iflag=fullblock conv=fsync status=none' - d/`)
	for _, n := range c.Nodes {
		if n != full && n != c.Leader() {
			n.Kill()
			break
		}
	}
	must.Eventually(t, time.Minute, func() error {
		_, after, _ := strings.Cut(full.Tail(1000), "this node takes metadata again")
		if full.Alive() && !strings.Contains(after, "this node steps aside") {
			return fmt.Errorf("%s has not used up its space:\n%s", full.Name, full.Tail(5))
		}
		return nil
	})
	free()
	must.Eventually(t, 2*time.Minute, func() error {
		if !full.Alive() {
			t.Fatalf("%s has exited:\n%s", full.Name, full.Tail(10))
		}
		return harness.Command{Dir: m.Dir, Argv: []string{"sh", "-ec", "echo new > new; sync new"}}.Exec().Failure()
	})
}

// fillDisk runs a Python script that must end because there is no space.
func fillDisk(t *testing.T, m *harness.Mount, script string) {
	t.Helper()
	r := harness.Command{Dir: m.Dir, Timeout: 4 * time.Minute, Argv: []string{"python3", "-c", script}}.Exec()
	if r.Failure() != nil || !strings.Contains(r.Out, noSpace) {
		t.Fatalf("%s%v", r.Out, r.Failure())
	}
	t.Logf("the disk is full: %s", r.Out)
}

// expectDoctor checks that "dfs doctor" names the nodes whose disks are full.
func expectDoctor(t *testing.T, c *harness.Cluster, finding string) {
	t.Helper()
	must.Eventually(t, 20*time.Second, func() error {
		r := c.Dfs(c.Addrs(), "doctor")
		if !strings.Contains(r.Out, finding) {
			return fmt.Errorf("dfs doctor does not say %q:\n%s%s", finding, r.Out, r.Err)
		}
		return nil
	})
}

// watchDoctor runs "dfs doctor" once a second. It closes the returned channel when the output
// contains finding, or when the test ends.
func watchDoctor(t *testing.T, c *harness.Cluster, finding string) <-chan struct{} {
	found := make(chan struct{})
	go func() {
		defer close(found)
		for retry.Sleep(t.Context(), time.Second) == nil {
			if strings.Contains(c.Dfs(c.Addrs(), "doctor").Out, finding) {
				return
			}
		}
	}()
	t.Cleanup(func() { <-found })
	return found
}

// expectSpace checks that, within two minutes after everything was deleted, almost as much space is
// free as before, and that writes work.
func expectSpace(t *testing.T, c *harness.Cluster, m *harness.Mount, empty []int64) {
	t.Helper()
	began := time.Now()
	must.Eventually(t, 2*time.Minute, func() error {
		for i, n := range c.Nodes {
			if lost := empty[i] - n.Disk.Free(); lost > 64<<20 {
				return fmt.Errorf("%s still uses %d MiB more than when it was empty", n.Name, lost>>20)
			}
		}
		return writeAgain(m)
	})
	t.Logf("the space was free again after %s", time.Since(began).Round(time.Second))
	usage(t, c, "everything removed")
}

// writeAgain fails until the nodes have reported their free space, which they do about once a second.
func writeAgain(m *harness.Mount) error {
	return harness.Command{Dir: m.Dir, Argv: []string{"sh", "-ec",
		"echo again > again; sync again; setfattr -n user.a -v b again"}}.Exec().Failure()
}

// usage returns the free space on each node's disk, and logs what uses the rest.
func usage(t *testing.T, c *harness.Cluster, when string) (free []int64) {
	t.Helper()
	for _, n := range c.Nodes {
		r := harness.Command{Argv: []string{"sh", "-c",
			"cd " + n.Data + " && du -sm blobs meta/* 2>/dev/null | tr '\\n\\t' ', '"}}.Exec()
		free = append(free, n.Disk.Free())
		t.Logf("%s: %s is running: %v, %d MiB free; MiB used: %s", when, n.Name, n.Alive(), n.Disk.Free()>>20, r.Out)
	}
	return free
}

// The mount has accepted the files before it learns that the disk is full. Listings make it give way.
// The other mount removes files without having seen their data, so that arrives as conflict copies.
func TestFullDisk_KeepsClosedFilesUntilThereIsRoom(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a tmpfs")
	}
	disk, originals := t.TempDir(), t.TempDir()
	harness.Run(t, "mount", "-t", "tmpfs", "-o", "size=8g", "none", disk)
	t.Cleanup(func() { harness.Run(t, "umount", "-l", disk) })
	c := harness.StartCluster(t, 1, "--store", disk)
	a, b := c.Mount("--flush-age=1m"), c.Mount()
	harness.Shell(t, time.Minute, originals, "for i in 1 2 3; do head -c 300K /dev/urandom >$i; done")
	a.Sh(time.Minute, fmt.Sprintf("mkdir kept junk; sync .; cp %q/* kept; cp %[1]q/* junk", originals))
	harness.Shell(t, time.Minute, disk, `mount -o remount,size=$(($(df -k --output=used . | tail -1) + 64))k "$PWD"`)
	b.Sh(5*time.Minute, "ls -l kept; rm -r junk")
	a.Sh(time.Minute, "until grep -q 'files are saved in' .dfs/status; do sleep 0.05; done")
	harness.Run(t, "mount", "-o", "remount,size=8g", disk)
	must.Eventually(t, 3*time.Minute, func() error {
		return harness.Command{Argv: []string{"rmdir", a.RescueDir}}.Exec().Failure()
	})
	b.Sh(time.Minute, fmt.Sprintf(`diff -r kept %q; test ! -e junk
		for i in 1 2 3; do cmp %[1]q/$i removed-directory.conflict-*/$i.*; done`, originals))
}
