package fusefs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/fs"

	"golang.org/x/sys/unix"
)

const (
	// probeTimeout is how long an existing mount at the mount point may take to answer statx(2).
	probeTimeout = 3 * time.Second
	// deadMax is the maximum number of dead mounts on top of each other that prepare detaches.
	deadMax = 16
)

// resolve returns dir as an absolute path without symlinks. If there is a mount at dir, it does not
// access the last component, because a dead mount would not answer.
func resolve(dir string) (string, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("mount point %s: %w", dir, err)
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(abs))
	if err != nil {
		return "", describe(abs, err)
	}
	path := filepath.Join(parent, filepath.Base(abs))
	if _, mounted, err := mountAt(path); err != nil || mounted {
		return path, err
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return "", describe(abs, err)
	}
	return path, nil
}

// prepare checks that dir is a directory without a FUSE mount. It detaches dead mounts that killed
// dfs processes left behind.
func prepare(dir string, cfg *Config, mounter mounter) error {
	for range deadMax {
		top, mounted, err := mountAt(dir)
		if err != nil {
			return err
		}
		if !mounted || !strings.HasPrefix(top.fsType, "fuse") {
			return checkDir(dir)
		}
		dead, err := probe(dir)
		ours := top.fsType == "fuse."+cfg.Subtype || top.fsType == blockType+"."+cfg.Subtype
		switch {
		case err != nil:
			return err
		case !dead && ours:
			return fmt.Errorf("%s is already mounted by a running dfs: %w", dir, fs.ErrBusy)
		case !dead:
			return fmt.Errorf("%s is already the mount point of a %s: %w", dir, top.fsType, fs.ErrBusy)
		case !ours:
			return fmt.Errorf("%s has a dead mount of type %s, which dfs does not remove (use: umount -l %s): %w", dir, top.fsType, dir, fs.ErrBusy)
		}
		cfg.Logger.Warn("detaching a dead mount", "dir", dir, "device", top.device)
		if err := mounter.unmount(dir, true); err != nil {
			return fmt.Errorf("detach the dead mount at %s: %w", dir, err)
		}
	}
	return fmt.Errorf("%s has more than %d dead mounts above each other: %w", dir, deadMax, fs.ErrBusy)
}

// probe reports whether the mount at dir is dead, that is, its process has ended. If the process
// hangs, probe returns an error and leaves a goroutine behind, because statx(2) cannot be
// cancelled.
func probe(dir string) (dead bool, err error) {
	answer := make(chan error, 1)
	go func() {
		var st unix.Statx_t // FORCE_SYNC: otherwise the kernel may answer from its cache
		answer <- unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &st)
	}()
	select {
	case err = <-answer:
	case <-time.After(probeTimeout):
		return false, fmt.Errorf("the filesystem mounted at %s does not answer (if its process has ended, use: umount -f %s): %w", dir, dir, fs.ErrBusy)
	}
	// Other errors, such as EACCES for another user's mount, mean that the process is alive.
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED), nil
}

func checkDir(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return describe(dir, err)
	}
	if !info.IsDir() {
		return fmt.Errorf("mount point %s: %w", dir, fs.ErrNotDir)
	}
	return nil
}

// describe translates an error about the mount point.
func describe(dir string, err error) error {
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("mount point %s: %w", dir, fs.ErrNotExist)
	case errors.Is(err, unix.ENOTDIR):
		return fmt.Errorf("mount point %s: %w", dir, fs.ErrNotDir)
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("mount point %s: %w", dir, fs.ErrAccess)
	}
	return fmt.Errorf("mount point %s: %w", dir, err)
}
