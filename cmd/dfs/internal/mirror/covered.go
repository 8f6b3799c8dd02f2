package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"dfs/cmd/dfs/backup"
	"dfs/fs"
	"dfs/fs/vfs"
)

// ErrCovered says that the mirror's root has an entry fs.StatusDir, which is an ordinary name in a
// directory of the source. The mirror must keep the name, because deltas find files by their paths.
var ErrCovered = errors.New("all files are copied, but mounts of the mirror show their status in the place of /" +
	fs.StatusDir + "; rename it in the source, or a promotion gives it another name")

// CheckCovered returns ErrCovered if it applies.
func (c *Cluster) CheckCovered(ctx context.Context) error {
	_, err := c.Data.Reader().Lookup(ctx, fs.RootIno, fs.StatusDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, ErrCovered)
}

// Uncover renames such an entry in a cluster that has been promoted.
func (p *Process) Uncover(ctx context.Context, c *Cluster) (renamed bool, err error) {
	if err := c.CheckCovered(ctx); !errors.Is(err, ErrCovered) {
		return false, err
	}
	name := fs.StatusDir + "-" + backup.NameAt(now().Std())
	err = c.Mount(ctx, "dfs (renames "+fs.StatusDir+")", func(f *vfs.FS) error {
		if err := f.Rename(ctx, f.Root(), fs.StatusDir, f.Root(), name, fs.RenameNoReplace); err != nil {
			return err
		}
		return f.Sync(ctx)
	})
	if err != nil {
		return false, fmt.Errorf("the cluster is promoted, but mounts hide /%s; the same command tries again to rename it: %w",
			fs.StatusDir, err)
	}
	p.Logger.Warn("Renamed an entry whose name is reserved in the root", "from", "/"+fs.StatusDir, "to", "/"+name)
	return true, nil
}
