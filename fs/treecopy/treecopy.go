// Package treecopy copies a directory tree into a filesystem: file data, owners, modes, times, extended
// attributes, ACLs and hard links. It leaves out the flags of chattr(1), as cp(1) does.
//
// One [Walk] reads all kinds of source. A [Copier] writes with the calls of a mount, and an [Updater] is
// a Copier for a target that has an earlier copy. A [Cloner] writes large transactions instead.
//
// Other people may work in the target of an Updater. It knows its own files by its [Signature], and
// its own directories by a receipt in an unlisted attribute.
package treecopy

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Copier copies one tree.
type Copier struct {
	From   Source
	To     *vfs.FS
	Copied func(from, to fs.Ino) error // called with each inode when its copy is complete
	// Parallel is how many files are copied at the same time; 0: one. If it is more, the methods of
	// From and Copied are called from several goroutines.
	Parallel int
}

// Dir copies everything in the directory from, and its attributes, to an existing, empty directory.
// The copy is not durable before FS.Sync. After an error, a part of it exists.
func (c *Copier) Dir(ctx context.Context, from *fs.Attr, to fs.Ino) error {
	if err := c.begin(ctx, to); err != nil {
		return err
	}
	tree := sourceTree{c.From, max(min(c.Parallel, readsAtOnce), 1)}
	top, err := tree.top(ctx, "", from)
	if err != nil {
		return err
	}
	w := &writer{from: tree, to: c.To, parallel: c.Parallel,
		complete: func(e *Entry, _ bool) error { return c.Copied(e.Attr.Ino, e.made) },
		failed: func(e *Entry, err error) error {
			return fmt.Errorf("copy %s: %w", "/"+e.Path(), err)
		}}
	return w.run(ctx, top, to)
}

// begin prepares a directory for copies. They would inherit its default ACL, and its group if it has
// the set-group-ID bit, so begin removes both.
func (c *Copier) begin(ctx context.Context, to fs.Ino) error {
	if err := c.To.Removexattr(ctx, to, fs.XattrACLDefault); err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return fmt.Errorf("remove the default ACL of the new directory: %w", err)
	}
	a, err := c.To.Getattr(ctx, to)
	if err != nil || a.Mode&fs.ModeSetgid == 0 {
		return err
	}
	_, err = c.To.Setattr(ctx, to, fs.Setattr{Set: fs.SetMode, Mode: a.Mode &^ fs.ModeSetgid})
	return err
}
