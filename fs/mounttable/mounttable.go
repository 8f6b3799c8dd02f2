// Package mounttable reads the kernel's table of mounts; see proc_pid_mountinfo(5). It accesses no
// mount, so it works while one hangs.
package mounttable

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Self is the file that lists the mounts of this process.
const Self = "/proc/self/mountinfo"

// Mount is a line of the table.
type Mount mountinfo.Info

// Read returns the mounts in a file such as Self. A later mount covers earlier ones.
func Read(file string) ([]Mount, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("list the mounts: %w", err)
	}
	return Parse(string(text)), nil
}

// Parse cuts off lines at 64 KiB, which the options of an overlay can exceed, and skips malformed
// ones. The library would refuse the whole table for one such line.
func Parse(table string) (list []Mount) {
	for line := range strings.Lines(table) {
		line = line[:min(len(line), bufio.MaxScanTokenSize-1)]
		if parsed, _ := mountinfo.GetMountsFromReader(strings.NewReader(line), nil); len(parsed) == 1 {
			list = append(list, Mount(*parsed[0]))
		}
	}
	return list
}

// IsFUSE reports whether a process serves the filesystem through FUSE.
func (m Mount) IsFUSE() bool { return strings.HasPrefix(m.FSType, "fuse") }

// IsDFS reports whether dfsmount serves the filesystem.
func (m Mount) IsDFS() bool { return m.FSType == "fuse.dfs" || m.FSType == "fuseblk.dfs" }

// Device returns MAJOR:MINOR, which is the same for a mount and its bind mounts.
func (m Mount) Device() string { return fmt.Sprintf("%d:%d", m.Major, m.Minor) }

// Owner returns the user and the group who have mounted a FUSE filesystem.
func (m Mount) Owner() (uid, gid uint32, err error) {
	_, ids, _ := strings.Cut(m.VFSOptions, "user_id=")
	_, err = fmt.Sscanf(ids, "%d,group_id=%d", &uid, &gid)
	return uid, gid, err
}
