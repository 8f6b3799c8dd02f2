package diskclass

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/test/must"
)

func TestClass_IsThatOfTheDiskAlsoForAPartition(t *testing.T) {
	root := t.TempDir()
	must.Succeed(t, os.MkdirAll(root+"/dev/block", 0o700))
	for disk, rotates := range map[string]string{"sda": "1\n", "nvme0n1": "0\n"} {
		must.Succeed(t, os.MkdirAll(filepath.Join(root, disk, "queue"), 0o700))
		must.Succeed(t, os.Mkdir(filepath.Join(root, disk, "part"), 0o700))
		must.Succeed(t, os.WriteFile(filepath.Join(root, disk, "queue/rotational"), []byte(rotates), 0o600))
	}
	for number, dir := range map[string]string{"8:0": "sda", "8:1": "sda/part", "259:1": "nvme0n1/part"} {
		must.Succeed(t, os.Symlink("../../"+dir, root+"/dev/block/"+number))
	}
	for device, want := range map[uint64]string{unix.Mkdev(8, 0): fs.ClassHDD, unix.Mkdev(8, 1): fs.ClassHDD,
		unix.Mkdev(259, 1): fs.ClassSSD, unix.Mkdev(0, 40): fs.ClassOther} {
		if got := inSysfs(root, device); got != want {
			t.Errorf("device %x has the class %s, want %s", device, got, want)
		}
	}
}

func TestSource_IsThatOfTheNearestAndLastMount(t *testing.T) {
	mounts := []mounttable.Mount{{Mountpoint: "/", Source: "root"}, {Mountpoint: "/mnt/a", Source: "hidden"},
		{Mountpoint: "/mnt/a", Source: "a"}}
	for path, want := range map[string]string{"/mnt/a": "a", "/mnt/a/dfs": "a", "/mnt/ab": "root"} {
		if got := sourceOf(mounts, path); got != want {
			t.Errorf("%s is on %s, want %s", path, got, want)
		}
	}
}

func TestSource_IsNotTheDiskThatOnlyHasASymlink(t *testing.T) {
	mounts := []mounttable.Mount{{Mountpoint: "/", Source: "/dev/nvme0n1", Major: 259}, {Mountpoint: "/tank", Source: "tank"}}
	if got := sourceOf(mounts, "/link-to-tank"); got != "" {
		t.Errorf("the pool is on %s", got)
	}
}
