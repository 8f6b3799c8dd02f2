package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Mounts returns the mount points.
func (c *Cluster) Mounts() []string {
	dirs := make([]string, c.shape.Mounts)
	for i := range dirs {
		dirs[i] = c.path(fmt.Sprint("m", i))
	}
	return dirs
}

func (c *Cluster) mountProcess(i int) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mounts[i]
}

// mount starts a mount, with more options if there are any, and waits until it answers.
func (c *Cluster) mount(ctx context.Context, i int, options ...string) error {
	dir := c.Mounts()[i]
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	p, err := startProcess(dir+".log", c.net.onMount(i, append(c.system.mountCommand(c, dir), options...)...))
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.mounts[i] = p
	c.mu.Unlock()
	return p.await(ctx, func() error {
		if !isMountPoint(dir) {
			return fmt.Errorf("%s is not mounted", dir)
		}
		_, err := os.Stat(dir)
		return err
	})
}

// Refresh replaces a mount by a new process, so that neither it nor the kernel has anything cached.
// No file may be open in it. Different mounts may be refreshed concurrently.
func (c *Cluster) Refresh(ctx context.Context, i int) error { return c.remount(ctx, i) }

func (c *Cluster) remount(ctx context.Context, i int, options ...string) error {
	dir, p := c.Mounts()[i], c.mountProcess(i)
	// Other programs, such as df, keep a mount busy for a moment.
	if err := p.await(ctx, func() error { return unmount(dir, 0) }); err != nil {
		return err
	}
	if _, ok := c.system.(MooseFS); ok {
		p.kill() // it has written all files when they were closed, and would take seconds to end
	}
	if err := p.wait(ctx); err != nil {
		return err
	}
	return c.mount(ctx, i, options...)
}

// KillMounts makes all system calls on the mounts fail, also those that hang.
func (c *Cluster) KillMounts() {
	for i := range c.shape.Mounts {
		c.mountProcess(i).kill()
	}
}

// Recover replaces all mounts, in whatever state a failed workload has left them.
func (c *Cluster) Recover(ctx context.Context) error {
	c.KillMounts()
	for i, dir := range c.Mounts() {
		if err := detach(dir); err != nil {
			return err
		}
		if err := c.mount(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// isMountPoint reports whether FUSE is mounted on dir, even if its process has died.
func isMountPoint(dir string) bool {
	var info unix.Statfs_t
	err := unix.Statfs(dir, &info)
	return err == nil && info.Type == unix.FUSE_SUPER_MAGIC ||
		errors.Is(err, syscall.ENOTCONN) || errors.Is(err, syscall.ECONNABORTED)
}

// detach removes the mount on dir, if there is one, even if it is busy.
func detach(dir string) error {
	if !isMountPoint(dir) {
		return nil
	}
	return unmount(dir, unix.MNT_DETACH)
}

func unmount(dir string, flags int) error {
	if os.Geteuid() == 0 {
		return os.NewSyscallError("umount "+dir, unix.Unmount(dir, flags))
	}
	option := "-u"
	if flags&unix.MNT_DETACH != 0 {
		option = "-uz"
	}
	_, err := output("fusermount3", option, dir)
	return err
}
