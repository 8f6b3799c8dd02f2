package vfs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/raftmeta/state"
)

// The past is no more open than the present. A file in a snapshot or in the trash has the permissions
// that it had then. If only these applied, neither chmod nor rm could take a file away from its readers.
// So front ends also ask MayUsePast.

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
	if dir.InTrash() {
		name = fs.NameBeforeTrash(name)
	}
	return Place{Dir: a.Ino, Name: name}, nil
}

// MayUsePast returns fs.ErrAccess unless a user, who has the permissions in want (state.PermRead, …) for
// an inode of the past, may use them:
//
//   - The user needs them today as well: for the same inode, if it still has a name, and for the file
//     of the same type at its Place. The two differ after a rename, and after an editor has replaced
//     the file.
//   - Content, which includes the names in a directory, is only for the owner and for users who may
//     write the file.
func (f *FS) MayUsePast(ctx context.Context, u *state.User, then *fs.Attr, at Place, want uint32) error {
	err := f.eachToday(ctx, then, at, func(now *fs.Attr) error { return f.mayUse(ctx, u, now, want) })
	if err != nil || !isContent(then, want) || u.UID == then.UID {
		return err
	}
	_, ino := then.Ino.Snapshot()
	same, err1 := f.lastSeen(ctx, Place{Dir: ino})
	successor, err2 := f.lastSeen(ctx, at)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if successor.Type != then.Type {
		successor = fs.Attr{}
	}
	if same.Ino == 0 && (successor.Ino == 0 || successor.UID != then.UID) { // it may have become private before it went
		return fmt.Errorf("the file is gone, so only its owner may read its old content: %w", fs.ErrAccess)
	}
	if same.Ino == 0 {
		same = *then
	}
	for _, a := range []*fs.Attr{&same, &successor} {
		if a.Ino != 0 && a.UID != u.UID {
			if err := f.mayUse(ctx, u, a, state.PermWrite); err != nil {
				return err
			}
		}
	}
	return nil
}

// isContent reports whether permissions for an inode of the past give more than a way through it.
func isContent(then *fs.Attr, want uint32) bool {
	s, _ := then.Ino.Snapshot()
	return s != fs.SnapshotList && (!then.IsDir() || want&state.PermRead != 0)
}

// MayUsePastUnknown is MayUsePast for a user whose ids only the kernel knows. It returns fs.ErrAccess
// unless the kernel's check is enough: today's permissions must be those of the past, and all who may
// read content must be able to write it.
func (f *FS) MayUsePastUnknown(ctx context.Context, then *fs.Attr, at Place, want uint32) error {
	old, err := f.accessACL(ctx, then.Ino)
	if err != nil {
		return err
	}
	const groupAndOthersRead = 0o044
	if readers := then.Mode & groupAndOthersRead; isContent(then, want) && (readers>>1&^then.Mode != 0 || len(old) > 0) {
		return fmt.Errorf("the user may be one who can only read the file: %w", fs.ErrAccess)
	}
	return f.eachToday(ctx, then, at, func(now *fs.Attr) error {
		acl, err := f.accessACL(ctx, now.Ino)
		if err == nil && (now.Mode != then.Mode || now.UID != then.UID || now.GID != then.GID || !bytes.Equal(acl, old)) {
			err = fmt.Errorf("the permissions of the present file have changed since the snapshot: %w", fs.ErrAccess)
		}
		return err
	})
}

// eachToday calls check for the present files that an inode in a snapshot has become; see MayUsePast.
func (f *FS) eachToday(ctx context.Context, then *fs.Attr, at Place, check func(now *fs.Attr) error) error {
	_, ino := then.Ino.Snapshot()
	now, err := f.occupant(ctx, at)
	if err == nil && now.Type == then.Type {
		err = check(&now)
	}
	if err != nil || now.Ino == ino || then.Ino.InTrash() { // the trash shows an inode as it is today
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

// lastSeen is occupant, but if the Place is empty, it returns the file that the trash has from there.
func (f *FS) lastSeen(ctx context.Context, at Place) (fs.Attr, error) {
	if a, err := f.occupant(ctx, at); err != nil || a.Ino != 0 || at.Dir == 0 {
		return a, err
	}
	deleted := at.Dir.In(fs.Trash)
	a, err := ReadPast(ctx, f, deleted, func(ctx context.Context, m fs.Reader) (fs.Attr, error) {
		if at.Name == "" {
			return m.Getattr(ctx, deleted)
		}
		return m.Lookup(ctx, deleted, at.Name)
	})
	if isGone(err) {
		return fs.Attr{}, nil
	}
	return a, err
}

// isGone reports whether an error means that an inode does not exist for this mount. A session that
// is bound to a subtree gets ErrAccess for it.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrStale) || errors.Is(err, fs.ErrAccess)
}

// accessACL returns nil for an inode, of the present or the past, that has none or is gone.
func (f *FS) accessACL(ctx context.Context, ino fs.Ino) (acl []byte, err error) {
	if s, _ := ino.Snapshot(); s == 0 {
		acl, err = f.Getxattr(ctx, ino, fs.XattrACLAccess)
	} else {
		acl, err = ReadPast(ctx, f, ino, func(ctx context.Context, m fs.Reader) ([]byte, error) {
			return m.Getxattr(ctx, ino, fs.XattrACLAccess)
		})
	}
	if errors.Is(err, fs.ErrNoXattr) || isGone(err) {
		return nil, nil
	}
	return acl, err
}

func (f *FS) mayUse(ctx context.Context, u *state.User, a *fs.Attr, want uint32) error {
	acl, err := f.accessACL(ctx, a.Ino)
	if err != nil {
		return err
	}
	permitted, err := u.Permits(a, acl, want)
	if err == nil && !permitted {
		err = fmt.Errorf("user %d lacks the permission for older versions of the file: %w", u.UID, fs.ErrAccess)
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
