package access

import (
	"context"

	"dfs/fs"
)

// EmptyOwnTrash asks the cluster to purge the user's files that were deleted below a directory; see
// fs.EmptyTrash. The user needs no permission for the directory, because no other file is affected.
func (t *Tree) EmptyOwnTrash(ctx context.Context, dir *fs.Attr) error {
	switch {
	case t.ReadOnly || IsPast(dir.Ino):
		return fs.ErrReadOnly
	case !dir.IsDir():
		return fs.ErrNotDir
	}
	return t.FS.EmptyTrash(ctx, dir.Ino, t.User.UID)
}
