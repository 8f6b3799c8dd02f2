package harness

import (
	"os"
	"sync"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// NeedFUSE skips the test if this user cannot mount FUSE filesystems.
func NeedFUSE(t testing.TB) {
	t.Helper()
	if err := tryFUSE(); err != nil {
		t.Skipf("needs /dev/fuse, and root or fusermount3: %v", err)
	}
}

// tryFUSE mounts an empty filesystem, because a container may have the device but no right to mount.
// It does not use dfsmount, whose faults must fail the tests.
var tryFUSE = sync.OnceValue(func() error {
	if err := unix.Access("/dev/fuse", unix.R_OK|unix.W_OK); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "dfs-fuse-")
	if err != nil {
		return err
	}
	defer os.Remove(dir)
	server, err := fuse.NewServer(fuse.NewDefaultRawFileSystem(), dir, &fuse.MountOptions{DirectMount: true})
	if err != nil {
		return err
	}
	go server.Serve() // until the last copy of the mount is gone
	if unix.Unmount(dir, unix.MNT_DETACH) == nil {
		return nil
	}
	return Command{Argv: []string{"fusermount3", "-uz", dir}}.Exec().Failure()
})
