package posix

import (
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// The permission checks of Linux (fs/namei.c, fs/posix_acl.c). Usually the kernel of the mounting
// machine makes them. These are for front ends without a kernel, such as HTTP, and for machines that
// are not trusted; see squash.go.

// The permissions of one class of users, with the same bits as in the mode.
const (
	PermExecute uint32 = 1 // for a directory: look up names in it
	PermWrite   uint32 = 2 // for a directory, together with PermExecute: add and remove names
	PermRead    uint32 = 4
)

// User is a user without privileges.
type User struct {
	UID    uint32
	Groups []uint32 // all groups of the user, including the primary one
}

func (u *User) in(group uint32) bool { return slices.Contains(u.Groups, group) }

// Permits reports whether u has all permissions in want for an inode. access is the inode's access
// ACL, empty if it has none.
func (u *User) Permits(a *fs.Attr, access []byte, want uint32) (bool, error) {
	list, ok := record.ParseACL(access)
	switch {
	case len(access) > 0 && !ok:
		return false, fmt.Errorf("inode %d has a malformed ACL: %w", a.Ino, fs.ErrCorrupt)
	case u.UID == a.UID:
		return a.Mode>>6&want == want, nil
	case len(list) > 0 && a.Mode&0o070 != 0: // Linux ignores an ACL whose mask grants nothing
		return u.listed(a, list, want), nil
	case u.in(a.GID):
		return a.Mode>>3&want == want, nil
	}
	return a.Mode&want == want, nil
}

// listed is Permits for an inode with an ACL, for a user who does not own the inode. The user's own
// entry decides. Without one, any matching group entry that grants all permissions is enough. The
// entry for others applies only if no group entry matches.
func (u *User) listed(a *fs.Attr, list record.ACL, want uint32) bool {
	mask := uint32(record.PermAll)
	if m := list.Of(record.ACLMask); m != nil {
		mask = uint32(m.Perm)
	}
	member := false
	for _, e := range list {
		grants := uint32(e.Perm)&mask&want == want
		switch {
		case e.Tag == record.ACLUser && e.ID == u.UID:
			return grants
		case e.Tag == record.ACLGroupObj && u.in(a.GID) || e.Tag == record.ACLGroup && u.in(e.ID):
			if member = true; grants {
				return true
			}
		}
	}
	return !member && uint32(list.Of(record.ACLOther).Perm)&want == want
}

// MayRemove reports whether the sticky bit of dir allows u to remove or rename an entry of dir that
// refers to victim. The caller checks the write permission for dir separately.
func (u *User) MayRemove(dir, victim *fs.Attr) bool {
	return dir.Mode&fs.ModeSticky == 0 || u.UID == victim.UID || u.UID == dir.UID
}
