package procfs

import (
	"slices"

	"github.com/prometheus/procfs"
)

// MapsForWriting reports whether a process has a shared, writable mapping of a file. It returns
// false if /proc does not show the process.
func MapsForWriting(pid uint32, dev, ino uint64) bool {
	process, err := procfs.NewProc(int(pid))
	if err != nil {
		return false
	}
	maps, _ := process.ProcMaps() // none after an error
	return slices.ContainsFunc(maps, func(m *procfs.ProcMap) bool {
		return m.Dev == dev && m.Inode == ino && m.Perms.Shared && m.Perms.Write
	})
}
