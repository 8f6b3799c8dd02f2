package main

import (
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfsmount/mount"
	"dfs/fs/fusefs"
)

// The call helper is a second process of this program; see fusefs.Config.Helper.

const callHelperName = "dfsmount-echo"

// runCallHelper is the helper's main function. It returns the exit code.
func runCallHelper() int {
	if err := fusefs.RunHelper(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", callHelperName, err)
		return 1
	}
	return 0
}

// inotifyReplay returns the configuration for inotify replay, or nil without --inotify.
func (m *mounter) inotifyReplay(client *mount.Client) *fusefs.InotifyReplay {
	if !m.Inotify || client.FS.ReadOnly() {
		return nil
	}
	return &fusefs.InotifyReplay{Watcher: client.Watcher()}
}

// callHelperCommand returns the command that starts the helper.
func callHelperCommand() *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: []string{callHelperName}, Dir: "/", Stderr: os.Stderr}
}

// helperOpensHandles reports whether the helper may call open_by_handle_at(2). In a container, root
// often lacks the capability.
func helperOpensHandles() bool {
	has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_DAC_READ_SEARCH, 0, 0, 0)
	return os.Geteuid() == 0 && err == nil && has == 1
}
