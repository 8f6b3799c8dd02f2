package writeback

import (
	"context"
	"errors"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/internal/losses"
)

// This file connects inodes with the table of losses.

// ErrorCursor records which losses of an inode a handle has reported.
type ErrorCursor = losses.Cursor

// NewCursor returns the cursor for a new handle.
func (n *Inode) NewCursor() ErrorCursor { return n.w.losses.Open(n.ino) }

// LateError returns the error that lost changes after their calls had returned, once for each
// cursor. Several goroutines may share a cursor.
func (n *Inode) LateError(c *ErrorCursor) error { return n.w.losses.ForFsync(n.ino, c) }

// CloseError is LateError for close(2). A later fsync, rename or link still fails.
func (n *Inode) CloseError(c *ErrorCursor) error { return n.w.losses.ForClose(n.ino, c) }

// AnyIncomplete reports whether a file has lost data, and no call has reported that.
func (sh *shared) AnyIncomplete() bool { return sh.losses.AnyIncomplete() }

// OnLoss implements vfs.FS.OnLoss.
func (sh *shared) OnLoss(fn func(fs.Ino, error)) { sh.losses.OnLoss(fn) }

// Losses returns the mount's table.
func (sh *shared) Losses() *losses.Table { return sh.losses }

// reportLoss records that data or attributes of the file are lost; mu is held.
func (n *Inode) reportLoss(err error, ofData bool) {
	if ofData {
		n.refusal = nil
	}
	if ofData && n.hadStores && isRefusal(err) {
		n.refusal = err
	}
	if ofData && n.hadStores && n.w.cfg.LostStores != nil {
		n.w.cfg.LostStores(n.ino)
	}
	n.w.cache.Kernel().DropAttr(n.ino) // it may have the size and the times of the lost changes
	n.lastLoss.Store(&err)
	n.w.losses.Record(n.ino, kindOfLoss(ofData), err)
}

func kindOfLoss(ofData bool) losses.Kind {
	if ofData {
		return losses.OfData
	}
	return losses.OfMetadata
}

// LoseStores records that the mount has refused pages of a mapping. The kernel does not send them again.
func (n *Inode) LoseStores(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hadStores = true
	n.reportLoss(err, true)
}

// isRefusal reports whether err is a verdict on one file, and says nothing about the rest of the
// mount.
func isRefusal(err error) bool {
	code := fs.CodeOf(err)
	return code == fs.CodeQuota || code == fs.CodeNoSpace || code == fs.CodeAccess || code == fs.CodePermission
}

// StoreRefusal returns the cause of the file's last loss of data, if that was a refusal of stores.
func (n *Inode) StoreRefusal() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.refusal
}

// pruneMin is the number of inodes with losses from which on the mount looks for deleted ones.
const pruneMin = 1024

// PruneLoop removes deleted files from the table of losses whenever that has doubled, until ctx ends.
func (w *Writer) PruneLoop(ctx context.Context) {
	limit := pruneMin
	retry.Every(ctx, time.Minute, func() {
		if inos := w.losses.Inodes(); len(inos) >= limit {
			for _, ino := range inos {
				w.pruneIfDeleted(ctx, ino)
			}
			limit = max(pruneMin, 2*len(w.losses.Inodes()))
		}
	})
}

func (w *Writer) pruneIfDeleted(ctx context.Context, ino fs.Ino) {
	defer w.Use(ino).Release()
	if _, _, err := w.client.FetchAttr(ctx, ino); errors.Is(err, fs.ErrNotExist) {
		w.losses.Deleted(ino)
	}
}
