package doctor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/paths"
	"dfs/fs/mounttable"
)

// machine holds what the doctor has found out about this machine.
type machine struct {
	Device    string   // why /dev/fuse cannot be used, or empty if it can
	OpenFiles uint64   // soft limit for the processes of this user
	DataDir   string   // data directory of a node, or empty if there is none
	DataType  string   // type of the filesystem with DataDir, if filesystemName knows it
	FreeBytes uint64   // free space on that filesystem for this user
	Total     uint64   // size of that filesystem in bytes
	DataError string   `json:",omitempty"` // why this user cannot look into the data directory
	Mounts    []string // mount points of dfs
	Dead      []string // mounts whose process has died
	Hung      []string // mounts that do not respond within probeMountMax
	RootOnly  []string // mounts of root without allow_other

	MetricsOnLoopback bool // the default port for metrics is open, but only on loopback
}

// examineMachine examines this machine without changing anything. dir is the possible data
// directory of a node.
func examineMachine(dir string) (*machine, error) {
	m := &machine{}
	if err := fuseDevice(); err != nil {
		m.Device = err.Error()
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return nil, fmt.Errorf("limit of open files: %w", err)
	}
	m.OpenFiles = limit.Cur
	var disk unix.Statfs_t
	if _, err := os.Stat(filepath.Join(dir, "NODE")); errors.Is(err, os.ErrPermission) {
		m.DataError = err.Error()
	} else if err == nil {
		if err := unix.Statfs(dir, &disk); err != nil {
			return nil, fmt.Errorf("data directory %s: %w", dir, err)
		}
		m.DataDir, m.DataType = dir, filesystemName(int64(disk.Type))
		m.FreeBytes, m.Total = disk.Bavail*uint64(disk.Frsize), disk.Blocks*uint64(disk.Frsize)
	}
	var err error
	if m.Mounts, err = localMounts(); err != nil {
		return nil, err
	}
	if m.RootOnly, err = rootOnlyMounts(); err != nil {
		return nil, err
	}
	m.MetricsOnLoopback = isOnlyOnLoopback(cluster.PortMetrics)
	m.Dead, m.Hung = probeMounts(m.Mounts, func(dir string) error {
		var disk unix.Statfs_t
		return unix.Statfs(dir, &disk)
	})
	return m, nil
}

// probeMountMax is how long probeMounts waits for a reply. A mount without a cluster lets the call wait.
const probeMountMax = time.Second

// probeMounts calls ask for all mounts at the same time, and waits at most probeMountMax. For each
// mount that hangs, a goroutine stays behind until the mount responds or the process ends.
func probeMounts(mounts []string, ask func(dir string) error) (dead, hung []string) {
	replies := make([]chan error, len(mounts))
	for i, dir := range mounts {
		replies[i] = make(chan error, 1)
		go func() { replies[i] <- ask(dir) }()
	}
	timeout := make(chan struct{})
	defer time.AfterFunc(probeMountMax, func() { close(timeout) }).Stop()
	for i, dir := range mounts {
		select {
		case <-timeout:
		case err := <-replies[i]:
			replies[i] <- err // for the next select
		}
		select {
		case err := <-replies[i]:
			if errors.Is(err, unix.ENOTCONN) {
				dead = append(dead, dir)
			}
		default:
			hung = append(hung, dir)
		}
	}
	return dead, hung
}

func fuseDevice() error {
	f, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// filesystemName returns the name of common filesystem types, including those that are unsuitable
// for a node's data.
func filesystemName(magic int64) string {
	names := map[int64]string{unix.TMPFS_MAGIC: "tmpfs", unix.RAMFS_MAGIC: "ramfs", unix.NFS_SUPER_MAGIC: "nfs",
		0x65735546:                 "fuse",
		unix.OVERLAYFS_SUPER_MAGIC: "overlay", unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs",
		unix.BTRFS_SUPER_MAGIC: "btrfs", 0xff534d42: "cifs", 0x2fc12fc1: "zfs"}
	return names[magic]
}

// localMounts returns the mount points of dfs on this machine.
func localMounts() (list []string, err error) {
	mounts, err := paths.ReadMounts()
	for _, m := range mounts {
		if m.DFS {
			list = append(list, m.Dir)
		}
	}
	return list, err
}

// rootOnlyMounts returns the mount points of dfs that the kernel lets only root use.
func rootOnlyMounts() (list []string, err error) {
	mounts, err := mounttable.Read(paths.Mountinfo)
	for _, m := range mounts {
		options := strings.Split(m.VFSOptions, ",")
		if m.IsDFS() && slices.Contains(options, "user_id=0") && !slices.Contains(options, "allow_other") {
			list = append(list, m.Mountpoint)
		}
	}
	return list, err
}

// isOnlyOnLoopback reports whether a TCP port of this machine is open, but not to other machines.
func isOnlyOnLoopback(port uint64) bool {
	ips := admin.Listeners(port)
	return len(ips) > 0 && !slices.ContainsFunc(ips, func(ip net.IP) bool { return !ip.IsLoopback() })
}
