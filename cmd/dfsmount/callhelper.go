package main

import (
	"fmt"
	"os"
	"os/exec"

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

// callHelperCommand returns the command that starts the helper. It returns nil for users other than
// root, because the helper opens inodes by their numbers, which only root may do.
func callHelperCommand() func() *exec.Cmd {
	if os.Geteuid() != 0 {
		return nil
	}
	return func() *exec.Cmd {
		return &exec.Cmd{Path: "/proc/self/exe", Args: []string{callHelperName}, Dir: "/", Stderr: os.Stderr}
	}
}
