package protocol

import "syscall"

// Refused reports whether the cluster refuses the mount's certificate, or did so while the request
// waited. Such a request does not wait for the cluster, not even on a hard mount.
func (r *Request) Refused() bool {
	if r.conn.FS.Refused() {
		r.refused.Store(true)
	}
	return r.refused.Load()
}

// errno returns the errno for the request's error. EIO stays, because it says that changes are lost.
func (r *Request) errno(err error) syscall.Errno {
	errno := errnoOf(err)
	if (errno == syscall.EINTR || errno == syscall.EHOSTUNREACH || errno == syscall.ETIMEDOUT) && r.Refused() {
		return syscall.EACCES
	}
	// The mount itself has cancelled a step. After EINTR, programs would repeat a change that may have happened.
	// Only waits for locks, and jobs such as a restore, can be stopped by their programs.
	if errno == syscall.EINTR && r.op != OpSetlkw && r.op != OpIoctl && r.waiting.Err() == nil {
		return syscall.EIO
	}
	return errno
}
