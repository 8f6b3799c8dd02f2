// Package access gives users access to files by path, for gateways without a kernel: REST, WebDAV
// and S3. On a mount, the kernel resolves paths and checks permissions before it sends a request to
// the filesystem. This package does the same for a request over the network. The rules themselves
// are in package raftmeta/state.
//
// Another client may change the tree between a check and the change that depends on it. So a change
// carries what was checked as a precondition (vfs.Guards). If that fails, everything is checked
// again.
package access

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Path is a path from the root of a Tree.
type Path struct {
	// Names are not empty, "." or "..", and contain no slash and no NUL. The caller has checked that.
	Names []string
	Dir   bool // the path ends in a slash, so it must lead to a directory
}

// Join returns the path of an entry of the directory at p.
func (p Path) Join(name string) Path { return Path{Names: append(slices.Clip(p.Names), name)} }

// Tree is a directory tree as one user sees it.
type Tree struct {
	FS       *vfs.FS
	User     User
	Root     fs.Ino // 0: the root of FS
	ReadOnly bool
	// ShowsPast resolves fs.SnapshotDir in every directory. Set it only for a request that asks for the past by
	// other means than its path. Otherwise only root finds that name, in the root of the filesystem.
	ShowsPast bool

	valid func(context.Context) error // returns an error if the user's account was revoked; may be nil
	past  pastPlaces                  // where the inodes of snapshots that were looked up would be today
}

// Files returns the files, and what they were in snapshots.
func (t *Tree) Files() Files { return Files{t.FS} }

// Below returns the tree that the same user has below a directory of t. Paths in it stay there,
// whatever happens to the names above it.
func (t *Tree) Below(dir fs.Ino) *Tree {
	return &Tree{FS: t.FS, User: t.User, Root: dir, ReadOnly: t.ReadOnly, valid: t.valid}
}

func (t *Tree) root() fs.Ino {
	if t.Root != 0 {
		return t.Root
	}
	return t.FS.Root()
}

// Condition is a precondition of a change. It gets the attributes of the file at the path, with Ino
// 0 if there is none. The change happens only if the file is still in that state. nil: none.
type Condition func(*fs.Attr) error

// And returns a Condition that holds if both do. Either may be nil.
func (c Condition) And(other Condition) Condition {
	if c == nil {
		return other
	}
	return func(a *fs.Attr) error {
		if err := c(a); err != nil {
			return err
		}
		return other.check(a)
	}
}

func (c Condition) check(a *fs.Attr) error {
	if c == nil {
		return nil
	}
	return c(a)
}

// changeTries bounds how often a change is tried again because somebody else changed the file.
const changeTries = 32

// errChanging is the error after changeTries attempts.
var errChanging = fmt.Errorf("it keeps changing: %w", fs.ErrBusy)

// guard returns a precondition for a change: the inode must still have the Version in a.
func guard(a *fs.Attr) vfs.Guard { return vfs.Guard{Ino: a.Ino, Version: a.Version} }

// ETag returns the strong ETag of a file, with its quotes: an inode with the same Version has the
// same data, attributes and names. It has the ctime, too, because a cluster that was restored from
// a backup uses the later inode numbers and Versions again.
func ETag(a *fs.Attr) string {
	return fmt.Sprintf(`"%x.%x-%x"`, uint64(a.Ino), uint64(a.Ctime), a.Version)
}
