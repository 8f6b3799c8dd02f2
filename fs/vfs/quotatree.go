package vfs

import (
	"context"

	"dfs/fs"
)

// MayHaveQuota reports whether a directory has a quota or a storage policy of its own, which would
// end with it. While a quota scan is under way, the answer may be true for other directories, too.
func (f *FS) MayHaveQuota(ctx context.Context, dir fs.Ino) (bool, error) {
	r, err := f.client.Reserve(ctx, &fs.Addition{Ino: dir}, fs.Return{}) // reserves nothing
	return r.Tree == dir || r.Counting, err
}
