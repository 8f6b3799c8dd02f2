package supervisor

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/localfs"
	"dfs/fs/mounttable"
)

// The functions in this file send no request to a mount, because it may hang.

// ErrNotMounted means that a directory is not the mount point of a dfs filesystem.
var ErrNotMounted = errors.New("no dfs filesystem is mounted there")

// Mount is a mounted dfs filesystem.
type Mount struct {
	Dir    string
	Device uint64 // st_dev
	Owner  uint32 // the user who has mounted it
}

// Mounts returns the dfs filesystems in this mount namespace. It leaves out further bind mounts of
// a filesystem.
func Mounts() ([]Mount, error) {
	all, err := mounttable.Read(mounttable.Self)
	return dfsMounts(all), err
}

func dfsMounts(all []mounttable.Mount) (list []Mount) {
	for _, line := range all {
		owner, _, err := line.Owner()
		if err != nil || !line.IsDFS() {
			continue
		}
		m := Mount{Dir: line.Mountpoint, Device: unix.Mkdev(uint32(line.Major), uint32(line.Minor)), Owner: owner}
		if !slices.ContainsFunc(list, func(other Mount) bool { return other.Device == m.Device }) {
			list = append(list, m)
		}
	}
	return list
}

// MountAt returns the dfs filesystem that is mounted on dir, or ErrNotMounted.
func MountAt(dir string) (Mount, error) {
	dir, err := localfs.Abs(dir)
	if err != nil {
		return Mount{}, err
	}
	device, isRoot, err := deviceOf(unix.AT_FDCWD, dir)
	if err != nil {
		return Mount{}, err
	}
	all, err := Mounts()
	if err != nil {
		return Mount{}, err
	}
	i := slices.IndexFunc(all, func(m Mount) bool { return m.Device == device })
	if i < 0 || !isRoot {
		return Mount{}, ErrNotMounted
	}
	all[i].Dir = dir
	return all[i], nil
}

// deviceOf returns the st_dev of a file, and whether the file is the root of a mount. It asks for
// no attributes, so the kernel also answers for a dead mount, and for that of another user.
func deviceOf(dirFD int, path string) (device uint64, isRoot bool, err error) {
	var st unix.Statx_t
	if err := unix.Statx(dirFD, path, unix.AT_STATX_DONT_SYNC|unix.AT_EMPTY_PATH, 0, &st); err != nil {
		return 0, false, err
	}
	return unix.Mkdev(st.Dev_major, st.Dev_minor), st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, nil
}

// abortConnection makes all calls on a FUSE filesystem fail.
func abortConnection(device uint64) error {
	dir := "/sys/fs/fuse/connections"
	if private, err := mountFusectl(); err == nil { // containers often have nothing on dir
		defer unix.Close(private)
		dir = fmt.Sprint("/proc/self/fd/", private)
	}
	const minorBits = 20 // in the kernel's own dev_t
	return os.WriteFile(fmt.Sprintf("%s/%d/abort", dir, unix.Major(device)<<minorBits|unix.Minor(device)), []byte("1"), 0)
}

// mountFusectl returns a mount of FUSE's control filesystem that no other process sees. It needs root.
func mountFusectl() (int, error) {
	fd, err := unix.Fsopen("fusectl", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(fd)
	if err := unix.FsconfigCreate(fd); err != nil {
		return -1, err
	}
	return unix.Fsmount(fd, unix.FSMOUNT_CLOEXEC, 0)
}
