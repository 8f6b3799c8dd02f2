package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs/mounttable"
)

// leftovers describes what the tests have left: processes of programs under dir, mounts under dir,
// and network namespaces of this process.
func leftovers(dir string) []string {
	var left []string
	for _, pid := range processesOf(dir) {
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if the process has just ended
		left = append(left, fmt.Sprintf("process %d: %s", pid, strings.ReplaceAll(string(cmdline), "\x00", " ")))
	}
	for _, m := range mountsUnder(dir) {
		left = append(left, "mount "+m)
	}
	for _, ns := range ownNamespaces() {
		left = append(left, "network namespace "+ns)
	}
	return left
}

// sweep removes what leftovers reports, and dir.
func sweep(dir string) {
	for _, pid := range processesOf(dir) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // fails if the process has just ended
	}
	for _, m := range mountsUnder(dir) {
		_ = unix.Unmount(m, unix.MNT_DETACH) // reported already
	}
	for _, ns := range ownNamespaces() {
		_ = deleteNamespace(ns) // reported already
	}
	// Never delete dir through a mount: that would delete the files in it.
	if len(mountsUnder(dir)) == 0 {
		_ = os.RemoveAll(dir) // dir is in the system's temporary directory
	}
}

// processesOf returns the processes whose program is in dir/bin.
func processesOf(dir string) []int {
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return nil
	}
	var pids []int
	for _, link := range links {
		exe, err := os.Readlink(link)
		if err != nil || !strings.HasPrefix(exe, dir+"/bin/") {
			continue
		}
		if pid, err := strconv.Atoi(strings.Split(link, "/")[2]); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// mountsUnder returns the mount points under dir, deepest first.
func mountsUnder(dir string) []string {
	mounts, _ := mounttable.Read(mounttable.Self) // without /proc, no test can have mounted
	var all []string
	for _, m := range mounts {
		if strings.HasPrefix(m.Mountpoint, dir+"/") {
			all = append(all, m.Mountpoint)
		}
	}
	slices.Sort(all)
	slices.Reverse(all)
	return all
}
