package bulk

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs"
)

// The name of a work directory begins with WorkPrefix, and its attribute CheckpointXattr has the progress.
const (
	WorkPrefix      = ".dfs-"
	CheckpointXattr = "trusted.dfs.checkpoint"
)

// WorkEntry is a file or directory in a work directory. Ino points to where its number is stored.
type WorkEntry struct {
	Name string
	Type fs.FileType
	Ino  *fs.Ino
}

// CreateWorkDir allocates inode numbers for a work directory and its entries, and returns the
// operations that create them. Only root can enter the directory. Files in it inherit no ACL and no
// group, and do not go to the trash.
func CreateWorkDir(ctx context.Context, f *vfs.FS, name fs.Name, entries []WorkEntry, at fs.Time) (fs.Ino, []fs.Op, error) {
	dir, err := f.NewIno(ctx)
	if err != nil {
		return 0, nil, err
	}
	ops := []fs.Op{&fs.Create{Parent: name.Dir, Name: name.Name, Ino: dir, Type: fs.TypeDir, Time: at},
		&fs.Removexattr{Ino: dir, Name: fs.XattrACLDefault, Time: at},
		&fs.Setattr{Ino: dir, Set: fs.SetMode, Mode: 0o700, Time: at},
		&fs.Setxattr{Ino: dir, Name: fs.XattrTrash, Value: []byte(fs.TrashOff), Time: at}}
	for _, e := range entries {
		if *e.Ino, err = f.NewIno(ctx); err != nil {
			return 0, nil, err
		}
		ops = append(ops, &fs.Create{Parent: dir, Name: e.Name, Ino: *e.Ino, Type: e.Type, Mode: 0o700, Time: at})
	}
	return dir, ops, nil
}

// FindEntries looks up the inode numbers of the entries of an existing work directory.
func FindEntries(ctx context.Context, f *vfs.FS, dir fs.Ino, entries []WorkEntry) error {
	for _, e := range entries {
		a, err := f.Lookup(ctx, dir, e.Name)
		if err != nil {
			return err
		}
		*e.Ino = a.Ino
	}
	return nil
}

// RemoveEntries returns the operations that remove the entries of a work directory.
func RemoveEntries(dir fs.Ino, entries []WorkEntry, at fs.Time) (ops []fs.Op) {
	for _, e := range entries {
		if e.Type == fs.TypeDir {
			ops = append(ops, &fs.Rmdir{Parent: dir, Name: e.Name, Time: at})
		} else {
			ops = append(ops, &fs.Unlink{Parent: dir, Name: e.Name, Time: at})
		}
	}
	return ops
}

// Commit makes operations durable if a work directory still has the Version of guard, and updates
// guard from the result of the last one. With Version 0, the operations create it.
func Commit(ctx context.Context, f *vfs.FS, guard *vfs.Guard, ops []fs.Op) error {
	if err := f.Gate().PassOwn(ctx, uint64(len(ops)), 0, 0); err != nil {
		return err
	}
	var guards vfs.Guards
	if guard.Version != 0 {
		guards = vfs.Guards{*guard}
	}
	r, err := f.Transact(ctx, guards, ops...)
	if err != nil {
		return err
	}
	guard.Version = r.Attr.Version
	return f.Sync(ctx)
}
