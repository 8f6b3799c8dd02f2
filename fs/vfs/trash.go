package vfs

import (
	"context"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// EmptyTrash asks the leader to purge a user's files that were deleted below a directory; see
// fs.EmptyTrash. fs.TrashState says when the leader has finished.
func (f *FS) EmptyTrash(ctx context.Context, dir fs.Ino, owner uint32) error {
	r, err := writeback.Last(f.writer.Do(ctx, &fs.EmptyTrash{Dir: dir, Owner: owner, Time: f.now()}))
	if err == nil {
		f.writer.ObserveChange(r.Attr)
	}
	return err
}
