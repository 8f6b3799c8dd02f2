package csi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"syscall"

	"dfs/fs"
)

// A pod with an fsGroup expects that this group can use all files of its volumes. Kubelet would
// change each file whenever it publishes the volume, which it does about every minute. With the
// capability VOLUME_MOUNT_GROUP, it leaves that to the driver.

// parseGroup parses a volume_mount_group. It returns -1 for none.
func parseGroup(text string) (gid int, err error) {
	if text == "" {
		return -1, nil
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("volume_mount_group %q is not the number of a group: %w", text, fs.ErrInvalid)
	}
	return int(n), nil
}

// giveToGroup lets a group read and write everything in a volume, and makes new files inherit the
// group. It does nothing if the volume's directory is like that already. That one is changed last,
// so the next call completes an interrupted one.
func giveToGroup(ctx context.Context, volume string, gid int) error {
	root, err := os.OpenRoot(volume) // pods may replace files with symlinks meanwhile
	if err != nil {
		return err
	}
	defer root.Close() // nothing was written through it
	info, err := root.Stat(".")
	if err != nil || isGiven(info, gid) {
		return err
	}
	if err := giveAll(ctx, root, gid); err != nil {
		return fmt.Errorf("give the files in %s to group %d: %w", volume, gid, err)
	}
	return nil
}

// giveAll changes the entries of a directory, and then the directory.
func giveAll(ctx context.Context, dir *os.Root, gid int) error {
	list, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer list.Close() // opened for reading
	for {
		entries, err := list.ReadDir(fs.ReaddirMax)
		if err == io.EOF {
			return give(dir, ".", gid)
		}
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := giveEntry(ctx, dir, e, gid); err != nil && !errors.Is(err, os.ErrNotExist) { // else a pod has removed it
				return err
			}
		}
	}
}

func giveEntry(ctx context.Context, dir *os.Root, e os.DirEntry, gid int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !e.IsDir() {
		return give(dir, e.Name(), gid)
	}
	inner, err := dir.OpenRoot(e.Name())
	if err != nil {
		return err
	}
	defer inner.Close() // nothing was written through it
	return giveAll(ctx, inner, gid)
}

// give changes one file or directory. One that is immutable or append-only stays as it is.
func give(dir *os.Root, name string, gid int) error {
	info, err := dir.Lstat(name)
	if err != nil || isGiven(info, gid) {
		return err
	}
	if err = dir.Lchown(name, -1, gid); err == nil && info.Mode()&os.ModeSymlink == 0 {
		err = dir.Chmod(name, info.Mode()|groupMode(info))
	}
	if errors.Is(err, syscall.EPERM) {
		return nil
	}
	return err
}

// groupMode returns the bits that a file needs, which are those that kubelet would set.
func groupMode(info os.FileInfo) os.FileMode {
	if info.IsDir() {
		return 0o770 | os.ModeSetgid
	}
	return 0o660
}

func isGiven(info os.FileInfo, gid int) bool {
	return int(info.Sys().(*syscall.Stat_t).Gid) == gid && info.Mode()&groupMode(info) == groupMode(info)
}
