package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/raftmeta/state"
)

// A file in a snapshot has the permissions that it had then. If only these applied, chmod could not
// protect a file until all older snapshots are gone. So front ends also ask MayToday.

// Place is where the path of an inode in a snapshot leads in the present: to a name in a directory,
// or, without a name, to the directory itself. The zero value means that the directory is gone.
type Place struct {
	Dir  fs.Ino
	Name string
}

// PlaceBelow returns the Place of a name in dir, which is a directory in a snapshot or a list of
// snapshots. at is the Place of dir.
func (f *FS) PlaceBelow(ctx context.Context, dir fs.Ino, at Place, name string) (Place, error) {
	if s, present := dir.Snapshot(); s == fs.SnapshotList {
		return Place{Dir: present}, nil
	}
	a, err := f.occupant(ctx, at)
	if err != nil || !a.IsDir() {
		return Place{}, err
	}
	return Place{Dir: a.Ino, Name: name}, nil
}

// MayToday returns fs.ErrAccess unless a user has the permissions in want (state.PermRead, …) for
// what an inode in a snapshot has become: for the same inode, if it still has a name, and for the
// file of the same type at its Place, if there is one. The two differ after a rename, and after an
// editor has replaced the file.
func (f *FS) MayToday(ctx context.Context, u *state.User, then *fs.Attr, at Place, want uint32) error {
	return f.eachToday(ctx, then, at, func(now *fs.Attr) error { return f.mayUse(ctx, u, now, want) })
}

// SameToday is MayToday for a user whose ids only the kernel knows. It returns fs.ErrAccess unless today's
// permissions are those of the snapshot, which the kernel has checked.
func (f *FS) SameToday(ctx context.Context, then *fs.Attr, at Place) error {
	old, err := ReadPast(ctx, f, then.Ino, func(ctx context.Context, m fs.Reader) ([]byte, error) {
		return m.Getxattr(ctx, then.Ino, fs.XattrACLAccess)
	})
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return err
	}
	return f.eachToday(ctx, then, at, func(now *fs.Attr) error {
		acl, err := f.Getxattr(ctx, now.Ino, fs.XattrACLAccess)
		if err != nil && !errors.Is(err, fs.ErrNoXattr) {
			return err
		}
		if now.Mode != then.Mode || now.UID != then.UID || now.GID != then.GID || !bytes.Equal(acl, old) {
			return fmt.Errorf("the permissions of the present file have changed since the snapshot: %w", fs.ErrAccess)
		}
		return nil
	})
}

// eachToday calls check for the present files that an inode in a snapshot has become; see MayToday.
func (f *FS) eachToday(ctx context.Context, then *fs.Attr, at Place, check func(now *fs.Attr) error) error {
	_, ino := then.Ino.Snapshot()
	now, err := f.occupant(ctx, at)
	if err == nil && now.Type == then.Type {
		err = check(&now)
	}
	if err != nil || now.Ino == ino {
		return err
	}
	if now, err = f.occupant(ctx, Place{Dir: ino}); err != nil || now.Ino == 0 {
		return err
	}
	return check(&now)
}

// occupant returns the file at a Place, with Ino 0 if there is none.
func (f *FS) occupant(ctx context.Context, at Place) (a fs.Attr, err error) {
	switch {
	case at.Dir == 0:
	case at.Name == "":
		a, err = f.Getattr(ctx, at.Dir)
	default:
		a, err = f.Lookup(ctx, at.Dir, at.Name)
	}
	if isGone(err) || err == nil && a.Nlink == 0 {
		return fs.Attr{}, nil
	}
	return a, err
}

// isGone reports whether an error means that an inode does not exist for this mount. A session that
// is bound to a subtree gets ErrAccess for it.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrStale) || errors.Is(err, fs.ErrAccess)
}

func (f *FS) mayUse(ctx context.Context, u *state.User, a *fs.Attr, want uint32) error {
	acl, err := f.Getxattr(ctx, a.Ino, fs.XattrACLAccess)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) && !isGone(err) {
		return err
	}
	permitted, err := u.Permits(a, acl, want)
	if err == nil && !permitted {
		err = fmt.Errorf("user %d may not use the present file, nor therefore its older versions: %w", u.UID, fs.ErrAccess)
	}
	return err
}

// ReadPast asks the leader about an inode in a snapshot of the cluster. It never changes, so this
// needs no lease.
func ReadPast[T any](ctx context.Context, f *FS, ino fs.Ino, call func(context.Context, fs.Reader) (T, error)) (T, error) {
	if s, present := ino.Snapshot(); s == fs.SnapshotList {
		if err := f.writer.CommitJournal(ctx, present); err != nil { // the leader may not know the directory yet
			var none T
			return none, err
		}
	}
	return client.Read(ctx, f.client, func(ctx context.Context, m fs.Meta) (T, error) { return call(ctx, m) })
}
