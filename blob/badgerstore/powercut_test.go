package badgerstore

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/tier"
)

// TestPowerCut_LosesNothingItVotedFor simulates a power cut: while the store is working, it shuts
// down the filesystem in such a way that nothing that has not been synced reaches the disk, not
// even the journal. Then it mounts the filesystem again.
func TestPowerCut_LosesNothingItVotedFor(t *testing.T) {
	tier.Slow.Test(t)
	disk := newDisk(t, 700*mib)
	p := make(promises)
	for _, lines := range []int{60, 300, 500} {
		disk.mount(t)
		p.run(t, filepath.Join(disk.dir, "store"), lines, func() { disk.cutPower(t) })
		disk.unmount(t)
		disk.mount(t)
		p.check(t, filepath.Join(disk.dir, "store"))
		disk.unmount(t)
	}
}

// disk is an ext4 filesystem in an image file.
type disk struct{ image, dir string }

func newDisk(t *testing.T, bytes int64) *disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a disk needs root")
	}
	d := &disk{image: filepath.Join(t.TempDir(), "disk"), dir: t.TempDir()}
	f, err := os.Create(d.image)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(bytes); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "mkfs.ext4", "-q", "-F", d.image).CombinedOutput(); err != nil {
		t.Skipf("mkfs.ext4: %v: %s", err, out)
	}
	// This is needed only if the test has failed.
	t.Cleanup(func() { _ = unix.Unmount(d.dir, unix.MNT_DETACH) })
	return d
}

func (d *disk) mount(t *testing.T) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop", d.image, d.dir).CombinedOutput(); err != nil {
		t.Skipf("mount: %v: %s", err, out)
	}
}

func (d *disk) unmount(t *testing.T) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "umount", d.dir).CombinedOutput(); err != nil {
		t.Fatalf("umount: %v: %s", err, out)
	}
}

// cutPower shuts the filesystem down without writing its journal (FS_IOC_SHUTDOWN in linux/fs.h).
func (d *disk) cutPower(t *testing.T) {
	t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2
	f, err := os.Open(d.dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush); err != nil {
		t.Skipf("this filesystem cannot be shut down: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
