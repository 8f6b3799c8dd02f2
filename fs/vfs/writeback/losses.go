package writeback

import (
	"context"
	"errors"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/losses"
)

// This file connects inodes and requests with the table of losses.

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
func (n *Inode) reportLoss(err error, ofData bool, by losses.Authors) {
	if ofData {
		by = n.postponeBlame(err, by)
	}
	if ofData && n.hadStores && n.w.cfg.LostStores != nil {
		n.w.cfg.LostStores(n.ino)
	}
	n.w.cache.Kernel().DropAttr(n.ino) // it may have the size and the times of the lost changes
	n.lastLoss.Store(&err)
	n.w.losses.Record(n.ino, kindOfLoss(ofData), err, by)
}

func kindOfLoss(ofData bool) losses.Kind {
	if ofData {
		return losses.OfData
	}
	return losses.OfMetadata
}

// LoseStores records that the mount has refused pages of a mapping. The kernel does not send them again.
func (n *Inode) LoseStores(ctx context.Context, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hadStores = true
	n.reportLoss(err, true, losses.Authors{losses.JobOf(ctx)})
}

// BeginChange is client.BeginChange that also returns the error of JobError.
func (sh *shared) BeginChange(ctx context.Context) (context.Context, error) {
	ctx, err := sh.client.BeginChange(ctx)
	if err != nil {
		return ctx, err
	}
	return ctx, sh.JobError(ctx)
}

// JobError returns an error if the job of a request may change nothing, because it has lost changes.
func (sh *shared) JobError(ctx context.Context) error { return sh.askForJob(ctx, sh.losses.ForChange) }

// JobFsyncError returns an error for the first fsync of a job that has lost changes.
func (sh *shared) JobFsyncError(ctx context.Context) error {
	return sh.askForJob(ctx, sh.losses.ForJobFsync)
}

func (sh *shared) askForJob(ctx context.Context, report func(losses.Job) error) error {
	if losses.JobOf(ctx) == 0 {
		return nil
	}
	if sh.client.Session() == nil { // all losses of a session are recorded before the next one begins
		if _, err := client.Bounded(ctx, sh.client, sh.client.AwaitSession); err != nil {
			return err
		}
	}
	return report(losses.JobOf(ctx))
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
