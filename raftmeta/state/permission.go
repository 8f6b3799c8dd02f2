package state

import "dfs/raftmeta/state/internal/posix"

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
