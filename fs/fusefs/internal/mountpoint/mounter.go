package mountpoint

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"dfs/fs"

	"golang.org/x/sys/unix"
)

// mounter mounts and unmounts: root does that directly, other users by the program fusermount3.
type mounter interface {
	// mount mounts a new FUSE connection at dir and returns its descriptor, which is close-on-exec.
	mount(dir string, o *Options) (int, error)
	// unmount unmounts dir; with lazy, even if it is in use. fs.ErrBusy: the mount is in use.
	unmount(dir string, lazy bool) error
}

// direct uses mount(2), which needs CAP_SYS_ADMIN.
type direct struct{}

func (direct) mount(dir string, o *Options) (int, error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, deviceError(err)
	}
	data := strings.Join(append([]string{
		fmt.Sprintf("fd=%d", fd),
		"rootmode=40000",
		fmt.Sprintf("user_id=%d", os.Geteuid()),
		fmt.Sprintf("group_id=%d", os.Getegid()),
	}, o.kernelOptions()...), ",")
	if o.BlockDevice {
		err := mountOnBlockDevice(dir, o, data)
		if err == nil {
			return fd, nil
		}
		o.Logger.Info("cannot mount on a loop device; mounting without one", "err", err)
	}
	if err := unix.Mount(o.FsName, dir, "fuse."+o.Subtype, o.mountFlags(), data); err != nil {
		return -1, errors.Join(mountError(dir, err), unix.Close(fd))
	}
	return fd, nil
}

func (direct) unmount(dir string, lazy bool) error {
	flags := unix.UMOUNT_NOFOLLOW
	if lazy {
		flags |= unix.MNT_DETACH
	}
	err := unix.Unmount(dir, flags)
	switch {
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("unmount %s: %w", dir, fs.ErrBusy)
	case err != nil:
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}

// kernelOptions returns the FUSE options for the kernel, except for the descriptor and the user.
func (o *Options) kernelOptions() []string {
	list := []string{fmt.Sprintf("max_read=%d", o.MaxWrite)}
	if !o.NoPermissionChecks {
		list = append(list, "default_permissions")
	}
	if o.AllowOther {
		list = append(list, "allow_other")
	}
	return list
}

func (o *Options) mountFlags() uintptr {
	var flags uintptr
	for _, f := range []struct {
		on   bool
		flag uintptr
	}{
		{o.ReadOnly, unix.MS_RDONLY},
		{!o.Suid, unix.MS_NOSUID},
		{!o.Dev, unix.MS_NODEV},
		{o.NoExec, unix.MS_NOEXEC},
		{o.NoAtime, unix.MS_NOATIME},
		{o.NoDirAtime, unix.MS_NODIRATIME},
	} {
		if f.on {
			flags |= f.flag
		}
	}
	return flags
}

func deviceError(err error) error {
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENODEV), errors.Is(err, unix.ENXIO):
		return fmt.Errorf("there is no /dev/fuse (load the module: modprobe fuse; "+
			"give it to the container: --device /dev/fuse): %w", fs.ErrNotSupported)
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return fmt.Errorf("no permission to open /dev/fuse "+
			"(a container needs --device /dev/fuse --cap-add SYS_ADMIN): %w", fs.ErrPermission)
	}
	return fmt.Errorf("open /dev/fuse: %w", err)
}

func mountError(dir string, err error) error {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return fmt.Errorf("no permission to mount on %s (a container needs --cap-add SYS_ADMIN): %w", dir, fs.ErrPermission)
	case errors.Is(err, unix.ENODEV):
		return fmt.Errorf("the kernel has no FUSE (modprobe fuse): %w", fs.ErrNotSupported)
	}
	return fmt.Errorf("mount on %s: %w", dir, err)
}
