package vfs

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/state"
)

// dirWithNewRights returns the directory whose rights an operation changes, if there is one.
func (at attributes) dirWithNewRights(ctx context.Context, op fs.Op) (dir fs.Attr, ok bool) {
	ino := state.ChangesRightsOf(op)
	if ino == 0 {
		return dir, false
	}
	if dir, ok = at.cache.Cached(ino); !ok {
		dir, _ = at.Getattr(ctx, ino) // the operation reports an error
	}
	return dir, dir.IsDir()
}

// changeDirRights runs such an operation. The leader may wait for other mounts, so the operation
// must not keep its lease for longer than Writer.Do does.
func (at attributes) changeDirRights(ctx context.Context, dir fs.Attr, op fs.Op) (fs.Attr, error) {
	r, err := writeback.Last(at.writer.Do(ctx, op))
	if dir.Mode&everybodySearches == everybodySearches && at.hidesFromRoot(dir.Ino) {
		at.cache.Kernel().DropNames()
	}
	at.atimes.Show(&r.Attr)
	return r.Attr, err
}
