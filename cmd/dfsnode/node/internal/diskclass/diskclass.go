// Package diskclass asks the kernel whether the disk of a filesystem rotates. It does not touch that
// disk, which may hang.
//
// Caveat: many virtual disks and RAID controllers claim to rotate, whatever is behind them.
package diskclass

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/mounttable"
)

// Of returns the class of the filesystem that has a device number, and a directory at path.
func Of(device uint64, path string) string {
	if unix.Major(device) == 0 { // btrfs has numbers of its own, but its mount names a disk
		mounts, _ := mounttable.Read("/proc/self/mountinfo") // without them, the class is unknown
		var st unix.Stat_t
		if source := sourceOf(mounts, path); strings.HasPrefix(source, "/dev/") && unix.Stat(source, &st) == nil {
			device = st.Rdev
		}
	}
	return inSysfs("/sys", device)
}

// sourceOf returns what is mounted at a path, or at the nearest directory above it. The path is on a
// filesystem without a disk's device number. If that mount has such a number, a symlink leads away from
// it, and the result is "".
func sourceOf(mounts []mounttable.Mount, path string) (source string) {
	longest := 0
	for _, m := range mounts {
		if dir := strings.TrimSuffix(m.Mountpoint, "/") + "/"; strings.HasPrefix(path+"/", dir) && len(dir) >= longest {
			if source, longest = m.Source, len(dir); m.Major != 0 {
				source = ""
			}
		}
	}
	return source
}

// inSysfs reads the attribute queue/rotational; see Documentation/ABI/stable/sysfs-block in Linux. A
// partition has none, but lies in the directory of its disk.
func inSysfs(root string, device uint64) string {
	dir, err := filepath.EvalSymlinks(fmt.Sprintf("%s/dev/block/%d:%d", root, unix.Major(device), unix.Minor(device)))
	if err != nil {
		return fs.ClassOther
	}
	for _, disk := range []string{dir, filepath.Dir(dir)} {
		switch text, _ := os.ReadFile(disk + "/queue/rotational"); strings.TrimSpace(string(text)) { // it may be missing
		case "0":
			return fs.ClassSSD
		case "1":
			return fs.ClassHDD
		}
	}
	return fs.ClassOther
}
