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
// which the front end is about to return. Read does so itself. This is for reads that the
// kernel serves from its page cache.
func (h *Handle) Accessed(a *fs.Attr) {
	atimes := h.f.atimes.View()
	h.noteRead()
	atimes.Show(a)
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

// atimeUpdater records reads, and sends their access times to the leader.
type atimeUpdater struct {
	*engine
	sending chan struct{} // held while access times are sent
}

func (u atimeUpdater) setsAtimes() bool { return !u.cfg.NoAtime && !u.client.ReadOnly() }

// noteRead records that the content of an inode has just been read. a is what this mount knows of
// it.
func (u atimeUpdater) noteRead(a fs.Attr) {
	if !u.setsAtimes() || u.cfg.NoDirAtime && a.IsDir() {
		return
	}
	if u.isAtimeDue(&a) {
		u.atimes.Note(a, u.now())
	}
}

// isAtimeDue reports whether a read of an inode with these attributes changes the atime.
func (u atimeUpdater) isAtimeDue(a *fs.Attr) bool {
	return a.StaleAtime(u.now()) && u.cache.Flags(a.Ino)&fs.NoAtime == 0
}

// atimeLoop sends the recorded access times now and then, until ctx ends.
func (u atimeUpdater) atimeLoop(ctx context.Context) {
	retry.Every(ctx, max(u.cfg.FlushAge, time.Millisecond), func() { u.sendAtimes(ctx) })
}

// sendAtimes sends the recorded access times of inodes that have no unflushed data. What cannot be
// sent is lost: the next read records it again.
func (u atimeUpdater) sendAtimes(ctx context.Context) {
	select {
	case u.sending <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-u.sending }()
	ops := u.atimes.Take(func(ino fs.Ino) bool { // the data that was read must be durable first
		return u.writer.IsUnflushed(ino) || u.cache.Pending(ino) != nil
	})
	if ops == nil {
		return
	}
	defer u.atimes.Sent()
	results, err := u.writer.Do(ctx, ops...)
	if err != nil {
		u.cfg.Logger.Debug("access times are lost", "inodes", len(ops), "err", err)
	}
	for _, r := range results {
		u.writer.ObserveAtime(r.Attr)
	}
}

func (u atimeUpdater) sendLastAtimes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastAtimesMax)
	defer cancel()
	u.sendAtimes(ctx)
}
