package csi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs"
	"dfs/fs/mounttable"
	"dfs/fs/retry"
)

// stage mounts a volume on dir, unless it is mounted there and its process lives.
func (n *node) stage(ctx context.Context, volume, dir string, capability *csi.VolumeCapability) (fusefs.Mounted, error) {
	m, found, err := fusefs.MountedAt(dir)
	if err != nil || found && !m.Dead {
		return m, err
	}
	if err := n.mount(ctx, volume, dir, capability); err != nil {
		return m, err
	}
	m, found, err = fusefs.MountedAt(dir)
	if err == nil && (!found || m.Dead) {
		err = fmt.Errorf("the mount on %s has ended at once; see %s: %w", dir, n.logFile(volume), fs.ErrUnavailable)
	}
	return m, err
}

// mount starts dfsmount, which returns when the volume can be used. Its process continues in the
// background. It replaces a dead mount.
func (n *node) mount(ctx context.Context, volume, dir string, capability *csi.VolumeCapability) error {
	subtree, err := subtreeOf(n.Directory, volume)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(n.LogDir, 0o755); err != nil {
		return err
	}
	options := append([]string{"allow_other"}, capability.GetMount().GetMountFlags()...)
	if onlyReads(capability) {
		options = append(options, "ro")
	}
	args := append(slices.Clone(n.Mount[1:]), dir, "--subtree", subtree, "--log-file", n.logFile(volume))
	for _, o := range options {
		args = append(args, "-o", o)
	}
	cmd := exec.CommandContext(ctx, n.Mount[0], args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it then also stops the process in the background
	if n.Cgroup != "" {
		group, err := openCgroup(n.Cgroup)
		if err != nil {
			return err
		}
		defer group.Close() // nothing was written to it
		cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(group.Fd())}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mount volume %s: %w: %s: %w", volume, err, bytes.TrimSpace(out), fs.ErrUnavailable)
	}
	return nil
}

// onlyReads reports whether a volume is to be used without changing it.
func onlyReads(capability *csi.VolumeCapability) bool {
	mode := capability.GetAccessMode().GetMode()
	return mode == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY ||
		mode == csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY ||
		slices.Contains(capability.GetMount().GetMountFlags(), "ro")
}

func openCgroup(dir string) (*os.File, error) {
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("create a cgroup for the mounts: %w", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "cgroup.events")); err != nil {
		return nil, fmt.Errorf("%s is not a cgroup of version 2: %w: %w", dir, err, fs.ErrInvalid)
	}
	return os.Open(dir)
}

// copiedAfter is how long a process may take to end after its mount was unmounted. Then it gets a
// signal.
const copiedAfter = 5 * time.Second

// awaitEnd waits until the processes of a mount on dir have flushed all changes and ended.
// The kernel does not tell the process that it was unmounted while a container still has a copy of
// the mount, as containers have that see all files of the machine.
func (n *node) awaitEnd(ctx context.Context, dir string) error {
	for began := time.Now(); ; {
		pids := mountProcesses(filepath.Base(n.Mount[0]), dir)
		if len(pids) == 0 {
			return nil
		}
		for _, pid := range pids {
			if time.Since(began) < copiedAfter {
				break
			}
			// A second signal would kill it before it has flushed everything.
			if _, again := n.signalled.LoadOrStore(fmt.Sprint(pid, dir), true); !again {
				_ = syscall.Kill(pid, syscall.SIGTERM) // fails if it has just ended
			}
		}
		if err := retry.Sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("the mount on %s is still writing changes to the cluster: %w", dir, err)
		}
	}
}

// mountProcesses returns the processes of a program that have dir among their arguments.
func mountProcesses(program, dir string) (pids []int) {
	for pid, args := range processesOf(program) {
		if slices.Contains(args, dir) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// processesOf returns the arguments of the processes of a program, by process id.
func processesOf(program string) map[int][]string {
	all := map[int][]string{}
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the process has ended
		}
		args := strings.Split(string(text), "\x00")
		pid, err := strconv.Atoi(strings.Split(file, "/")[2])
		if err == nil && filepath.Base(args[0]) == program {
			all[pid] = args
		}
	}
	return all
}

// staged returns the directories on which earlier processes of this driver have mounted volumes. It
// recognizes the arguments that node.mount has given to dfsmount.
func (n *node) staged() (dirs []string) {
	logs := filepath.Join(n.LogDir, logPrefix)
	for _, args := range processesOf(filepath.Base(n.Mount[0])) {
		i := slices.Index(args, "--subtree")
		if i > 0 && i+3 < len(args) && args[i+2] == "--log-file" && strings.HasPrefix(args[i+3], logs) {
			dirs = append(dirs, args[i-1])
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// upgrade upgrades mounts, one after the other. It does not compare versions, because two builds
// may have the same number.
func (n *node) upgrade(ctx context.Context, dirs []string, log *slog.Logger) {
	for _, dir := range dirs {
		switch err := n.Upgrade(ctx, dir); {
		case ctx.Err() != nil:
			return
		case err != nil:
			log.Warn("a mount keeps its version", "dir", dir, "err", err)
		default:
			log.Info("upgraded a mount", "dir", dir)
		}
	}
}

// bind makes the mount on from visible on to, too. It replaces a mount that is dead, or of a
// filesystem that was mounted on from earlier.
func bind(staged fusefs.Mounted, from, to string, readOnly bool) error {
	m, found, err := fusefs.MountedAt(to)
	if err != nil {
		return err
	}
	if !found || m != staged {
		if err := unmount(to); err != nil {
			return err
		}
		if err := os.MkdirAll(to, 0o750); err != nil {
			return err
		}
		if err := unix.Mount(from, to, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("bind %s to %s: %w", from, to, err)
		}
	}
	if !readOnly {
		return nil
	}
	// An earlier process may have ended between these two steps.
	flags, err := mountFlags(to)
	if err == nil && flags&unix.MS_RDONLY == 0 { // remounting removes all flags that it does not set
		err = unix.Mount("", to, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|flags, "")
	}
	if err != nil {
		return errors.Join(fmt.Errorf("make %s read-only: %w", to, err), unmount(to))
	}
	return nil
}

// mountFlags returns the flags of the topmost mount at dir. Unlike statfs(2), it does not wait for
// the cluster.
func mountFlags(dir string) (flags uintptr, err error) {
	all, err := mounttable.Read(mounttable.Self)
	if err != nil {
		return 0, err
	}
	known := map[string]uintptr{"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV,
		"noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME, "nodiratime": unix.MS_NODIRATIME}
	for _, m := range slices.Backward(all) {
		if m.Mountpoint == dir {
			for option := range strings.SplitSeq(m.Options, ",") {
				flags |= known[option]
			}
			return flags, nil
		}
	}
	return 0, fmt.Errorf("nothing is mounted on %s: %w", dir, fs.ErrNotExist)
}

// unpublish unmounts a directory and removes it.
func unpublish(dir string) error {
	if err := unmount(dir); err != nil {
		return err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// unmount removes all mounts on a directory. It does nothing if there are none, or no directory.
func unmount(dir string) error {
	for {
		err := unix.Unmount(dir, unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EBUSY) {
			if m, found, _ := fusefs.MountedAt(dir); found && m.Dead { // nobody can use it any more
				err = unix.Unmount(dir, unix.MNT_DETACH)
			}
		}
		switch {
		case errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT): // not mounted
			return nil
		case err != nil:
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}
}
