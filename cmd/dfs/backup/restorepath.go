package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strings"

	"dfs/fs"
	"dfs/fs/vfs"
)

// stagingPrefix begins the name of the directory in which a file or tree is restored before it gets
// its name.
const stagingPrefix = ".dfs-restore-"

// part says how one file or tree of a backup goes into a filesystem that is in use.
type part struct {
	from, to string // clean paths in the backup and in the filesystem
	parent   fs.Ino // the deepest directory above to that exists
	// missing has the names from parent down to to. All but the last are directories to be
	// restored, without their other entries.
	missing []string
}

func splitPath(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r == '/' })
}

// findPart looks where the part that cfg names would go. It returns nil for the whole filesystem.
func findPart(ctx context.Context, cfg *RestoreConfig) (*part, error) {
	p := &part{from: path.Clean("/" + cfg.Path), to: path.Clean("/" + cmp.Or(cfg.As, cfg.Path)), parent: cfg.To.Root()}
	if p.from == "/" && p.to == "/" {
		return nil, nil
	}
	for p.missing = splitPath(p.to); len(p.missing) > 0; p.missing = p.missing[1:] {
		a, err := cfg.To.Lookup(ctx, p.parent, p.missing[0])
		switch {
		case errors.Is(err, fs.ErrNotExist) && len(p.missing) > 1 && p.from != p.to:
			return nil, fmt.Errorf("restore to %s: create the directory %s first: %w", p.to, path.Dir(p.to), err)
		case errors.Is(err, fs.ErrNotExist):
			return p, nil
		case err != nil:
			return nil, fmt.Errorf("restore to %s: %w", p.to, err)
		case len(p.missing) > 1 && !a.IsDir():
			return nil, fmt.Errorf("restore to %s: %q is not a directory, and symlinks are not followed: %w",
				p.to, p.missing[0], fs.ErrNotDir)
		}
		p.parent = a.Ino
	}
	return nil, fmt.Errorf("restore to %s: move it away first, or name a new path with --to: %w", p.to, fs.ErrExist)
}

// restoredAs returns the path in the filesystem of a directory of the backup, or "" if it is not
// restored.
func (p *part) restoredAs(dir string) string {
	if dir == p.from || strings.HasPrefix(dir, strings.TrimSuffix(p.from, "/")+"/") {
		return path.Join(p.to, dir[len(p.from):])
	}
	for above, n := p.from, len(p.missing); n > 1; n-- {
		if above = path.Dir(above); above == dir {
			return dir
		}
	}
	return ""
}

// copyPart restores a part in a private directory, and then gives it its name. So others see all of
// it or nothing, and nothing is overwritten.
func (r *restoration) copyPart(ctx context.Context, p *part) error {
	top, err := r.selectPart(p)
	if err != nil {
		return err
	}
	name := stagingPrefix + rand.Text()
	staging, err := r.To.Mkdir(ctx, vfs.Caller{}, p.parent, name, 0o700)
	if err != nil {
		return fmt.Errorf("restore to %s: %w", p.to, err)
	}
	r.above = "/" + path.Join(splitPath(p.to)[:len(splitPath(p.to))-len(p.missing)]...)
	if err = r.copier().Name(ctx, &top, staging.Ino, p.missing[0]); err == nil {
		err = r.To.Sync(ctx)
	}
	if err == nil {
		err = r.To.Rename(ctx, staging.Ino, p.missing[0], p.parent, p.missing[0], fs.RenameNoReplace)
	}
	left := removeAll(context.WithoutCancel(ctx), r.To, p.parent, &fs.Dirent{Name: name, Attr: staging})
	if left != nil {
		r.Logger.Warn("Cannot remove a temporary directory; remove it yourself", "directory", path.Join(r.above, name),
			"err", left)
	}
	if err != nil {
		return fmt.Errorf("restore to %s: %w", p.to, err)
	}
	return nil
}

// selectPart finds the part in the backup, and returns the first inode to restore. Of the
// directories on the way, List then returns only the next entry.
func (r *restoration) selectPart(p *part) (top fs.Attr, err error) {
	names := splitPath(p.from)
	if top, err = r.from.Getattr(fs.RootIno); err != nil {
		return top, err
	}
	r.only = map[fs.Ino]fs.Dirent{}
	for i, dir := 0, top.Ino; i < len(names); i++ {
		a, err := r.from.Lookup(dir, names[i])
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) {
			return top, fmt.Errorf("backup %s does not have %s; \"dfs backup ls\" lists the others, for --backup: %w",
				r.done.Name, p.from, fs.ErrNotExist)
		}
		if err != nil {
			return top, fmt.Errorf("find %s in backup %s: %w", p.from, r.done.Name, err)
		}
		if i <= len(names)-len(p.missing) {
			top = a
		} else {
			r.only[dir] = fs.Dirent{Name: names[i], Attr: a}
		}
		dir = a.Ino
	}
	return top, nil
}

// removeAll removes an entry of a directory with everything in it.
func removeAll(ctx context.Context, f *vfs.FS, parent fs.Ino, e *fs.Dirent) error {
	if !e.Attr.IsDir() {
		return f.Unlink(ctx, parent, e.Name)
	}
	for {
		l, err := f.List(ctx, e.Attr.Ino, 0, fs.ReaddirMax)
		if err != nil {
			return err
		}
		if len(l.Entries) == 0 {
			return f.Rmdir(ctx, parent, e.Name)
		}
		for i := range l.Entries {
			if err := removeAll(ctx, f, e.Attr.Ino, &l.Entries[i]); err != nil {
				return err
			}
		}
	}
}
