package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/fs"
)

// lateNamesMax is how many names may be created while a copy catches up with its source. The copy
// ignores further ones, so that it ends even if a writer is faster.
const lateNamesMax = 4096

// dirCopy fills the copy of one directory.
type dirCopy struct {
	t        *Tree
	src      fs.Ino
	from, to Path
	o        *Transfer
	last     fs.Cookie // where the listing is
}

// copyEntries fills the copy of a directory. A name that exists all the time keeps its cookie, so the
// listing has it. A name that is removed and created again, as editors do, moves behind the end of the
// listing. So the listing goes on there if the directory has changed.
func (t *Tree) copyEntries(ctx context.Context, from Path, src *fs.Attr, to Path, o *Transfer) error {
	c := &dirCopy{t: t, src: src.Ino, from: from, to: to, o: o}
	addFile := t.onlyFiles(ctx, from, func(e fs.Dirent) error { return c.add(ctx, e) })
	visit := func(e fs.Dirent) error {
		c.last = e.Cookie
		return addFile(e)
	}
	if err := t.Each(ctx, src, visit); err != nil || IsPast(src.Ino) {
		return err
	}
	now, err := t.FS.Getattr(ctx, src.Ino)
	if err != nil || now.Version == src.Version && now.Ctime == src.Ctime {
		return err
	}
	if err := t.mayList(ctx, &now); err != nil {
		return err
	}
	return c.catchUp(ctx, visit)
}

// catchUp visits the entries behind c.last, until there are none.
func (c *dirCopy) catchUp(ctx context.Context, visit func(fs.Dirent) error) error {
	for end := fs.Cookie(0); end == 0 || c.last < end; {
		l, err := c.t.FS.List(ctx, c.src, c.last, fs.ReaddirMax)
		if err != nil || len(l.Entries) == 0 {
			return err
		}
		end = cmp.Or(end, l.End+lateNamesMax)
		for _, e := range l.Entries {
			c.last = e.Cookie
			exists, err := c.t.refresh(ctx, c.src, &e)
			if exists {
				err = visit(e)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// add copies an entry, unless the listing has had its name before.
func (c *dirCopy) add(ctx context.Context, e fs.Dirent) error {
	copied, err := c.t.Resolve(ctx, c.to.Join(e.Name), false)
	if e.Name == fs.SnapshotDir && (errors.Is(err, fs.ErrNotExist) || IsPast(copied.Attr.Ino)) {
		err = fmt.Errorf("the name is reserved: %w", fs.ErrReadOnly)
	}
	if err == nil && !copied.Exists() {
		err = c.copyName(ctx, e)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errSourceGone) { // Copy must not repeat the whole tree
		err = fmt.Errorf("it was removed while it was copied: %w", fs.ErrConflict)
	}
	if err != nil {
		return fmt.Errorf("copy %q: %w", e.Name, err)
	}
	return nil
}

// copyName copies an entry, and begins again if that fails because the name has got another inode.
func (c *dirCopy) copyName(ctx context.Context, e fs.Dirent) (err error) {
	t, to := c.t, c.to.Join(e.Name)
	for range changeTries {
		tried := e.Attr.Ino
		failed := t.copyAll(ctx, c.from.Join(e.Name), &e.Attr, to, c.o)
		changed := errors.Is(failed, fs.ErrNotExist) || errors.Is(failed, fs.ErrStale) || errors.Is(failed, fs.ErrConflict)
		if !changed || IsPast(c.src) {
			return failed
		}
		if e.Attr, err = t.FS.Lookup(ctx, c.src, e.Name); err != nil {
			return err
		}
		shown, err := t.asFile(ctx, c.from, &e)
		if !shown || e.Attr.Ino == tried {
			return cmp.Or(err, failed)
		}
		if err := t.RemoveAll(ctx, to, nil); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return errChanging
}
