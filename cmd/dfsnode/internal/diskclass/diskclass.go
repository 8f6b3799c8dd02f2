// Package diskclass asks the kernel whether the disks of a filesystem rotate. It reads only /sys, because
// services and containers have no disks in /dev.
//
// Caveat: many virtual disks and RAID controllers claim to rotate, whatever is behind them, and disks on the
// network may claim not to.
package diskclass

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// Of returns the class of the filesystem that has a directory. It hangs if the disk does.
func Of(dir string) string {
	f, err := os.Open(dir)
	if err != nil {
		return fs.ClassOther
	}
	defer f.Close() // it is only read
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return fs.ClassOther
	}
	if id, ok := btrfsID(int(f.Fd())); ok { // its device numbers belong to no disk
		return slowest(classesIn("/sys/fs/btrfs/" + id + "/devices"))
	}
	return ofDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
}

// btrfsID returns the UUID of the filesystem with a file, if that is btrfs.
func btrfsID(fd int) (uuid string, ok bool) {
	var disk unix.Statfs_t
	if unix.Fstatfs(fd, &disk) != nil || disk.Type != unix.BTRFS_SUPER_MAGIC {
		return "", false
	}
	const request = 0x8400941f // BTRFS_IOC_FS_INFO of linux/btrfs.h; it needs no privileges
	var info struct {
		_  [2]uint64
		id [16]byte
		_  [992]byte
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&info)))
	id := info.id[:]
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), errno == 0
}

// ofDevice returns the class of the block device with a directory in /sys. It reads queue/rotational; see
// Documentation/ABI/stable/sysfs-block in Linux. bcache and the volumes of ZFS always claim not to rotate, and
// pass that on to the devices above them.
func ofDevice(link string) string {
	dir, err := filepath.EvalSymlinks(link)
	if err != nil {
		return fs.ClassOther
	}
	if _, err := os.Stat(dir + "/partition"); err == nil { // it lies in the directory of its disk
		dir = filepath.Dir(dir)
	}
	text, _ := os.ReadFile(dir + "/queue/rotational") // without it, the class is unknown
	switch rotates := strings.TrimSpace(string(text)); {
	case strings.HasPrefix(filepath.Base(dir), "zd"): // /sys does not tell the disks of its pool
		return fs.ClassOther
	case rotates == "1":
		return fs.ClassHDD
	case rotates == "0":
		return slowest(append(classesIn(dir+"/slaves"), fs.ClassSSD))
	}
	return fs.ClassOther
}

// classesIn returns the classes of the devices to which the entries of a directory link.
func classesIn(dir string) (classes []string) {
	links, _ := os.ReadDir(dir) // it may be missing
	for _, link := range links {
		classes = append(classes, ofDevice(filepath.Join(dir, link.Name())))
	}
	return classes
}

// slowest returns the class of a filesystem or device that is made of disks with these classes.
func slowest(classes []string) string {
	switch {
	case slices.Contains(classes, fs.ClassHDD):
		return fs.ClassHDD
	case len(classes) == 0 || slices.Contains(classes, fs.ClassOther):
		return fs.ClassOther
	}
	return fs.ClassSSD
}
