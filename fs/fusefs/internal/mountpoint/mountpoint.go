// Package mountpoint mounts and unmounts FUSE connections: by mount(2) as root, and otherwise by the
// program fusermount3. It serves no requests.
//
// Caveat: a system call on a mount may hang. So this package reads /proc/self/mountinfo where it can.
package mountpoint

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"dfs/fs"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"
)

const (
	// probeTimeout is how long an existing mount at the mount point may take to reply to statx(2).
	probeTimeout = 3 * time.Second
	// deadMax is the maximum number of dead mounts on top of each other that prepare detaches.
	deadMax = 16
)

// Options are the options of a mount. fusefs.Config describes them.
type Options struct {
	FsName, Subtype                          string
	MaxWrite                                 int
	ReadOnly, AllowOther, NoPermissionChecks bool
	Suid, Dev, NoExec, NoAtime, NoDirAtime   bool
	BlockDevice                              bool
	UUID                                     uuid.UUID // of the block device
	Logger                                   *slog.Logger
}

// Point is a directory with a mount that this process has made.
type Point struct {
	Dir   string // absolute, without symlinks
	Block bool   // the mount has the type fuseblk

	device  string // major:minor, which distinguishes mounts at the same place
	mounter mounter
}

// Mount mounts a new FUSE connection at dir, and returns its descriptor. It first detaches dead
// mounts of the same subtype. Any other FUSE mount there is an error (ErrBusy).
func Mount(dir string, o *Options) (p *Point, fd int, err error) {
	if dir, err = resolve(dir); err != nil {
		return nil, -1, err
	}
	p = &Point{Dir: dir, mounter: fusermount{}}
	if os.Geteuid() == 0 {
		p.mounter = direct{}
	}
	if err := prepare(dir, o, p.mounter); err != nil {
		return nil, -1, err
	}
	if fd, err = p.mounter.mount(dir, o); err != nil {
		return nil, -1, err
	}
	top, _, err := Topmost(dir)
	if err != nil {
		return nil, -1, errors.Join(err, unix.Close(fd), p.Detach())
	}
	p.device, p.Block = top.Device(), strings.HasPrefix(top.FSType, blockType)
	if p.Block {
		p.mounter = byUmount{}
	}
	return p, fd, nil
}

// Adopt returns the Point of a mount that another process has made. device is the result of its Device.
func Adopt(dir, device string, block bool) *Point {
	p := &Point{Dir: dir, Block: block, device: device, mounter: fusermount{}}
	if block {
		p.mounter = byUmount{}
		_, _ = pinNamespace() // the first process has pinned it, too, so this works
	} else if os.Geteuid() == 0 {
		p.mounter = direct{}
	}
	return p
}

// Device returns the mount's major:minor.
func (p *Point) Device() string { return p.device }

// Mounted reports whether this mount is still the topmost one at the mount point.
func (p *Point) Mounted() bool {
	top, ok, err := Topmost(p.Dir)
	return err == nil && ok && top.Device() == p.device
}

// Unmount unmounts if this mount is still at the mount point. ErrBusy: the mount is in use.
func (p *Point) Unmount() error {
	if !p.Mounted() {
		return nil
	}
	return p.mounter.unmount(p.Dir, false)
}

// Detach unmounts even if the mount is in use (umount -l). Programs can go on using their open files.
func (p *Point) Detach() error { return p.mounter.unmount(p.Dir, true) }

// Dev returns the st_dev of the mount; see stat(2).
func (p *Point) Dev() uint64 {
	var major, minor uint32
	_, _ = fmt.Sscanf(p.device, "%d:%d", &major, &minor) // the kernel's format is always valid
	return unix.Mkdev(major, minor)
}

// SetReadAhead sets how far the kernel reads ahead, and reports whether it could. The FUSE handshake
// allows at most 128 KiB, so it is set in /sys, which only root can do.
func (p *Point) SetReadAhead(bytes int) bool {
	name := p.device
	if name == "" {
		return true
	}
	if p.Block {
		name += "-" + blockType
	}
	return os.WriteFile("/sys/class/bdi/"+name+"/read_ahead_kb", []byte(strconv.Itoa(bytes>>10)), 0) == nil
}

// resolve returns dir as an absolute path without symlinks. If there is a mount at dir, it does not
// access the last component, because a dead mount would not reply.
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
	if _, mounted, err := Topmost(path); err != nil || mounted {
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
func prepare(dir string, o *Options, mounter mounter) error {
	for range deadMax {
		top, mounted, err := Topmost(dir)
		if err != nil {
			return err
		}
		if !mounted || !top.IsFUSE() {
			return checkDir(dir)
		}
		dead, err := Probe(dir)
		_, subtype, _ := strings.Cut(top.FSType, ".")
		ours := strings.TrimSuffix(subtype, coverSuffix) == strings.TrimSuffix(o.Subtype, coverSuffix)
		switch {
		case err != nil:
			return err
		case !dead && ours:
			return fmt.Errorf("%s is already mounted by a running dfs: %w", dir, fs.ErrBusy)
		case !dead:
			return fmt.Errorf("%s is already the mount point of a %s: %w", dir, top.FSType, fs.ErrBusy)
		case !ours:
			return fmt.Errorf("%s has a dead mount of type %s, which dfs does not remove (use: umount -l %s): %w",
				dir, top.FSType, dir, fs.ErrBusy)
		}
		o.Logger.Warn("detaching a dead mount", "dir", dir, "device", top.Device())
		if err := mounter.unmount(dir, true); err != nil {
			return fmt.Errorf("detach the dead mount at %s: %w", dir, err)
		}
	}
	return fmt.Errorf("%s has more than %d dead mounts above each other: %w", dir, deadMax, fs.ErrBusy)
}

// Probe reports whether the mount at dir is dead, that is, its process has ended. If the process
// hangs, probe returns an error and leaves a goroutine behind, because statx(2) cannot be
// cancelled.
func Probe(dir string) (dead bool, err error) {
	reply := make(chan error, 1)
	go func() {
		var st unix.Statx_t // FORCE_SYNC: otherwise the kernel may reply from its cache
		reply <- unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &st)
	}()
	select {
	case err = <-reply:
	case <-time.After(probeTimeout):
		return false, fmt.Errorf("the filesystem mounted at %s does not answer "+
			"(if its process has ended, use: umount -f %s): %w", dir, dir, fs.ErrBusy)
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
