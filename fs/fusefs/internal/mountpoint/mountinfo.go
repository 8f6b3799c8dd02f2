package mountpoint

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"dfs/fs/mounttable"
)

// Topmost returns the topmost mount at dir, and whether there is one. dir must be absolute and
// clean. Topmost does not access the file system there, so it cannot hang if that is dead.
func Topmost(dir string) (mounttable.Mount, bool, error) {
	all, err := mounttable.Read(mounttable.Self)
	top, found := topmost(all, dir)
	return top, found, err
}

func topmost(all []mounttable.Mount, dir string) (mounttable.Mount, bool) {
	for _, m := range slices.Backward(all) {
		if m.Mountpoint == dir {
			return m, true
		}
	}
	return mounttable.Mount{}, false
}

// AwaitUnmount returns when Mounted has become false, or with the error of ctx.
func (p *Point) AwaitUnmount(ctx context.Context) error {
	table, err := unix.Open(mounttable.Self, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("watch the mounts: %w", err)
	}
	defer unix.Close(table)
	ended, end, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("watch the mounts: %w", err)
	}
	defer ended.Close()
	defer end.Close()
	defer context.AfterFunc(ctx, func() { _, _ = end.Write([]byte{0}) })() // fails only after the return
	events := []unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}, {Fd: int32(ended.Fd()), Events: unix.POLLIN}}
	for ctx.Err() == nil && p.Mounted() {
		if _, err := unix.Poll(events, -1); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("watch the mounts: %w", err)
		}
	}
	return ctx.Err()
}
