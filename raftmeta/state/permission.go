package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/posix"
	"dfs/raftmeta/state/internal/record"
)

// The permissions of one class of users, with the same bits as in the mode.
const (
	PermExecute = posix.PermExecute // for a directory: look up names in it
	PermWrite   = posix.PermWrite   // for a directory, together with PermExecute: add and remove names
	PermRead    = posix.PermRead
	// PermList is what a Squash needs to list a directory. Linux asks only for PermRead, but a listing
	// of the cluster has the attributes of the entries, too.
	PermList = PermRead | PermExecute
)

// The permission checks of Linux, for callers whose kernel makes none or is not trusted.
type (
	User     = posix.User     // a user without privileges
	Squashed = posix.Squashed // all users that a certificate may act as
	Files    = posix.Files    // what Squashed reads
)

// A session with a Squash reaches a file only through directories that it may search, and no lease
// covers those. So the session must commit its work before an operation *closes* one of them.

// ChangesRightsOf returns the inode whose mode, owner, group or access ACL an operation sets, or 0.
func ChangesRightsOf(op fs.Op) fs.Ino {
	// partial: the other operations change none of these
	switch o := op.(type) {
	case *fs.Setattr:
		if o.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0 {
			return o.Ino
		}
	case *fs.Setxattr:
		if o.Name == fs.XattrACLAccess {
			return o.Ino
		}
	case *fs.Removexattr:
		if o.Name == fs.XattrACLAccess {
			return o.Ino
		}
	}
	return 0
}

// mayClose reports whether a change of rights may take the permission to search a directory from some
// Squash. It is false for the usual steps of tar, rsync and cp -a, which begin with a private directory.
func mayClose(r Reader, op fs.Op, before fs.Attr) bool {
	const groupAndOthers = PermExecute<<3 | PermExecute // with an ACL, the group's bit is the mask
	after := attrAfter(op, before)
	_, setsACL := op.(*fs.Setxattr)
	losesOwner := before.UID != 0 && after.UID != before.UID // the mode does not bind the owner
	switch {
	case !before.IsDir():
		return false
	case before.Mode&groupAndOthers == 0:
		return losesOwner
	case setsACL || mayHaveACL(r, before.Ino):
		return true
	case after.Mode&groupAndOthers == groupAndOthers:
		return false
	}
	return losesOwner || after.GID != before.GID || before.Mode&^after.Mode&groupAndOthers != 0
}

func mayHaveACL(r Reader, ino fs.Ino) bool {
	value, err := r.Get(record.XattrKey(ino, fs.XattrACLAccess))
	return value != nil || err != nil
}

func attrAfter(op fs.Op, a fs.Attr) fs.Attr {
	if set, ok := op.(*fs.Setattr); ok {
		set.Apply(&a)
	}
	return a
}

// MayClose reports whether an operation changes the rights of a directory so that some Squash may be
// unable to search it. The directory's record must be here.
func (p *Partial) MayClose(op fs.Op) bool {
	i := p.inodes[ChangesRightsOf(op)]
	return i != nil && mayClose(p, op, i.Attr)
}
