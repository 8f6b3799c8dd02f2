package vfs

import (
	"cmp"
	"context"
	"fmt"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs/writeback"
)

// Write writes p at off, or with O_APPEND at the end of the file, into memory. Fsync makes it
// durable. If too much is unflushed, Write waits. It returns the number of bytes written, with an
// error only if that is less than len(p). Errors: ErrFileTooBig; ErrQuota and ErrNoSpace if there
// is no space; ErrUnavailable if nothing can be flushed any more.
func (h *Handle) Write(ctx context.Context, p []byte, off uint64) (int, error) {
	return h.write(ctx, p, off, h.appends(), false)
}

// WriteKillPriv is Write for a caller that has no right to keep the file's set-id bits. This mount
// shows the file without them at once, and others when they see the data.
func (h *Handle) WriteKillPriv(ctx context.Context, p []byte, off uint64) (int, error) {
	return h.write(ctx, p, off, h.appends(), true)
}

func (h *Handle) write(ctx context.Context, p []byte, off uint64, appends, killPriv bool) (int, error) {
	ctx, err := h.beginWrite(ctx)
	if err != nil {
		return 0, err
	}
	removes := writeback.Capabilities
	if killPriv || h.f.Squash().On() {
		removes |= writeback.SetID
	}
	if h.flags&OpenUncached != 0 && !appends { // only the holder of the lease knows where the file ends
		return h.n.WriteUncached(ctx, p, off, removes)
	}
	return h.n.Write(ctx, p, off, appends, removes)
}

func (h *Handle) appends() bool { return h.flags&syscall.O_APPEND != 0 }

// beginWrite begins a request that changes the file. The request gets its origin first: a handle
// that is usable afterwards has lost no lock with an earlier session.
func (h *Handle) beginWrite(ctx context.Context) (context.Context, error) {
	ctx, err := h.f.writer.BeginChange(ctx)
	if err = cmp.Or(err, h.canWrite()); err != nil {
		return ctx, err
	}
	return ctx, h.f.writer.PermitWrite(ctx, h.Ino())
}

func (h *Handle) canWrite() error {
	if err := h.f.client.MayChange(); err != nil {
		return err
	}
	if !h.writable() {
		return fmt.Errorf("the handle was opened for reading: %w", fs.ErrInvalid)
	}
	return h.usable()
}

// lockForChange acquires the handle's file for a change that the leader may decide, and takes the
// operation locks of this file and of source, which may be the same. The caller must call done.
func (h *Handle) lockForChange(ctx context.Context, source *writeback.Inode) (done func(), err error) {
	release, err := h.acquireWith(ctx, source.Ino())
	if err != nil {
		return nil, fs.StaleIfGone(err)
	}
	unlock, err := writeback.LockBoth(ctx, h.n, source)
	if err != nil {
		release()
		return nil, err
	}
	return func() { unlock(); release() }, nil
}

// acquireWith acquires the handle's file at a moment when the mount has a lease on source, too. So of
// mounts that copy each other's files, not all can wait for the source while they keep their target.
func (h *Handle) acquireWith(ctx context.Context, source fs.Ino) (done func(), err error) {
	c := h.f.client
	if source != h.Ino() {
		if _, err := c.Getattr(ctx, source); err != nil { // usually brings a shared lease
			return nil, err
		}
	}
	if done, _, err = c.Acquire(ctx, h.Ino()); err != nil || source == h.Ino() || h.f.cache.Holds(source, fs.LeaseShared) {
		return done, err
	}
	done()
	done, _, err = c.Acquire(ctx, h.Ino(), source)
	return done, err
}

// Flush is close(2) of one descriptor. Other mounts see what was written before. It is durable a
// moment later, or when Fsync returns. Only with Config.CloseSync does Flush wait.
// It reports a late error that this handle has not reported yet.
// It never clears the error: Fsync, Rename or Link reports it again.
func (h *Handle) Flush(ctx context.Context) error {
	h.f.locks.DescriptorClosed(&h.locks)
	switch {
	case !h.writable():
		return nil
	case h.released.Load():
		return fs.ErrClosed
	case h.f.cfg.CloseSync, !h.f.cache.Holds(h.Ino(), fs.LeaseExclusive):
		return h.flushOwn(ctx, h.lostAtClose)
	}
	return cmp.Or(h.lostAtClose(), h.LockLost())
}

// Fsync makes the file durable, whichever mount has written it, as fsync(2) does with what other
// processes have written. Attributes and data are committed together, so dataOnly makes no
// difference.
func (h *Handle) Fsync(ctx context.Context, dataOnly bool) error {
	return h.f.orJobError(ctx, h.fsync(ctx))
}

func (h *Handle) fsync(ctx context.Context) error {
	alone := h.f.cache.IsUnreleased(h.Ino()) // then no other mount has unflushed data of it
	if err := h.flushOwn(ctx, h.Lost); err != nil {
		return err
	}
	if alone {
		return nil
	}
	// To reply, the leader has the other mounts flush theirs.
	if _, err := h.n.Refresh(ctx); err != nil {
		return fmt.Errorf("fsync inode %d: %w", h.Ino(), fs.UnavailableIfUnknown(err))
	}
	return nil
}

// flushOwn makes durable what this mount has written to the file.
func (h *Handle) flushOwn(ctx context.Context, lost func() error) error {
	if h.released.Load() {
		return fs.ErrClosed
	}
	flushed := h.n.Flush(ctx)
	if err := cmp.Or(lost(), h.LockLost(), flushed); err != nil {
		return err
	}
	return h.n.AwaitStrayPages(ctx)
}

// Lost returns an error, once, if something written to the file could not be flushed and is lost.
func (h *Handle) Lost() error { return h.aboutLoss(h.n.LateError(&h.errs)) }

// PeekLost returns the same error as Lost, but does not mark it as reported.
func (h *Handle) PeekLost() error { return h.aboutLoss(h.f.writer.Losses().Peek(h.Ino(), &h.errs)) }

// HasLosses reports whether the mount has a record of lost changes for a file.
func (f *FS) HasLosses(ino fs.Ino) bool { return f.writer.Losses().Has(ino) }

func (h *Handle) lostAtClose() error { return h.aboutLoss(h.n.CloseError(&h.errs)) }

func (h *Handle) aboutLoss(err error) error {
	if err != nil {
		return fmt.Errorf("earlier writes to inode %d are lost: %w", h.Ino(), err)
	}
	return nil
}

// DirectChanges returns how many changes the mount has left to the leader because their inodes were
// contended.
func (f *FS) DirectChanges() uint64 { return f.cache.Contention().DirectChanges.Load() }
