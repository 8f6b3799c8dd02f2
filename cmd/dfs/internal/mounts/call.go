package mounts

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cluster"
)

// For the filesystem type fuse.dfs, mount(8) runs /sbin/mount.fuse.dfs, which our packages install.
// Without it, mount(8) runs mount.fuse, which starts the program with the name of the subtype: "dfs
// NODES DIRECTORY -o OPTIONS". That is this program, but the caller means dfsmount.

// IsMountCall reports whether args come from mount.fuse, which always passes options, or clearly
// begin with addresses. Any other word may be a misspelt subcommand.
func IsMountCall(root *cobra.Command, args []string) bool {
	if len(args) < 2 || strings.HasPrefix(args[0], "-") || !filepath.IsAbs(args[1]) {
		return false
	}
	if (len(args) < 4 || args[2] != "-o") && !areAddresses(args[0]) {
		return false
	}
	for _, c := range root.Commands() {
		if c.Name() == args[0] || c.HasAlias(args[0]) {
			return false
		}
	}
	return args[0] != "help" && args[0] != "completion" && !strings.HasPrefix(args[0], "__complete")
}

// areAddresses reports whether a word is a list of hosts, a host with a port, or an IP address.
func areAddresses(word string) bool {
	_, err := cluster.ParseAddrs(word, cluster.PortRPC)
	return err == nil && (strings.ContainsAny(word, ",:") || net.ParseIP(word) != nil)
}

// Program returns the path of dfsmount, in the directory of this program or in PATH.
func Program() (string, error) {
	if self, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(self), "dfsmount")
		if _, err := os.Stat(beside); err == nil {
			return beside, nil
		}
	}
	path, err := exec.LookPath("dfsmount")
	if err != nil {
		return "", fmt.Errorf("run dfsmount: %w", err)
	}
	return path, nil
}

// ExecMount replaces this process with dfsmount. It returns only after an error.
func ExecMount(args []string) error {
	path, err := Program()
	if err != nil {
		return err
	}
	return syscall.Exec(path, append([]string{"dfsmount"}, args...), os.Environ())
}
