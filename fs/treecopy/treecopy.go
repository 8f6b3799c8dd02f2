// Package treecopy copies a directory tree from a backup or a snapshot into a filesystem: file
// data, owners, modes, times, extended attributes, ACLs and hard links. It leaves out the flags of
// chattr(1), as cp(1) does.
package treecopy

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Source is the tree to copy. It must not change meanwhile.
type Source interface {
	List(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error)
	Readlink(ctx context.Context, ino fs.Ino) (string, error)
	Listxattr(ctx context.Context, ino fs.Ino) ([]string, error)
	Getxattr(ctx context.Context, ino fs.Ino, name string) ([]byte, error)
	// CopyData copies the content of a regular file to a new, empty one. path is for messages.
	CopyData(ctx context.Context, a *fs.Attr, to *vfs.Handle, path string) error
}

// Copier copies one tree.
type Copier struct {
	From   Source
	To     *vfs.FS
	Copied func(from, to fs.Ino) error // called with each inode when its copy is complete
	// Parallel is how many files are copied at the same time; 0: one. If it is more, the methods of
	// From and Copied are called from several goroutines.
	Parallel int

	links map[fs.Ino]*link // files with further names, by their number in the source
}

// link is a copied file with names that are still to be made.
type link struct {
	ino   fs.Ino
	names uint32
}

// Dir copies everything in the directory from, and its attributes, to an existing, empty directory.
// The copy is not durable before FS.Sync. After an error, a part of it exists.
func (c *Copier) Dir(ctx context.Context, from *fs.Attr, to fs.Ino) error {
	if err := c.begin(ctx, to); err != nil {
		return err
	}
	if err := c.entries(ctx, from, to, ""); err != nil {
		return err
	}
	return c.finish(ctx, &fs.Dirent{Attr: *from}, to, fs.SetMode|fs.SetUID|fs.SetGID)
}

// Name copies a file, or a directory with everything in it, to a new name in an empty directory.
// Like Dir it may leave a part of the copy behind. The directory loses its default ACL and its
// set-group-ID bit.
func (c *Copier) Name(ctx context.Context, from *fs.Attr, to fs.Ino, name string) error {
	if err := c.begin(ctx, to); err != nil {
		return err
	}
	return c.entry(ctx, &fs.Dirent{Name: name, Attr: *from}, to, name)
}

// begin prepares a directory for copies. They would inherit its default ACL, and its group if it has
// the set-group-ID bit, so begin removes both.
func (c *Copier) begin(ctx context.Context, to fs.Ino) error {
	c.links = map[fs.Ino]*link{}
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

func (c *Copier) entries(ctx context.Context, dir *fs.Attr, to fs.Ino, path string) error {
	for after := (fs.Cookie)(0); ; {
		l, err := c.From.List(ctx, dir.Ino, after, fs.ReaddirMax)
		if err != nil {
			return err
		}
		if err := c.page(ctx, l.Entries, to, path); err != nil {
			return err
		}
		if len(l.Entries) < fs.ReaddirMax {
			return nil
		}
		after = l.Entries[len(l.Entries)-1].Cookie
	}
}

// page copies entries of a directory: first the regular files with one name, at the same time, and
// then the others, one after the other.
func (c *Copier) page(ctx context.Context, entries []fs.Dirent, to fs.Ino, path string) error {
	isSimple := func(e *fs.Dirent) bool { return c.Parallel > 0 && e.Attr.Type == fs.TypeRegular && e.Attr.Nlink == 1 }
	group, inGroup := errgroup.WithContext(ctx)
	group.SetLimit(max(c.Parallel, 1))
	for i := range entries {
		if e := &entries[i]; isSimple(e) {
			group.Go(func() error { return c.entry(inGroup, e, to, path+"/"+e.Name) })
		}
	}
	err := group.Wait()
	for i := range entries {
		if e := &entries[i]; err == nil && !isSimple(e) {
			err = c.entry(ctx, e, to, path+"/"+e.Name)
		}
	}
	return err
}

// entry copies a name, and what it refers to.
func (c *Copier) entry(ctx context.Context, e *fs.Dirent, parent fs.Ino, path string) (err error) {
	defer func() {
		if err != nil && !e.Attr.IsDir() { // otherwise the path is that of an entry
			err = fmt.Errorf("copy %s: %w", path, err)
		}
	}()
	a := &e.Attr
	if l := c.links[a.Ino]; l != nil {
		if l.names--; l.names == 0 {
			delete(c.links, a.Ino)
		}
		_, err := c.To.Link(ctx, l.ino, parent, e.Name)
		return err
	}
	who := vfs.Caller{UID: a.UID, GID: a.GID}
	var made fs.Attr
	switch a.Type {
	case fs.TypeDir:
		return c.dir(ctx, who, e, parent, path)
	case fs.TypeRegular:
		return c.file(ctx, who, e, parent, path)
	case fs.TypeSymlink:
		var target string
		if target, err = c.From.Readlink(ctx, a.Ino); err == nil {
			made, err = c.To.Symlink(ctx, who, parent, e.Name, target)
		}
	default:
		made, err = c.To.Mknod(ctx, who, parent, e.Name, a.Type, a.Mode, a.Rdev)
	}
	if err != nil {
		return err
	}
	c.expectLinks(a, made.Ino)
	return c.finish(ctx, e, made.Ino, 0)
}

func (c *Copier) expectLinks(a *fs.Attr, made fs.Ino) {
	if a.Nlink > 1 {
		c.links[a.Ino] = &link{made, a.Nlink - 1}
	}
}

// dir copies the content of a directory before its attributes: making the entries changes its
// times, and a default ACL or set-group-ID bit would change the entries.
func (c *Copier) dir(ctx context.Context, who vfs.Caller, e *fs.Dirent, parent fs.Ino, path string) error {
	a := &e.Attr
	made, err := c.To.Mkdir(ctx, who, parent, e.Name, a.Mode&^fs.ModeSetgid)
	if err != nil {
		return err
	}
	if err := c.entries(ctx, a, made.Ino, path); err != nil {
		return err
	}
	if a.Mode&fs.ModeSetgid != 0 {
		return c.finish(ctx, e, made.Ino, fs.SetMode)
	}
	return c.finish(ctx, e, made.Ino, 0)
}

func (c *Copier) file(ctx context.Context, who vfs.Caller, e *fs.Dirent, parent fs.Ino, path string) error {
	a := &e.Attr
	made, h, err := c.To.Create(ctx, who, parent, e.Name, a.Mode, syscall.O_WRONLY|syscall.O_EXCL)
	if err != nil {
		return err
	}
	defer h.Release()
	c.expectLinks(a, made.Ino)
	if err := c.From.CopyData(ctx, a, h, path); err != nil {
		return err
	}
	return c.finish(ctx, e, made.Ino, 0)
}

// finish copies the attributes that creating an inode does not set, and those in also. The times
// come last, because the other changes set them.
func (c *Copier) finish(ctx context.Context, e *fs.Dirent, to fs.Ino, also fs.SetMask) (err error) {
	a := &e.Attr
	var names []string
	if !e.NoXattrs {
		if names, err = c.From.Listxattr(ctx, a.Ino); err != nil {
			return err
		}
	}
	for _, name := range names {
		value, err := c.From.Getxattr(ctx, a.Ino, name)
		if err != nil {
			return err
		}
		if err := c.To.Setxattr(ctx, to, name, value, 0); err != nil {
			return fmt.Errorf("set the extended attribute %q: %w", name, err)
		}
	}
	if _, err := c.To.Setattr(ctx, to, fs.Setattr{Set: fs.SetAtime | fs.SetMtime | also,
		Atime: a.Atime, Mtime: a.Mtime, Mode: a.Mode, UID: a.UID, GID: a.GID}); err != nil {
		return err
	}
	return c.Copied(a.Ino, to)
}
