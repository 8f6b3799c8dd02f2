package mountpoint

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// The kernel makes umount(2) and sync(2) wait only for FUSE mounts of the type fuseblk. Such a mount
// needs a block device, which it never reads or writes. So root mounts on a loop device of one block.
// See fs/fusefs/DESIGN.md, "Sync and losses".

const (
	// blockType is the filesystem type of a mount on a block device, without the subtype.
	blockType = "fuseblk"
	// blockBytes is the size of the device and of its blocks.
	blockBytes = 4096
	// loopTries is how often another program may take the free loop device first.
	loopTries = 16
)

func mountOnBlockDevice(dir string, o *Options, data string) error {
	source := strings.TrimRight(o.FsName, "/") // no path of a device ends with a slash, and mount -a ignores one
	if !filepath.IsLocal(source) {
		return fmt.Errorf("%q cannot be the name of a block device", source)
	}
	if _, err := pinNamespace(); err != nil {
		return fmt.Errorf("open the mount namespace: %w", err)
	}
	device, err := attachLoopDevice(superblock(o.UUID))
	if err != nil {
		return err
	}
	defer device.Close() // from now on only the mount keeps the device attached

	// The kernel opens the source as a path, and shows it as it was given. So a symlink in a temporary
	// working directory lets df(1) and mount(8) go on showing the nodes.
	cwd, err := os.MkdirTemp("", "dfs-source-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(cwd)
	link := filepath.Join(cwd, source)
	if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(device.Name(), link)); err != nil {
		return err
	}
	return inDirectory(cwd, func() error {
		return unix.Mount(source, dir, blockType+"."+o.Subtype, o.mountFlags(),
			fmt.Sprintf("%s,blksize=%d", data, blockBytes))
	})
}

// pinNamespace opens the mount namespace, and keeps it open until the process ends.
//
// When the last process of a namespace exits, as in a container, the kernel unmounts there before it
// closes the files of that process. If it is this process, the unmount would wait for ever for our
// reply to DESTROY, and block every sync(2) on the machine. With this descriptor, the namespace ends
// only while the files are closed. The kernel defers the unmount until it has closed all of them
// (task_work_run), and the end of /dev/fuse fails the DESTROY.
var pinNamespace = sync.OnceValues(func() (int, error) {
	return unix.Open("/proc/self/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
})

// attachLoopDevice returns an open loop device, which the kernel detaches when its last user is gone.
func attachLoopDevice(content []byte) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	backing, err := unix.MemfdCreate("dfs", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create the file for a loop device: %w", err)
	}
	defer unix.Close(backing)
	if _, err := unix.Write(backing, content); err != nil {
		return nil, fmt.Errorf("write the file for a loop device: %w", err)
	}
	config := unix.LoopConfig{Fd: uint32(backing), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for try := 1; ; try++ {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		if err = unix.IoctlLoopConfigure(int(device.Fd()), &config); err == nil {
			return device, nil
		}
		_ = device.Close() // it was not used
		if !errors.Is(err, unix.EBUSY) || try == loopTries {
			return nil, fmt.Errorf("attach %s: %w", device.Name(), err)
		}
	}
}

// inDirectory calls fn on a thread that has its own working directory.
func inDirectory(dir string, fn func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_FS)
		if err == nil {
			err = unix.Chdir(dir)
		}
		if err == nil {
			err = fn()
		}
		result <- err
	}()
	return <-result
}

// byUmount unmounts by the program umount(8). The last umount(2) of a fuseblk mount waits for the
// reply to DESTROY, and no signal ends that. If this process were killed during its own call, the
// waiting thread would keep the connection open for ever, and block every sync(2).
type byUmount struct{ direct }

func (u byUmount) unmount(dir string, lazy bool) error {
	program, err := exec.LookPath("umount")
	if err != nil {
		return u.direct.unmount(dir, lazy)
	}
	args := []string{"-i", "-c", dir} // no helper, and no request to the mount
	if lazy {
		args = append([]string{"-l"}, args...)
	}
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C") // fusermountError reads the message
	if err := run(cmd); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, fusermountError(err))
	}
	return nil
}
