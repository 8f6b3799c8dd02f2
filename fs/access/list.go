package access

import (
	"cmp"
	"context"
	"errors"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// List returns all entries of a directory with their attributes. The order is that of their
// creation.
func (t *Tree) List(ctx context.Context, dir *fs.Attr) ([]fs.Dirent, error) {
	var all []fs.Dirent
	if err := t.each(ctx, dir, func(e fs.Dirent) error { all = append(all, e); return nil }); err != nil {
		return nil, err
	}
	return all, nil
}

// Each is List that calls visit for each entry, until that fails. It keeps one page in memory. visit finds
// the entry's metadata in the cache, which may be too small for all entries. An entry in a snapshot must
// not be used after its visit: the Tree has forgotten its path, whose permissions count, too.
func (t *Tree) Each(ctx context.Context, dir *fs.Attr, visit func(fs.Dirent) error) error {
	return t.each(ctx, dir, t.past.forgetting(visit))
}

func (t *Tree) each(ctx context.Context, dir *fs.Attr, visit func(fs.Dirent) error) error {
	if err := t.mayList(ctx, dir); err != nil {
		return err
	}
	if IsPast(dir.Ino) {
		return t.eachPast(ctx, dir.Ino, visit)
	}
	h, err := t.FS.OpenDir(ctx, dir.Ino)
	if err != nil {
		return err
	}
	defer h.Release()
	var failed error
	err = h.Read(ctx, 0, func(e fs.Dirent) bool {
		var exists bool
		if exists, failed = t.refresh(ctx, dir.Ino, &e); exists {
			failed = visit(e)
		}
		return failed == nil
	})
	return cmp.Or(err, failed)
}

func (t *Tree) mayList(ctx context.Context, dir *fs.Attr) error {
	if err := t.May(ctx, dir, state.PermRead); err != nil {
		return err
	}
	return t.May(ctx, dir, state.PermExecute) // for the attributes
}

// refresh gives a listed entry its present attributes. exists is false if it was removed, and after an error.
func (t *Tree) refresh(ctx context.Context, dir fs.Ino, e *fs.Dirent) (exists bool, err error) {
	if IsPast(dir) {
		err = t.past.note(ctx, t.FS, dir, e.Name, e.Attr.Ino)
		return err == nil, err
	}
	e.Attr, err = t.FS.GetattrOfEntry(ctx, dir, e)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// eachPast is Each for a directory in a snapshot.
func (t *Tree) eachPast(ctx context.Context, dir fs.Ino, visit func(fs.Dirent) error) error {
	for after := fs.Cookie(0); ; {
		l, err := t.Files().List(ctx, dir, after, fs.ReaddirMax)
		if err != nil {
			return err
		}
		for _, e := range l.Entries {
			if _, err := t.refresh(ctx, dir, &e); err != nil {
				return err
			}
			if err := visit(e); err != nil {
				return err
			}
		}
		if len(l.Entries) < fs.ReaddirMax {
			return nil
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
	var all []fs.Dirent
	add := func(e fs.Dirent) error { all = append(all, e); return nil }
	if err := t.each(ctx, dir, t.onlyFiles(ctx, p, add)); err != nil {
		return nil, err
	}
	return all, nil
}

// EachFile is Each for the entries that ListFiles returns.
func (t *Tree) EachFile(ctx context.Context, p Path, dir *fs.Attr, visit func(fs.Dirent) error) error {
	return t.Each(ctx, dir, t.onlyFiles(ctx, p, visit))
}

// onlyFiles returns a function that calls visit for what asFile shows.
func (t *Tree) onlyFiles(ctx context.Context, p Path, visit func(fs.Dirent) error) func(fs.Dirent) error {
	return func(e fs.Dirent) error {
		shown, err := t.asFile(ctx, p, &e)
		if !shown {
			return err
		}
		return visit(e)
	}
}

// asFile changes an entry of the directory at p to what ListFiles shows of it. shown is false after an error.
func (t *Tree) asFile(ctx context.Context, p Path, e *fs.Dirent) (shown bool, err error) {
	if e.Attr.Type == fs.TypeSymlink {
		x, err := t.Resolve(ctx, p.Join(e.Name), true)
		switch {
		case errors.Is(err, fs.ErrAccess):
			e.Attr.Type = fs.TypeRegular
		case LeadsNowhere(err) || errors.Is(err, ErrReserved) || err == nil && x.Attr.IsDir():
			return false, nil
		case err != nil:
			return false, err
		default:
			e.Attr = x.Attr
		}
	}
	return IsShown(&e.Attr), nil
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
