// Package baseline describes what unsynced files build on. A mount records that when it saves
// them, and "dfs rescue" compares it with the cluster. It is a format: fields may only be added.
package baseline

import (
	"slices"

	"dfs/fs"
)

// Directory is the state of a directory on which its saved files build.
type Directory struct {
	Ino       fs.Ino    // 0: not known
	Version   uint64    // the committed one; 0: not known
	IsNew     bool      // its creation is not known to be committed
	OwnCtimes []fs.Time // that the mount's transactions in flight give to it
	// Since is the time of the mount's last commit, or of the oldest saved change if that is later.
	// A file with a later ctime was changed after the saved work.
	Since fs.Time
	// IsPartial says that the saved files lack some of the lost work in the directory.
	IsPartial bool
	// Permissions are those of the directory and then of each one above it, as programs saw them.
	Permissions []Permissions
}

// Permissions say who may enter a directory.
type Permissions struct {
	IsKnown        bool
	UID, GID, Mode uint32
	KnowsACL       bool
	ACL            []byte // the value of fs.XattrACLAccess; empty: none

	Ino   fs.Ino // 0: not known
	IsNew bool   // as in Directory
}

// Matches reports whether a directory in the cluster is as the mount has left it.
func (d *Directory) Matches(ino fs.Ino, version uint64, ctime fs.Time) bool {
	unchanged := ctime <= d.Since && (d.Version == 0 || d.Version == version)
	return ino == d.Ino && (unchanged || slices.Contains(d.OwnCtimes, ctime))
}
