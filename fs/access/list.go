package access

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// List returns all entries of a directory with their attributes. The order is that of their
// creation.
func (t *Tree) List(ctx context.Context, dir *fs.Attr) ([]fs.Dirent, error) {
	if err := t.May(ctx, dir, state.PermRead); err != nil {
		return nil, err
	}
	if err := t.May(ctx, dir, state.PermExecute); err != nil { // for the attributes
		return nil, err
	}
	if IsPast(dir.Ino) {
		return t.listPast(ctx, dir.Ino)
	}
	h, err := t.FS.OpenDir(ctx, dir.Ino)
	if err != nil {
		return nil, err
	}
	defer h.Release()
	var all []fs.Dirent
	if err := h.Read(ctx, 0, func(e fs.Dirent) bool { all = append(all, e); return true }); err != nil {
		return nil, err
	}
	kept := all[:0]
	for _, e := range all {
		e.Attr, err = t.FS.Getattr(ctx, e.Attr.Ino)
		if errors.Is(err, fs.ErrNotExist) { // a rename may have put another file in its place
			e.Attr, err = t.FS.Lookup(ctx, dir.Ino, e.Name)
		}
		if errors.Is(err, fs.ErrNotExist) { // it has been removed since
			continue
		}
		if err != nil {
			return nil, err
		}
		kept = append(kept, e)
	}
	return kept, nil
}

// listPast returns all entries of a directory in a snapshot.
func (t *Tree) listPast(ctx context.Context, dir fs.Ino) (all []fs.Dirent, err error) {
	for after := fs.Cookie(0); ; {
		l, err := t.Files().List(ctx, dir, after, fs.ReaddirMax)
		if err != nil {
			return nil, err
		}
		for _, e := range l.Entries {
			if err := t.past.note(ctx, t.FS, dir, e.Name, e.Attr.Ino); err != nil {
				return nil, err
			}
		}
		all = append(all, l.Entries...)
		if len(l.Entries) < fs.ReaddirMax {
			return all, nil
		}
		after = l.Entries[len(l.Entries)-1].Cookie
	}
}

// IsShown reports whether protocols that only know files and directories can show a file.
func IsShown(a *fs.Attr) bool { return a.IsDir() || a.Type == fs.TypeRegular }

// ListFiles returns the files and directories in the directory at path p, for protocols that know
// nothing else. Symlinks to files look like these files. Symlinks to directories are left out: a
// client that copies or removes a tree entry by entry would follow them. They still work in paths.
//
// Clients delete their copy of a file that a listing lacks. So an entry is left out only if it is
// known to be no file or directory. A symlink that the user may not follow looks like a file that
// cannot be read.
func (t *Tree) ListFiles(ctx context.Context, p Path, dir *fs.Attr) ([]fs.Dirent, error) {
	all, err := t.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	kept := all[:0]
	for _, e := range all {
		if e.Attr.Type == fs.TypeSymlink {
			x, err := t.Resolve(ctx, p.Join(e.Name), true)
			switch {
			case errors.Is(err, fs.ErrAccess):
				e.Attr.Type = fs.TypeRegular
			case LeadsNowhere(err) || errors.Is(err, ErrReserved) || err == nil && x.Attr.IsDir():
				continue
			case err != nil:
				return nil, err
			default:
				e.Attr = x.Attr
			}
		}
		if IsShown(&e.Attr) {
			kept = append(kept, e)
		}
	}
	return kept, nil
}

// LeadsNowhere reports whether an error of Resolve proves that there is no file at the path.
func LeadsNowhere(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) || errors.Is(err, ErrSymlinks) ||
		errors.Is(err, fs.ErrNameTooLong)
}

// IsEmpty reports whether a directory has no entries. Like rmdir(2), it needs no permission for it.
func (t *Tree) IsEmpty(ctx context.Context, dir fs.Ino) (bool, error) {
	l, err := t.Files().List(ctx, dir, 0, 1)
	return err == nil && len(l.Entries) == 0, err
}
