package vfs

import (
	"context"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// lastAtimesMax bounds how long Close waits to send the last access times. If the cluster is gone
// they may be lost.
const lastAtimesMax = 2 * time.Second

// Accessed records that something was read through the handle, and puts the new access time into a,
// which the front end is about to answer with. Read does so itself. This is for reads that the
// kernel answers from its page cache.
func (h *Handle) Accessed(a *fs.Attr) {
	h.noteRead()
	h.f.atimes.Show(a)
}

// setsAtime reports whether reads through the handle change the atime, if the rule asks for that.
func (h *Handle) setsAtime() bool {
	return h.flags&syscall.O_NOATIME == 0 && h.flags&syscall.O_ACCMODE != syscall.O_WRONLY && h.f.setsAtimes()
}

func (h *Handle) noteRead() {
	if h.setsAtime() {
		h.f.noteRead(h.n.Attr())
	}
}

func (f *FS) setsAtimes() bool { return !f.cfg.NoAtime && !f.ReadOnly() }

// noteRead records that the content of an inode has just been read. a is what this mount knows of
// it.
func (f *FS) noteRead(a fs.Attr) {
	if !f.setsAtimes() || f.cfg.NoDirAtime && a.IsDir() {
		return
	}
	if f.isAtimeDue(&a) {
		f.atimes.Note(a, f.now())
	}
}

// isAtimeDue reports whether a read of an inode with these attributes changes the atime.
func (f *FS) isAtimeDue(a *fs.Attr) bool {
	return a.StaleAtime(f.now()) && f.cache.Flags(a.Ino)&fs.NoAtime == 0
}

// atimeLoop sends the recorded access times now and then, until ctx ends.
func (f *FS) atimeLoop(ctx context.Context) {
	retry.Every(ctx, max(f.cfg.FlushAge, time.Millisecond), func() { f.sendAtimes(ctx) })
}

// sendAtimes sends the recorded access times of inodes that have no unflushed data. What cannot be
// sent is lost: the next read records it again.
func (f *FS) sendAtimes(ctx context.Context) {
	select {
	case f.atimeTurn <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-f.atimeTurn }()
	ops := f.atimes.Take(func(ino fs.Ino) bool { // the data that was read must be durable first
		return f.writer.IsUnflushed(ino) || f.cache.Pending(ino) != nil
	})
	if ops == nil {
		return
	}
	defer f.atimes.Sent()
	results, err := f.writer.Do(ctx, ops...)
	if err != nil {
		f.cfg.Logger.Debug("access times are lost", "inodes", len(ops), "err", err)
	}
	for _, r := range results {
		f.view(r.Attr)
	}
}

// sendLastAtimes is sendAtimes for Close.
func (f *FS) sendLastAtimes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastAtimesMax)
	defer cancel()
	f.sendAtimes(ctx)
}
