package restore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"strings"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Target says where a backup, or a part of it, goes.
type Target struct {
	fs       *vfs.FS
	from, to string // clean paths in the backup and in the filesystem
	// parent is the deepest directory above the destination that existed when the restore began.
	// It contains the work directory.
	parent     fs.Ino
	parentPath string
	// missing is the rest of the destination's path below parent, name by name.
	// All but the last are directories to be
	// restored, without their other entries.
	missing []string
	work    *workDir // of an earlier attempt, or nil
}

func splitPath(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r == '/' })
}

// FindTarget looks where a path of a backup would go, and for an earlier attempt. It changes nothing.
// to may be empty for the same path.
func FindTarget(ctx context.Context, f *vfs.FS, from, to string) (t *Target, err error) {
	t = &Target{fs: f, from: path.Clean("/" + from), to: path.Clean("/" + cmp.Or(to, from)), parent: f.Root(), parentPath: "/"}
	if t.isWhole() {
		if t.work, err = t.findWork(ctx); err != nil || t.work != nil {
			return t, err
		}
		return t, requireEmpty(ctx, f)
	}
	if strings.HasPrefix(t.to+"/", "/"+fs.StatusDir+"/") {
		return nil, fmt.Errorf("restore to %s: mounts show their status there; name another path with --to: %w",
			t.to, fs.ErrInvalid)
	}
	for t.missing = splitPath(t.to); len(t.missing) > 0; t.missing = t.missing[1:] {
		if t.work, err = t.findWork(ctx); err != nil || t.work != nil {
			return t, err
		}
		a, err := f.Lookup(ctx, t.parent, t.missing[0])
		switch {
		case errors.Is(err, fs.ErrNotExist) && len(t.missing) > 1 && t.from != t.to:
			return nil, fmt.Errorf("restore to %s: create the directory %s first: %w", t.to, path.Dir(t.to), err)
		case errors.Is(err, fs.ErrNotExist):
			return t, nil
		case err != nil:
			return nil, fmt.Errorf("restore to %s: %w", t.to, err)
		case len(t.missing) > 1 && !a.IsDir():
			return nil, fmt.Errorf("restore to %s: %q is not a directory, and symlinks are not followed: %w",
				t.to, t.missing[0], fs.ErrNotDir)
		}
		t.parent, t.parentPath = a.Ino, path.Join(t.parentPath, t.missing[0])
	}
	return nil, fmt.Errorf("restore to %s: move it away first, or name a new path with --to: %w", t.to, fs.ErrExist)
}

func requireEmpty(ctx context.Context, f *vfs.FS) error {
	l, err := f.List(ctx, f.Root(), 0, 1)
	if err == nil && len(l.Entries) > 0 {
		err = fmt.Errorf("the filesystem contains %q, and has no unfinished restore of everything: check --addr, "+
			"restore into a new cluster, or restore a part with --path: %w", l.Entries[0].Name, fs.ErrNotEmpty)
	}
	return err
}

func (t *Target) isWhole() bool { return t.from == "/" && t.to == "/" }

// id is the same for all attempts of one command.
func (t *Target) id() string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(t.from+"\x00"+t.to))) }

func (t *Target) workName() string { return workPrefix + t.id() }

// WorkPath returns the path of the work directory.
func (t *Target) WorkPath() string { return path.Join(t.parentPath, t.workName()) }

// Unfinished returns the name of the backup that an earlier attempt has begun to restore, or "".
func (t *Target) Unfinished() string {
	if t.work == nil {
		return ""
	}
	return t.work.Origin.Backup
}

// restoredAs returns the path in the filesystem of a directory of the backup, or "" if it is not
// restored.
func (t *Target) restoredAs(dir string) string {
	if dir == t.from || strings.HasPrefix(dir, strings.TrimSuffix(t.from, "/")+"/") {
		return path.Join(t.to, dir[len(t.from):])
	}
	for above, n := t.from, len(t.missing); n > 1; n-- {
		if above = path.Dir(above); above == dir {
			return dir
		}
	}
	return ""
}
