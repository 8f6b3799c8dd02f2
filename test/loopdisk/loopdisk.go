// Package loopdisk gives unit tests small disks with real filesystems. They skip without root, a loop
// device or the filesystem's mkfs. Tests with clusters use harness.Disk instead.
package loopdisk

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// New mounts a new filesystem of a kind, such as btrfs, until the end of the test, and returns its directory.
func New(t testing.TB, kind string, bytes int64) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a disk needs root")
	}
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	must.Succeed(t, os.WriteFile(image, nil, 0o600), os.Truncate(image, bytes))
	for _, argv := range [][]string{{"mkfs." + kind, "-q", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Skipf("needs mkfs.%s, and the right to mount a loop device\n%v: %v: %s", kind, argv, err, out)
		}
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // the test may have unmounted it
	return dir
}

// overheadBytes is more than a filesystem keeps for itself. XFS needs a disk of at least 300 MB.
const overheadBytes = 320 << 20

// OnEach runs a subtest on each filesystem that dfs supports. It gets an empty directory with so many free bytes.
func OnEach(t *testing.T, freeBytes int64, test func(t *testing.T, dir string)) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			dir := filepath.Join(New(t, kind, freeBytes+overheadBytes), "dir")
			must.Succeed(t, os.Mkdir(dir, 0o700))
			Fill(t, dir+"-filler", freeBytes)
			test(t, dir)
		})
	}
}

// Fill creates a file that leaves so many bytes free on its disk.
func Fill(t testing.TB, path string, freeBytes int64) {
	t.Helper()
	f := must.Get(os.Create(path))
	defer f.Close() // it is synced
	var disk unix.Statfs_t
	fd := int(f.Fd())
	must.Succeed(t, unix.Syncfs(fd), unix.Fstatfs(fd, &disk))
	must.Succeed(t, unix.Fallocate(fd, 0, 0, int64(disk.Bavail)*disk.Frsize-freeBytes), unix.Syncfs(fd))
}
