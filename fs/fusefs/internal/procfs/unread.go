package procfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/mounttable"
)

// Unread is a file that a thread has open on a mount of dfs, and has not read yet.
type Unread struct {
	Size  uint64
	Mtime time.Time
}

// descriptorsMax bounds the search of UnreadElsewhere.
const descriptorsMax = 64

// UnreadElsewhere searches a thread's descriptors for the inode ino on another dfs mount. device
// (MAJOR:MINOR) identifies the caller's own mount. The search starts after the standard streams,
// and stops at the first unused number. open(2) returns the lowest unused number, so a file that
// was just opened comes before that. The search sends no request to any mount.
func UnreadElsewhere(tid uint32, ino uint64, device string) (Unread, bool) {
	for fd := 3; fd < descriptorsMax; fd++ {
		var s unix.Statx_t
		path := fmt.Sprintf("/proc/%d/fd/%d", tid, fd)
		err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, &s)
		if errors.Is(err, unix.ENOENT) {
			break
		}
		if err != nil || s.Ino != ino || s.Size == 0 || s.Mode&unix.S_IFMT != unix.S_IFREG {
			continue
		}
		if on := fmt.Sprintf("%d:%d", s.Dev_major, s.Dev_minor); on != device && isDFS(tid, on) && isUnreadBy(tid, fd) {
			return Unread{s.Size, time.Unix(s.Mtime.Sec, int64(s.Mtime.Nsec))}, true
		}
	}
	return Unread{}, false
}

func isDFS(tid uint32, device string) bool {
	mounts, _ := mountsOf(tid)
	return slices.ContainsFunc(mounts, func(m mounttable.Mount) bool { return m.Device() == device && m.IsDFS() })
}

// isUnreadBy reports whether a descriptor is only for reading, and at offset 0. It returns false if
// the descriptor may belong to other work: if the process has several threads, or has inherited it,
// as from flock(1).
func isUnreadBy(tid uint32, fd int) bool {
	info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", tid, fd)) // empty after an error
	var offset, flags uint64
	if _, err := fmt.Sscanf(string(info), "pos: %d\nflags: %o", &offset, &flags); err != nil {
		return false
	}
	process := readStat(tid)
	ofParent, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", process.number(parentField), fd)) // the same
	return offset == 0 && flags&unix.O_ACCMODE == unix.O_RDONLY && process.number(threadsField) == 1 &&
		!bytes.Equal(info, ofParent)
}
