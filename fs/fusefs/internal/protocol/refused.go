package protocol

import (
	"context"
	"syscall"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/retry"
)

// Refused reports whether the cluster refuses the mount's certificate, or did so while the request
// waited. Such a request does not wait for the cluster, not even on a hard mount.
func (r *Request) Refused() bool {
	if r.conn.FS.Refused() {
		r.refused.Store(true)
	}
	return r.refused.Load()
}

// DespiteRefusal returns a context that ends like the request's own, except that it stays alive when the
// cluster refuses the mount's certificate. Use it to wait for the kernel: the mount still answers requests
// for the root directory's attributes after a refusal, so that the status files stay readable.
func (r *Request) DespiteRefusal() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(r))
	stop := context.AfterFunc(r, func() {
		defer cancel()
		for r.refused.Load() && !r.abandoned() {
			if retry.Sleep(ctx, fatalPoll) != nil {
				return
			}
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// errno returns the errno for the request's error. EIO stays, because it says that changes are lost.
func (r *Request) errno(err error) syscall.Errno {
	errno := errnoOf(err)
	if (errno == syscall.EINTR || errno == syscall.EHOSTUNREACH || errno == syscall.ETIMEDOUT) && r.Refused() {
		return syscall.EACCES
	}
	if errno == syscall.EACCES && r.isOutOfReach() {
		return syscall.ESTALE
	}
	// The mount itself has cancelled a step. After EINTR, programs would repeat a change that may have happened.
	// Only waits for locks, and jobs such as a restore, can be stopped by their programs.
	if errno == syscall.EINTR && r.op != OpSetlkw && r.op != OpIoctl && r.waiting.Err() == nil {
		return syscall.EIO
	}
	return errno
}

// isOutOfReach reports whether EACCES means that the request's inode is gone. The cluster does not tell a
// bound session whether an inode was deleted or is outside of its subtree.
func (r *Request) isOutOfReach() bool {
	if IsVirtual(r.In.NodeId) || r.Refused() {
		return false
	}
	isHandle := r.op == OpLookup && r.Name == "."
	if r.FS().Squash().On() { // the cluster checks permissions, too
		return isHandle || r.op == OpGetattr && procfs.OpensByHandle("/proc", r.Pid)
	}
	switch r.op {
	case OpGetattr, OpStatx, OpOpen, OpOpendir, OpReadlink, OpGetxattr:
		return r.FS().Root() != fs.RootIno
	}
	return isHandle
}
