package fusefs

import (
	"fmt"
	"strings"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mountpoint"
)

// Mounted describes the topmost mount on a directory.
type Mounted struct {
	Device string // major:minor, which is different for each mounted filesystem
	Dead   bool   // the process that served the mount has ended: all calls fail
}

// MountedAt returns the topmost mount on dir, an absolute path without symlinks. found is false if
// there is none. ErrBusy: the process that serves the mount does not answer.
func MountedAt(dir string) (m Mounted, found bool, err error) {
	top, found, err := mountpoint.Topmost(dir)
	if err != nil || !found {
		return Mounted{}, false, err
	}
	dead, err := mountpoint.Probe(dir)
	return Mounted{Device: top.Device, Dead: dead}, true, err
}

// OwnerOf returns the user and the group that have mounted the FUSE filesystem on dir. Without
// allow_other, not even root may use it.
func OwnerOf(dir string) (uid, gid uint32, err error) {
	top, _, err := mountpoint.Topmost(dir)
	if err != nil {
		return 0, 0, err
	}
	_, ids, _ := strings.Cut(top.Options, "user_id=")
	if _, err := fmt.Sscanf(ids, "%d,group_id=%d", &uid, &gid); err != nil {
		return 0, 0, fmt.Errorf("no FUSE filesystem is mounted on %s: %w", dir, fs.ErrNotExist)
	}
	return uid, gid, nil
}
