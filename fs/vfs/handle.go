package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/locks"
	"dfs/fs/vfs/session"
	"dfs/fs/vfs/writeback"
)

// Handle is an open regular file. Its methods may be called from any goroutine. Release is called
// once, as the last one.
type Handle struct {
	f        *FS
	n        *writeback.Inode
	flags    uint32 // as open(2) has them
	ahead    blobcache.ReadAhead
	locks    locks.Handle
	errs     writeback.ErrorCursor
	released atomic.Bool
	// lockLosses is the mount's count of lost locks when the open began.
	lockLosses uint64
	record     *ledger.Handle // nil until Keep
	failed     atomic.Bool    // stores to a mapping are lost, or data or locks under an earlier process
}

// Ino returns the inode that the handle is open on.
func (h *Handle) Ino() fs.Ino { return h.n.Ino() }

func (h *Handle) writable() bool { return isWritable(h.flags) }

func isWritable(flags uint32) bool { return flags&syscall.O_ACCMODE != syscall.O_RDONLY }

// OpenIfUsed is a flag for Open, besides those of open(2). If the file was removed and is not open,
// on any mount, Open returns ErrNotExist. Without it, Open succeeds until the cluster has deleted
// the file: a program that has found the name a moment ago may have the file, unless
// unflushed data of it was dropped.
const OpenIfUsed = 1 << 31

// OpenNoReadAhead is another flag for Open. The reader knows what it needs, so nothing is read
// ahead.
const OpenNoReadAhead = 1 << 30

// OpenUncached is a flag for Open and Create. The front end caches nothing that it writes through
// the handle. So a write needs no lease, and goes to the cluster at once if the file is contended.
const OpenUncached = 1 << 29

// OpenKillPriv is a flag for Open. O_TRUNC then clears the file's set-id bits; see fs.Setattr.KillPriv.
const OpenKillPriv = 1 << 28

// Open opens a regular file. Of the flags of open(2), the access mode, O_APPEND, O_TRUNC and
// O_NOATIME count. keepCache reports that nobody has changed the file since the last Open on
// this mount, so pages that the kernel cached then are still right. It is false if the first read
// must change the atime, because the kernel may not tell of reads of cached pages. Errors:
// ErrNotExist, ErrIsDir, ErrInvalid for other types, ErrReadOnly,
// ErrPermission if flags of the file forbid it, ErrAccess if the Squash of the certificate does,
// ErrCorrupt if it has XattrDamaged.
func (f *FS) Open(ctx context.Context, ino fs.Ino, flags uint32) (a fs.Attr, h *Handle, keepCache bool, err error) {
	changes := isWritable(flags) || flags&syscall.O_TRUNC != 0
	if changes && f.ReadOnly() {
		return fs.Attr{}, nil, false, fs.ErrReadOnly
	}
	ctx, lockLosses, err := f.beginOpen(ctx)
	if err != nil {
		return fs.Attr{}, nil, false, fmt.Errorf("open inode %d: %w", ino, err)
	}
	atimes := f.atimes.View()
	n, a, errs, err := f.hold(ctx, ino, flags&OpenIfUsed != 0)
	if errors.Is(err, fs.ErrAccess) && session.OriginOf(ctx).MayChange() != nil {
		err = fs.ErrStale // a late delivery may have given the file another number, so the caller looks it up again
	}
	if err != nil {
		return fs.Attr{}, nil, false, fmt.Errorf("open inode %d: %w", ino, err)
	}
	h, truncate := f.newHandle(n, errs, flags, lockLosses), flags&syscall.O_TRUNC != 0
	if err = cmp.Or(n.CheckWhole(), openable(a)); err == nil {
		err = f.writer.PermitOpen(ctx, ino, permissionsFor(flags))
	}
	if err == nil && a.Mode == 0 {
		err = f.checkUndamaged(ctx, ino)
	}
	if err == nil && changes {
		err = f.mayWrite(ctx, ino, h.appends() && !truncate)
	}
	if err == nil && truncate {
		a, err = f.Setattr(ctx, ino, fs.Setattr{Set: fs.SetSize, KillPriv: flags&OpenKillPriv != 0})
	}
	if err != nil {
		h.Release()
		return fs.Attr{}, nil, false, fmt.Errorf("open inode %d: %w", ino, err)
	}
	if h.writable() && !truncate {
		f.cache.Contention().OpenedForUpdate(ino)
	}
	if flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		f.rescuer.logs.NoteOpened(ino)
	}
	atimes.Show(&a)
	keepCache = f.cache.Opened(a) // always called: it notes the open
	return a, h, keepCache && (h.writable() || !h.setsAtime() || !f.isAtimeDue(&a)), nil
}

// mayWrite returns ErrPermission if the flags of a file forbid writing to it.
func (f *FS) mayWrite(ctx context.Context, ino fs.Ino, appends bool) error {
	if f.cache.Holds(ino, fs.LeaseShared) {
		return f.cache.MayWrite(ino, appends)
	}
	flags, err := f.Flags(ctx, ino)
	if err == nil && (flags&fs.Immutable != 0 || flags&fs.AppendOnly != 0 && !appends) {
		err = fmt.Errorf("the file is immutable or append-only: %w", fs.ErrPermission)
	}
	return err
}

func openable(a fs.Attr) error {
	switch a.Type {
	case fs.TypeRegular:
		return nil
	case fs.TypeDir:
		return fs.ErrIsDir
	}
	return fs.ErrInvalid
}

// beginOpen begins a request that makes a handle, and returns Handle.lockLosses for it.
func (e *engine) beginOpen(ctx context.Context) (_ context.Context, lockLosses uint64, err error) {
	ctx = e.client.Begin(ctx)
	lockLosses = e.lockTable.Losses()
	return ctx, lockLosses, session.OriginOf(ctx).MayRead()
}

// newHandle returns a handle for an inode that is held.
func (f *FS) newHandle(n *writeback.Inode, errs writeback.ErrorCursor, flags uint32, lockLosses uint64) *Handle {
	n.Open(isWritable(flags))
	return &Handle{f: f, n: n, flags: flags, locks: locks.Handle{Inode: n}, errs: errs, lockLosses: lockLosses}
}

// Release closes the handle. Unflushed data is flushed in the background; errors of that are only
// logged.
func (h *Handle) Release() {
	if h.released.Swap(true) {
		return
	}
	h.n.Close(h.writable())
	h.locks.Record(nil)
	h.f.locks.Close(&h.locks)
	h.f.unkeep(h.record)
	h.n.Unpin()
	h.n.Release()
}

// hold pins an inode and returns its attributes. unhold is its opposite. For ifUsed, see
// OpenIfUsed. The cursor also reports what is lost during the call, such as the inode's creation.
func (e *engine) hold(ctx context.Context, ino fs.Ino, ifUsed bool) (n *writeback.Inode, a fs.Attr,
	errs writeback.ErrorCursor, err error) {
	if ifUsed {
		if err := e.writer.FlushIfDeleted(ctx, ino); err != nil {
			return nil, a, errs, err
		}
	}
	n = e.writer.Use(ino) // keeps the result of a flush that overtakes the reply
	errs = n.NewCursor()
	a, err = e.client.Hold(ctx, ino, ifUsed)
	if err != nil {
		n.Release()
		return nil, a, errs, err
	}
	return n, n.Show(a), errs, nil
}

func (e *engine) unhold(n *writeback.Inode) {
	e.client.Pins.Release(n.Ino())
	n.Release()
}

// usable returns an error if the handle is released, if it relies on a lock that is lost, or if its
// inode is gone.
func (h *Handle) usable() error {
	if h.released.Load() {
		return fs.ErrClosed
	}
	if err := h.LockLost(); err != nil {
		return err
	}
	return h.n.Usable()
}
