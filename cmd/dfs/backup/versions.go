package backup

import (
	"context"
	"errors"

	"dfs/cmd/dfs/backup/internal/restore"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Version is what some successive backups have at a path.
type Version struct {
	First, Last string // names of backups
	File        *File  // nil: they do not have the path
	Err         error  // why one backup cannot be read
}

// Versions calls fn for the versions of a path in all backups, the oldest first. temp is as in
// RestoreConfig. A damaged or archived backup does not end the list.
func (r *Repository) Versions(ctx context.Context, path, temp string, fn func(Version) error) error {
	if err := r.requireKey(ctx); err != nil {
		return err
	}
	all, err := r.choose(ctx, "")
	if err != nil {
		return err
	}
	var open Version
	for i, b := range all {
		next, err := r.versionIn(ctx, b.Name, path, temp)
		if err != nil {
			return err
		}
		if i > 0 && open.equals(next) {
			open.Last = b.Name
			continue
		}
		if i > 0 {
			if err := fn(open); err != nil {
				return err
			}
		}
		open = next
	}
	return fn(open)
}

func (r *Repository) versionIn(ctx context.Context, backup, path, temp string) (Version, error) {
	v := Version{First: backup, Last: backup}
	err := r.withMetadata(ctx, backup, temp, func(from state.View) error {
		err := restore.List(ctx, from, backup, path, 0, func(f *File) error {
			v.File = f
			return nil
		})
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if isUnreadable(err) {
		v.Err, err = err, nil
	}
	return v, err
}

// equals ignores the access time. Each other change of a file sets its ctime.
func (v Version) equals(other Version) bool {
	if v.Err != nil || other.Err != nil || v.File == nil || other.File == nil {
		return v.Err == nil && other.Err == nil && v.File == other.File
	}
	a, b := &v.File.Attr, &other.File.Attr
	return a.Ino == b.Ino && a.Ctime == b.Ctime && a.Mtime == b.Mtime && a.Size == b.Size
}
