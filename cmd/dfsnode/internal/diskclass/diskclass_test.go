package diskclass

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/loopdisk"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestClass_IsThatOfTheSlowestDiskBelowADevice(t *testing.T) {
	sys := t.TempDir()
	for _, d := range []struct {
		name, rotates string
		slaves        []string
		want          string
	}{
		{"sda", "1\n", nil, fs.ClassHDD},
		{"nvme0n1", "0\n", nil, fs.ClassSSD},
		{"odd", "", nil, fs.ClassOther},
		{"zd16", "0\n", nil, fs.ClassOther},
		{"bcache0", "0\n", []string{"nvme0n1/part", "sda"}, fs.ClassHDD},
		{"dm-0", "0\n", []string{"bcache0"}, fs.ClassHDD},
		{"dm-1", "0\n", []string{"zd16/part"}, fs.ClassOther},
		{"dm-2", "0\n", []string{"nvme0n1/part"}, fs.ClassSSD},
	} {
		dir := filepath.Join(sys, d.name)
		must.Succeed(t, os.MkdirAll(dir+"/queue", 0o700), os.Mkdir(dir+"/part", 0o700), os.Mkdir(dir+"/slaves", 0o700),
			os.WriteFile(dir+"/queue/rotational", []byte(d.rotates), 0o600), os.WriteFile(dir+"/part/partition", []byte("1\n"), 0o600))
		for _, slave := range d.slaves {
			must.Succeed(t, os.Symlink("../../"+slave, dir+"/slaves/"+filepath.Base(slave)))
		}
		if whole, part := ofDevice(dir), ofDevice(dir+"/part"); whole != d.want || part != d.want {
			t.Errorf("%s has the class %s, and its partition %s; want %s", d.name, whole, part, d.want)
		}
	}
	if got := ofDevice(sys + "/none"); got != fs.ClassOther {
		t.Errorf("a filesystem without a disk has the class %s", got)
	}
}

func TestBtrfs_HasTheClassOfItsDiskWithoutDev(t *testing.T) {
	tier.Slow.Test(t)
	ext4, btrfs := loopdisk.New(t, "ext4", 256<<20), loopdisk.New(t, "btrfs", 256<<20)
	want := Of(ext4)
	got := make(chan string)
	go func() {
		defer close(got)
		runtime.LockOSThread() // the thread ends with the goroutine, and so does its namespace
		if unix.Unshare(unix.CLONE_NEWNS) != nil || unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") != nil {
			return
		}
		// The disk may be mounted below /dev/shm.
		if unix.Chdir(btrfs) == nil && unix.Mount("none", "/dev", "tmpfs", 0, "") == nil {
			got <- Of(".")
		}
	}()
	if class := <-got; class != want || class == fs.ClassOther {
		t.Errorf("btrfs has the class %q, and ext4 on the same kind of disk %q", class, want)
	}
}
