package posix

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// isolatedEnv is set when the tests run in their own mount namespace.
const isolatedEnv = "POSIX_TEST_ISOLATED"

// isolate executes this program again in a new mount namespace. It returns nil if that has happened
// already, or is not permitted. Tests of other packages create namespaces at any time, and umount(2)
// does not wait for the server of a mount that has a copy in one of them.
func isolate() error {
	if os.Getenv(isolatedEnv) != "" {
		return nil
	}
	runtime.LockOSThread() // only this thread is in the namespace
	defer runtime.UnlockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); errors.Is(err, unix.EPERM) {
		return nil
	} else if err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := detachOtherTests(); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(self, os.Args, append(os.Environ(), isolatedEnv+"=1"))
}

// detachOtherTests removes this namespace's copies of the mounts and disks of other tests. The copies
// would keep them alive.
func detachOtherTests() error {
	table, err := os.ReadFile("/proc/thread-self/mounts")
	if err != nil {
		return err
	}
	temp, err := filepath.EvalSymlinks(os.TempDir())
	if err != nil {
		return err
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(string(table)) {
		f := strings.Split(line, " ")
		dir := unescape.Replace(f[1])
		if strings.HasPrefix(dir, temp+"/dfs-test-") || strings.HasPrefix(dir, temp+"/Test") {
			_ = unix.Unmount(dir, unix.MNT_DETACH) // fails if it has gone with a mount above it
		}
	}
	return nil
}
