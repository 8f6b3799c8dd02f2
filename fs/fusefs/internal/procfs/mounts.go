package procfs

import (
	"bytes"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"dfs/fs/mounttable"
)

// MayHaveMappedIDs reports whether a thread sees an id-mapped FUSE mount, or is not visible in /proc.
// Its ids on that mount may then be others than IDs returns.
func MayHaveMappedIDs(tid uint32) bool {
	mounts, complete := mountsOf(tid)
	return !complete || slices.ContainsFunc(mounts, func(m mounttable.Mount) bool {
		return m.IsFUSE() && strings.Contains(m.Options, ",idmapped")
	})
}

// MayHaveMountsBelow reports whether a thread sees a mount point on a FUSE mount whose path leads through
// a directory with some name, or is not visible in /proc.
func MayHaveMountsBelow(tid uint32, name string) bool {
	mounts, complete := mountsOf(tid)
	return !complete || hasMountsBelow(mounts, name)
}

// InnerMounts returns the mount points on a filesystem, as paths from its root, in the mount namespaces of
// all visible processes. device is MAJOR:MINOR.
func InnerMounts(device string) (paths []string) {
	processes, _ := os.ReadDir("/proc") // none after an error
	seen := map[string]bool{}
	for _, p := range processes {
		pid, err := strconv.ParseUint(p.Name(), 10, 32)
		if err != nil {
			continue
		}
		if namespace, err := os.Readlink("/proc/" + p.Name() + "/ns/mnt"); err == nil && !seen[namespace] {
			mounts, _ := mountsOf(uint32(pid))
			paths, seen[namespace] = append(paths, innerMounts(mounts, device)...), len(mounts) > 0
		}
	}
	return paths
}

func innerMounts(mounts []mounttable.Mount, device string) (paths []string) {
	outer := map[int]mounttable.Mount{}
	for _, m := range mounts {
		if m.Device() == device {
			outer[m.ID] = m
		}
	}
	for _, m := range mounts {
		if parent, ok := outer[m.Parent]; ok {
			paths = append(paths, path.Join("/", parent.Root, strings.TrimPrefix(m.Mountpoint, parent.Mountpoint)))
		}
	}
	return paths
}

func mountsOf(tid uint32) (mounts []mounttable.Mount, complete bool) {
	text, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(tid), 10) + "/mountinfo")
	mounts = mounttable.Parse(string(text))
	return mounts, err == nil && len(mounts) == bytes.Count(text, []byte("\n"))
}

func hasMountsBelow(mounts []mounttable.Mount, name string) bool {
	notFUSE := map[int]bool{} // after a chroot, the parent of a mount may not be listed
	for _, m := range mounts {
		notFUSE[m.ID] = !m.IsFUSE()
	}
	return slices.ContainsFunc(mounts, func(m mounttable.Mount) bool {
		return !notFUSE[m.Parent] && strings.Contains(m.Mountpoint, "/"+name+"/")
	})
}
