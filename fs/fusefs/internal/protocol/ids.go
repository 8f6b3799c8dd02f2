package protocol

import (
	"slices"
	"strings"

	"dfs/fs/fusefs/internal/procfs"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// NoID is FUSE_INVALID_UIDGID. If a mount allows id-mapped mounts, the kernel sends it as the user and the
// group of every request that creates no inode, even if nobody has mapped any ids.
const NoID = 1<<32 - 1

// IDs returns the user and the group of a request. If the kernel has not sent them, they come from /proc:
// that is slow, they are not mapped, and they are NoID for a thread that is not visible there.
func IDs(in *fuse.InHeader) (uid, gid uint32) {
	if in.Uid != NoID {
		return in.Uid, in.Gid
	}
	if uid, gid, ok := procfs.IDs(in.Pid); ok {
		return uid, gid
	}
	return NoID, NoID
}

// Unprivileged reports whether the caller lacks CAP_FSETID, for requests in which the kernel does
// not say so. It assumes that only root has it.
func (r *Request) Unprivileged() bool {
	uid, _ := IDs(r.In)
	return uid != 0 || r.conn.FS.Squash().On()
}

// SeesTrusted reports whether names has extended attributes that only root may list, and the caller may
// be root. An unknown caller may: a backup by root must not silently lack them. The kernel still
// refuses their values to other users.
func (r *Request) SeesTrusted(names []string) bool {
	if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, TrustedPrefix) }) {
		return false
	}
	uid, _ := IDs(r.In)
	return (uid == 0 || uid == NoID) && !r.conn.FS.Squash().On()
}
