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
	return errno
}
