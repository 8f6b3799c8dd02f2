package vfs

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/state"
)

// changesDirRights reports whether an operation changes the rights of a directory.
func (f *FS) changesDirRights(ctx context.Context, op fs.Op) bool {
	ino := state.ChangesRightsOf(op)
	if ino == 0 {
		return false
	}
	a, ok := f.cache.Cached(ino)
	if !ok {
		a, _ = f.Getattr(ctx, ino) // the operation reports an error
	}
	return a.IsDir()
}

// setDirRights runs such an operation. The leader may wait for other mounts, so the operation
// must not keep its lease for longer than Writer.Do does.
func (f *FS) setDirRights(ctx context.Context, dir fs.Ino, op fs.Op) (fs.Attr, error) {
	wasOpen, atimes := f.isOpenToRoot(ctx, dir), f.atimes.View()
	r, err := writeback.Last(f.writer.Do(ctx, op))
	if wasOpen && !f.isOpenToRoot(ctx, dir) {
		f.cache.Kernel().DropNames()
	}
	atimes.Show(&r.Attr)
	return r.Attr, err
}
