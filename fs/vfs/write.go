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
	ctx, err := h.f.client.BeginChange(ctx)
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

// DirectChanges returns how many changes the mount has left to the leader because their inodes were
// contended.
func (f *FS) DirectChanges() uint64 { return f.cache.Contention().DirectChanges.Load() }
