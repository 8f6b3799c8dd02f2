package harness

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/dice"
	"dfs/test/must"
)

// mkfs is the command that formats a Disk. HARNESS_MKFS names another one, such as mkfs.xfs.
func mkfs() string { return cmp.Or(os.Getenv("HARNESS_MKFS"), "mkfs.ext4 -q -F -m 0") }

// Disk is a filesystem in an image file. It is mounted on Dir until the end of the test.
type Disk struct {
	t     testing.TB
	image string
	Dir   string
}

// StartClusterOnDisks is StartCluster, but each node's data directory is a separate Disk of
// diskBytes, which can really become full. It skips the test if it is not run as root, or without
// loop devices.
func StartClusterOnDisks(t testing.TB, n int, diskBytes int64, flags ...string) *Cluster {
	t.Helper()
	c := newCluster(t, flags)
	c.diskBytes = diskBytes
	c.form(n)
	return c
}

// NewDisk creates a disk, which uses memory or disk space only for what is written to it. It skips
// the test if it is not run as root, or without loop devices.
func NewDisk(t testing.TB, bytes int64) *Disk {
	t.Helper()
	dir := testDir(t)
	return newDisk(t, dir+"/image", dir+"/disk", bytes)
}

func newDisk(t testing.TB, image, dir string, bytes int64) *Disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a disk needs root")
	}
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, bytes); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	d := &Disk{t: t, image: image, Dir: dir}
	giveUp := t.Skipf
	if os.Getenv("HARNESS_MKFS") != "" { // the run is about this filesystem
		giveUp = t.Fatalf
	}
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", mkfs()+` "$0"`, image).CombinedOutput(); err != nil {
		giveUp("cannot create a small disk: %s: %v: %s", mkfs(), err, out)
	}
	if r := d.mount(); r.Failure() != nil {
		giveUp("cannot mount a small disk: %v", r.Failure())
	}
	// The processes that used the disk were killed before, so they no longer keep it busy.
	t.Cleanup(d.unmount)
	return d
}

func (d *Disk) mount() Result {
	return Command{Argv: []string{"mount", "-o", "loop,discard", d.image, d.Dir}}.Exec()
}

func (d *Disk) unmount() {
	d.t.Helper()
	must.Eventually(d.t, 30*time.Second, func() error { return unix.Unmount(d.Dir, 0) })
}

// CutPower makes the disk forget everything that was written but not synced. From then on, every
// access fails.
func (d *Disk) CutPower() {
	d.t.Helper()
	// This ioctl stops the filesystem without writing its journal: EXT4_IOC_SHUTDOWN with
	// EXT4_GOING_FLAGS_NOLOGFLUSH. XFS uses the same numbers.
	const shutdown, noLogFlush = 0x8004587d, 2
	if err := os.WriteFile(d.unsynced(), []byte("unsynced"), 0o600); err != nil {
		d.t.Fatal(err)
	}
	f, err := os.Open(d.Dir)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close() // nothing can be written any more
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush); err != nil {
		d.t.Fatalf("shut down the filesystem on %s: %v", d.Dir, err)
	}
}

// WriteBack syncs some of the files, as the kernel may do at any time. Call it before CutPower.
func (d *Disk) WriteBack() {
	d.t.Helper()
	err := filepath.WalkDir(d.Dir, func(path string, e iofs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() || dice.N(2) == 0 {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
	if err != nil {
		d.t.Fatal(err)
	}
}

// Unmount unmounts the disk. The processes that use it must have ended.
func (d *Disk) Unmount() {
	d.t.Helper()
	d.unmount()
}

// Mount mounts the disk again after Unmount.
func (d *Disk) Mount() {
	d.t.Helper()
	if err := d.mount().Failure(); err != nil {
		d.t.Fatalf("mount %s: %v", d.Dir, err)
	}
}

// Pull makes every access to the disk fail, and leaves an empty directory where it was mounted.
func (d *Disk) Pull() {
	d.t.Helper()
	d.CutPower()
	if err := unix.Unmount(d.Dir, unix.MNT_DETACH); err != nil {
		d.t.Fatal(err)
	}
}

// Freeze makes all writes to the disk wait until thaw is called. If pulse is not 0, it lets the waiting
// ones pass after each pulse. A child process does this, so the disk also thaws if the test is killed.
func (d *Disk) Freeze(pulse time.Duration) (thaw func()) {
	d.t.Helper()
	const script = `trap '' INT TERM PIPE
		while fsfreeze -f "$0"; do
			echo frozen; timeout -s ALRM "$1" cat; code=$?
			fsfreeze -u "$0"; [ $code = 124 ] || exit $code
			sleep 0.1
		done; exit 1`
	cmd := exec.Command("sh", "-c", script, d.Dir, fmt.Sprint(pulse.Seconds()))
	in, out := must.Get(cmd.StdinPipe()), must.Get(cmd.StdoutPipe())
	must.Succeed(d.t, cmd.Start())
	_, err := out.Read(make([]byte, 1))
	must.Succeed(d.t, err)
	return func() { must.Succeed(d.t, in.Close(), cmd.Wait()) }
}

// Replace mounts a new, empty disk in the place of one that was pulled.
func (d *Disk) Replace() {
	d.t.Helper()
	d.insert(`truncate -r "$0" "$1"; ` + mkfs() + ` "$1"`)
}

// PutBack mounts a disk that was pulled again, with what was synced before.
func (d *Disk) PutBack() {
	d.t.Helper()
	d.insert(`cp --sparse=always "$0" "$1"`)
}

// insert mounts the image $1 that a script makes from the old one, $0. The old one cannot be mounted
// again while a process or another mount namespace still has its filesystem.
func (d *Disk) insert(script string) {
	d.t.Helper()
	old := d.image
	d.image = fmt.Sprintf("%s.%x.disk", d.Dir, dice.Rand().Uint64())
	Run(d.t, "sh", "-ec", script+`; rm "$0"`, old, d.image)
	d.Mount()
}

// RestorePower mounts the disk again after CutPower; ext4 then replays its journal. The processes
// that used the disk must have ended.
func (d *Disk) RestorePower() {
	d.t.Helper()
	// If another program has just copied all mounts into a new namespace, the filesystem without
	// power still exists, and is what mount(8) mounts.
	must.Eventually(d.t, time.Minute, func() error {
		d.unmount()
		if err := d.mount().Failure(); err != nil {
			d.t.Fatalf("mount %s after a power cut: %v", d.Dir, err)
		}
		return d.sync()
	})
	switch data, err := os.ReadFile(d.unsynced()); {
	case errors.Is(err, os.ErrNotExist):
	case err != nil || len(data) > 0:
		d.t.Fatalf("%s has kept data that was not synced (%q, %v), so the test of power cuts proves nothing", d.Dir, data, err)
	default:
		if err := os.Remove(d.unsynced()); err != nil {
			d.t.Fatal(err)
		}
	}
}

// unsynced returns the path of a file that CutPower writes. RestorePower checks that its content is
// lost, because otherwise there was no power cut.
func (d *Disk) unsynced() string { return filepath.Join(d.Dir, "unsynced") }

// sync fails if the disk has no power.
func (d *Disk) sync() error {
	f, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Free returns the free bytes.
func (d *Disk) Free() int64 {
	d.t.Helper()
	Run(d.t, "sync", "--file-system", d.Dir) // btrfs counts only what it has committed
	var st unix.Statfs_t
	if err := unix.Statfs(d.Dir, &st); err != nil {
		d.t.Fatalf("statfs %s: %v", d.Dir, err)
	}
	return int64(st.Bavail) * st.Bsize
}

// Take allocates a file, as another program would, and returns its path; "" if no file fits any more.
func (d *Disk) Take(bytes int64) string {
	d.t.Helper()
	f, err := os.CreateTemp(d.Dir, "foreign")
	if errors.Is(err, syscall.ENOSPC) {
		return ""
	} else if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close() // the file keeps its space
	taken := int64(0)
	for step := bytes; step > 0 && taken < bytes; step = min(step, bytes-taken) {
		switch err := syscall.Fallocate(int(f.Fd()), 0, taken, step); err {
		case nil:
			taken += step
		case syscall.ENOSPC: // the last bytes may not be free in one piece
			step /= 2
		default:
			d.t.Fatal(err)
		}
	}
	return f.Name()
}

// Rot changes a byte of the data that begins with mark, and reports whether it has found that data.
// dir is a value of --dir or --store. Rot searches the first 32 MiB of each file. A write that was
// repeated may have left the data twice.
func Rot(t testing.TB, dir string, mark []byte) (found bool) {
	t.Helper()
	for _, path := range must.Get(filepath.Glob(filepath.Join(dir, "blobs/badger/*.vlog"))) {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if errors.Is(err, os.ErrNotExist) { // the node has just freed it
			continue
		}
		must.Succeed(t, err)
		head := must.Get(io.ReadAll(io.LimitReader(f, 32<<20)))
		for at := bytes.Index(head, mark); at >= 0; at = bytes.Index(head, mark) {
			head[at] = ^mark[0]
			must.Get(f.WriteAt(head[at:at+1], int64(at)))
			found = true
		}
		must.Succeed(t, f.Close())
	}
	return found
}
