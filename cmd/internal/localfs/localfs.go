// Package localfs tells which local filesystem has a directory, and whether its disk is mounted.
//
// Caveat: the functions access the directory, so they hang if its disk does.
package localfs

import (
	"fmt"
	"hash/fnv"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs/mounttable"
)

// Device returns a number that is the same for all directories that take their space from the same disks.
// st_dev is not: each subvolume of btrfs and each dataset of ZFS has its own.
func Device(dir string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return 0, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	if mounts := mountsOf(dir); len(mounts) > 0 {
		return deviceOf(mounts[0]), nil
	}
	return st.Dev, nil
}

func deviceOf(m mounttable.Mount) uint64 {
	if m.FSType != "zfs" {
		return unix.Mkdev(uint32(m.Major), uint32(m.Minor))
	}
	pool, _, _ := strings.Cut(m.Source, "/")
	hash := fnv.New64a()
	hash.Write([]byte(pool))
	return hash.Sum64() | 1<<63 // no device of Linux has this bit
}

// mountsOf returns the mount that has a directory, its parent, and so on. It returns none if the kernel does
// not tell, as without /proc, or for the root of a chroot.
func mountsOf(dir string) (chain []mounttable.Mount) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd)) // Sscan fails without it
	_, field, _ := strings.Cut(string(info), "mnt_id:")
	var id int
	if _, err := fmt.Sscan(field, &id); err != nil {
		return nil
	}
	table, _ := mounttable.Read(mounttable.Self) // the chain is empty without it
	for {
		at := slices.IndexFunc(table, func(m mounttable.Mount) bool { return m.ID == id })
		if at < 0 {
			return chain
		}
		chain, id = append(chain, table[at]), table[at].Parent
		table = slices.Delete(table, at, at+1) // the first mount is its own parent
	}
}
