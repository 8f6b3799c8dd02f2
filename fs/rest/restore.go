package rest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// restore copies a file, a directory without its entries, or a symlink from a snapshot to a free path in
// the present. It keeps the mode, the modification time, ACLs and the user's extended attributes, and with the
// rights of root also the owner and all other attributes.
func (c *call) restore() error {
	from, err := c.tree.Resolve(c.ctx, c.path, false)
	switch {
	case err != nil:
		return err
	case !from.Exists():
		return fs.ErrNotExist
	case !access.IsPast(from.Attr.Ino):
		return newError(http.StatusBadRequest, "invalid", "only files in "+fs.SnapshotDir+" can be restored; see also ?rename")
	}
	if err := c.pre.Check(&from.Attr); err != nil {
		return err
	}
	path, err := cleanPlain(c.r.URL.Query().Get("restore"))
	if err != nil {
		return err
	}
	to, err := c.tree.ResolveName(c.ctx, path)
	if err != nil {
		return err
	}
	if to.Exists() {
		return fs.ErrExist
	}
	if err := c.tree.MayAdd(c.ctx, &to.Dir); err != nil {
		return err
	}
	a, err := c.restoreAs(&from.Attr, &to)
	if err != nil {
		return err
	}
	c.w.Header().Set("Etag", access.ETag(&a))
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// restoreAs makes the copy. One transaction gives it its name and its attributes.
func (c *call) restoreAs(from *fs.Attr, to *access.Target) (fs.Attr, error) {
	m, err := c.keptMetadata(from, &to.Dir)
	if err != nil {
		return fs.Attr{}, err
	}
	op := fs.Create{Type: from.Type, Mode: fs.ModePerm}
	switch from.Type {
	case fs.TypeRegular:
		return c.restoreFile(from, to, m)
	case fs.TypeDir:
		err = c.tree.May(c.ctx, from, state.PermRead|state.PermExecute)
	case fs.TypeSymlink:
		op.Target, err = c.fs.Readlink(c.ctx, from.Ino)
	default:
		err = access.OnlyRegular(from)
	}
	if err != nil {
		return fs.Attr{}, err
	}
	a, _, err := c.fs.CreateWith(c.ctx, vfs.NewName{Parent: to.Dir.Ino, Name: to.Name, Maker: c.tree.Maker()}, op, m)
	return a, err
}

func (c *call) restoreFile(from *fs.Attr, to *access.Target, m vfs.Metadata) (fs.Attr, error) {
	h, err := c.tree.NewFile(c.ctx, to.Dir.Ino)
	if err != nil {
		return fs.Attr{}, err
	}
	defer h.Release()
	if err := c.tree.Append(c.ctx, h, 0, from.Ino, 0, from.Size); err != nil {
		return fs.Attr{}, err
	}
	a, _, err := h.LinkWith(c.ctx, vfs.NewName{Parent: to.Dir.Ino, Name: to.Name}, m)
	return a, err
}

// keptMetadata returns the attributes that a copy in dir gets from an inode in a snapshot.
func (c *call) keptMetadata(from, dir *fs.Attr) (vfs.Metadata, error) {
	set := fs.Setattr{Set: fs.SetMtime, Mtime: from.Mtime}
	if c.tree.User.Root {
		set.Set, set.UID, set.GID = set.Set|fs.SetUID|fs.SetGID, from.UID, from.GID
	}
	if from.Type == fs.TypeSymlink { // these have neither a mode nor ACLs
		return vfs.Metadata{Attr: set}, nil
	}
	set.Set, set.Mode = set.Set|fs.SetMode, from.Mode
	if !c.tree.User.Root {
		set.Mode &^= fs.ModeSetuid | fs.ModeSetgid
		if from.IsDir() { // it passes on the group that it has inherited, as any new directory does
			set.Mode |= dir.Mode & fs.ModeSetgid
		}
	}
	xattrs, err := c.keptXattrs(from)
	return vfs.Metadata{Attr: set, Xattrs: func(fs.Time) []vfs.Xattr { return xattrs }}, err
}

// keptXattrs returns the changes that copy ACLs and other extended attributes.
func (c *call) keptXattrs(from *fs.Attr) (changes []vfs.Xattr, err error) {
	names, err := vfs.ReadPast(c.ctx, c.fs.FS, from.Ino, func(ctx context.Context, m fs.Reader) ([]string, error) {
		return m.Listxattr(ctx, from.Ino)
	})
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !c.tree.User.Root && !fs.IsACL(name) && !strings.HasPrefix(name, "user.") {
			continue
		}
		value, err := c.fs.Getxattr(c.ctx, from.Ino, name)
		if err != nil {
			return nil, fmt.Errorf("copy the attribute %s: %w", name, err)
		}
		changes = append(changes, vfs.Xattr{Name: name, Value: value})
	}
	for _, name := range []string{fs.XattrACLAccess, fs.XattrACLDefault} {
		if !slices.Contains(names, name) { // the copy may inherit one from its new parent
			changes = append(changes, vfs.Xattr{Name: name, Remove: true})
		}
	}
	return changes, nil
}
