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

// What the mount's certificate allows.

// Refused reports whether the cluster refuses the mount's certificate, because it is revoked or has
// expired. A front end then cancels the calls that wait. Refused itself does not wait.
func (f *FS) Refused() bool { return f.client.Refused() }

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

// changesDirRights reports whether an operation changes the rights of a directory.
func (f *FS) changesDirRights(ctx context.Context, op fs.Op) bool {
	ino := state.ChangesRightsOf(op)
	if ino == 0 {
		return false
	}
	a, ok := f.cache.Cached(ino)
	if !ok {
		a, _ = f.Getattr(ctx, ino) // the operation reports an error
	}
	return a.IsDir()
}

// setDirRights runs such an operation. The leader may wait for other mounts, so the operation
// must not keep its lease for longer than Writer.Do does.
func (f *FS) setDirRights(ctx context.Context, dir fs.Ino, op fs.Op) (fs.Attr, error) {
	wasOpen, atimes := f.isOpenToRoot(ctx, dir), f.atimes.View()
	r, err := writeback.Last(f.writer.Do(ctx, op))
	if wasOpen && !f.isOpenToRoot(ctx, dir) {
		f.cache.Kernel().DropNames()
	}
	atimes.Show(&r.Attr)
	return r.Attr, err
}
