package vfs

import (
	"context"

	"dfs/fs"
)

// OnLoss has fn called for each file or directory with changes that are lost, although their calls
// had returned. fn may be called several times for one loss. It must neither block nor call f.
func (f *FS) OnLoss(fn func(ino fs.Ino, err error)) { f.writer.OnLoss(fn) }

// Commit is Sync that does not report earlier losses, so the next Sync still does.
func (f *FS) Commit(ctx context.Context) error { return f.writer.Commit(ctx) }
