package protocol

import (
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/vfs"
)

// userJob is added to a user id. Smaller jobs are process groups.
const userJob vfs.Job = 1 << 32

// needsJob reports whether a request may add to the journal, or sync.
func needsJob(op Op) bool {
	switch op {
	case OpLookup, OpGetattr, OpStatx, OpRead, OpGetxattr, OpReaddir, OpFlush, OpRelease:
		return false
	}
	return true
}

// jobOf returns the process group of a request's thread, or else its user: a thread or a group in an outer
// namespace has the id 0. A cache would save little, and would miss setpgid(2).
func jobOf(in *fuse.InHeader) vfs.Job {
	if in.Pid != 0 {
		if group, err := unix.Getpgid(int(in.Pid)); err == nil && group != 0 {
			return vfs.Job(group)
		}
	}
	return userJob + vfs.Job(in.Uid)
}
