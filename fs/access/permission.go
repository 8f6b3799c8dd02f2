package access

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// User is the user whose permissions apply to a request.
type User struct {
	UID, GID uint32   // owner and group of new files
	Groups   []uint32 // all groups of the user, including GID
	Root     bool     // the user has all permissions
}

// Umask applies to all new files, because requests have none. As on a mount, the default ACL of a
// directory replaces it.
const Umask = 0o022

// Maker returns the owner of new files.
func (t *Tree) Maker() vfs.Caller {
	return vfs.Caller{UID: t.User.UID, GID: t.User.GID, Umask: Umask}
}

func (u *User) permissions() *state.User {
	return &state.User{UID: u.UID, Groups: u.Groups}
}

// May returns fs.ErrAccess unless the user has all permissions in want (state.PermRead, …) for an
// inode. Every change begins with such a check for writing, which fails with fs.ErrReadOnly if the
// tree is read-only. In the past, the rules of vfs.FS.MayUsePast apply, too.
func (t *Tree) May(ctx context.Context, a *fs.Attr, want uint32) error {
	if want&state.PermWrite != 0 && IsPast(a.Ino) {
		return fmt.Errorf("snapshots cannot be changed: %w", fs.ErrReadOnly)
	}
	if t.ReadOnly && want&state.PermWrite != 0 {
		return fs.ErrReadOnly
	}
	if t.valid != nil && want&state.PermWrite != 0 { // an upload may have taken hours
		if err := t.valid(ctx); err != nil {
			return err
		}
	}
	if t.User.Root {
		return nil
	}
	acl, err := t.Files().Getxattr(ctx, a.Ino, fs.XattrACLAccess)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return err
	}
	permitted, err := t.User.permissions().Permits(a, acl, want)
	if err == nil && !permitted {
		err = fmt.Errorf("user %d: %w", t.User.UID, fs.ErrAccess)
	}
	if err == nil && IsPast(a.Ino) {
		err = t.FS.MayUsePast(ctx, t.User.permissions(), a, t.past.of(a.Ino), want)
	}
	return err
}

// MayAdd returns an error unless the user may create names in a directory.
func (t *Tree) MayAdd(ctx context.Context, dir *fs.Attr) error {
	return t.May(ctx, dir, state.PermWrite|state.PermExecute)
}

// mayRemove returns an error unless the user may remove a name from its directory.
func (t *Tree) mayRemove(ctx context.Context, victim *Target) error {
	if err := t.MayAdd(ctx, &victim.Dir); err != nil {
		return err
	}
	if IsPast(victim.Attr.Ino) { // the directory of the snapshots itself
		return fs.ErrReadOnly
	}
	if t.mustOwn(victim) && !t.User.permissions().MayRemove(&victim.Dir, &victim.Attr) {
		return fmt.Errorf("the directory is sticky, and user %d owns neither it nor the file: %w", t.User.UID, fs.ErrPermission)
	}
	return nil
}

// mustOwn reports whether the permission to remove a name depends on the owner of the file (in a
// sticky directory). The change must then be guarded: otherwise it could remove a file of another
// user that has got this name since.
func (t *Tree) mustOwn(victim *Target) bool {
	return !t.User.Root && victim.Dir.Mode&fs.ModeSticky != 0
}

// mayMove returns an error unless the user may rename a file to a new place. The caller has checked the
// old place with mayRemove.
func (t *Tree) mayMove(ctx context.Context, from, to *Target) error {
	if from.Attr.IsDir() && from.Dir.Ino != to.Dir.Ino { // its ".." entry changes
		// It may have been replaced since it was looked up.
		if err := tryAgainOn(t.May(ctx, &from.Attr, state.PermWrite), fs.ErrNotExist); err != nil {
			return err
		}
	}
	if to.Exists() {
		return t.mayRemove(ctx, to)
	}
	return t.MayAdd(ctx, &to.Dir)
}

// mayFollow returns an error for a symlink at the end of a path if another user has created it in a
// directory like /tmp. Otherwise that user could make root write to any file. Linux does the same
// if fs.protected_symlinks is set; see proc_sys_fs(5).
func (t *Tree) mayFollow(link *Target) error {
	const stickyAndPublic = fs.ModeSticky | 0o002
	uid := t.User.UID
	if t.User.Root {
		uid = 0 // User.UID is then only the owner of new files
	}
	if link.Dir.Mode&stickyAndPublic != stickyAndPublic || link.Attr.UID == uid || link.Attr.UID == link.Dir.UID {
		return nil
	}
	return fmt.Errorf("the symlink belongs to user %d, in a sticky directory that everybody may write to: %w",
		link.Attr.UID, fs.ErrAccess)
}
