package vfs

import (
	"context"
	"errors"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/state"
)

// Squash returns the users that the certificate may act as. It never changes. Calls that none of them
// could make fail with ErrAccess or ErrPermission.
func (f *FS) Squash() fs.Squash { return f.client.Squash() }

// FromRoot returns the context for a request of root. With a Squash, it gets only the permissions of the
// user that root becomes.
func FromRoot(ctx context.Context) context.Context { return writeback.FromRoot(ctx) }

// Access returns ErrAccess unless the Squash has the permissions in want (state.PermRead, …) for an inode.
func (f *FS) Access(ctx context.Context, ino fs.Ino, want uint32) error {
	return f.writer.PermitOpen(ctx, ino, want)
}

// permissionsFor returns the permissions that open(2) needs.
func permissionsFor(flags uint32) (want uint32) {
	if flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		want = state.PermRead
	}
	if isWritable(flags) || flags&syscall.O_TRUNC != 0 {
		want |= state.PermWrite
	}
	return want
}

// hidesFromRoot reports whether a squashed root may be unable to search a directory. A front end must
// not cache its names then: the kernel lets root follow every cached name.
func (e *engine) hidesFromRoot(dir fs.Ino) bool {
	if s := e.client.Squash(); !s.On() || s.All {
		return false
	}
	const everybodySearches = 0o111
	a, _, ok := e.cache.Attr(dir)
	_, err := cache.Read(e.cache, dir, func(v state.View) ([]byte, error) { return v.Getxattr(dir, fs.XattrACLAccess) })
	return !ok || a.Mode&everybodySearches != everybodySearches || !errors.Is(err, fs.ErrNoXattr) // an ACL may exclude anybody
}

// isOpenToRoot reports whether root may search a directory. If not, the kernel must have none of its
// names: it knows nothing of a Squash.
func (e *engine) isOpenToRoot(ctx context.Context, dir fs.Ino) bool {
	return !e.client.Squash().On() || e.writer.PermitSearch(FromRoot(ctx), dir) == nil
}
