package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/fs/mounttable"
	"dfs/fs/retry"
)

// isAutomounter reports whether this process is in the process group of an automounter, such as
// systemd. Until the mount command has ended, autofs blocks all other groups at the mount point;
// see autofs.rst of Linux.
func isAutomounter() bool {
	mounts, _ := mounttable.Read(mounttable.Self) // mounting fails later without it
	return slices.ContainsFunc(mounts, func(m mounttable.Mount) bool {
		return m.FSType == "autofs" && strings.Contains(m.VFSOptions, fmt.Sprintf(",pgrp=%d,", syscall.Getpgrp()))
	})
}

// exitWait is how long awaitUnit waits at most. A mount's processes do not exit while a bind mount
// of it exists.
const exitWait = 5 * time.Second

// awaitUnit waits until the mount's processes have ended, if systemd runs this one to stop their mount unit.
// Otherwise systemd reports them as left over, and stops the network before they have closed their session.
func awaitUnit(ctx context.Context) {
	groups, _ := os.ReadFile("/proc/self/cgroup") // without it there is no unit
	unit := regexp.MustCompile(`(?m)^0::(/.*\.mount)$`).FindSubmatch(groups)
	ctx, cancel := context.WithTimeout(ctx, exitWait)
	defer cancel()
	for unit != nil {
		const own = 2 // this process, and umount(8)
		pids, _ := os.ReadFile(filepath.Join("/sys/fs/cgroup", string(unit[1]), "cgroup.procs"))
		if len(bytes.Fields(pids)) <= own || retry.Sleep(ctx, 20*time.Millisecond) != nil {
			return
		}
	}
}
