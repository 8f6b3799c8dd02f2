// Package memlimit finds the limit that a container or a unit of systemd puts on the memory of this process.
// It reads control groups of version 1 and 2; see cgroups(7).
package memlimit

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"dfs/fs/mounttable"
)

// Bytes returns the lowest limit of the process's cgroup and of those above it. It returns 0 if there is
// none, or none that the process can see.
func Bytes() uint64 { return read(os.DirFS("/")) }

// unlimited is below the number that version 1 shows for no limit, which depends on the size of a page.
const unlimited = 1 << 62

func read(root fs.FS) uint64 {
	lowest := uint64(unlimited)
	for _, dir := range directories(root) {
		// Above memory.high the kernel slows a process down so much that it is a limit, too.
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			lowest = min(lowest, number(text(root, path.Join(dir, file))))
		}
		// In version 1 this includes the cgroups that a container cannot see.
		_, above, _ := strings.Cut(text(root, path.Join(dir, "memory.stat")), "hierarchical_memory_limit ")
		lowest = min(lowest, number(above))
	}
	if lowest == unlimited {
		return 0
	}
	return lowest
}

// directories returns the process's cgroups for memory, and their visible ancestors.
func directories(root fs.FS) (dirs []string) {
	mounts := mounttable.Parse(text(root, mounttable.Self))
	for line := range strings.Lines(text(root, "/proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		controllers, group, _ := strings.Cut(line, ":")
		for _, m := range mounts {
			isV1 := m.FSType == "cgroup" && hasMemory(controllers) && hasMemory(m.VFSOptions)
			isV2 := m.FSType == "cgroup2" && controllers == ""
			// A container may have only a subtree mounted.
			below, isVisible := strings.CutPrefix(group+"/", strings.TrimSuffix(m.Root, "/")+"/")
			if !isV1 && !isV2 || !isVisible || strings.HasPrefix(below, "../") {
				continue
			}
			for below = path.Clean(below); below != "." && below != "/"; below = path.Dir(below) {
				dirs = append(dirs, path.Join(m.Mountpoint, below))
			}
			dirs = append(dirs, m.Mountpoint)
		}
	}
	return dirs
}

func hasMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// text returns the content of a file, or "" if it cannot be read. Each version lacks some of the files.
func text(root fs.FS, name string) string {
	content, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/"))
	return string(content)
}

// number returns the limit in the first line of a text.
func number(text string) uint64 {
	line, _, _ := strings.Cut(text, "\n")
	n, err := strconv.ParseUint(line, 10, 64)
	if err != nil { // such as "max"
		return unlimited
	}
	return n
}
