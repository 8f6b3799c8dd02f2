package vfs

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/session"
)

// Caller says for whom something is created.
type Caller struct {
	UID, GID uint32
	Umask    uint32 // see fs.Create
}

// Handle is an open regular file. Its methods may be called from any goroutine. Release is called
// once, as the last one.
type Handle struct {
	f     *FS
	n     *inode
	flags uint32 // as open(2) has them
	ahead blobcache.ReadAhead

	released atomic.Bool
	lockLost atomic.Bool // see LockLost
	mu       sync.Mutex
	errsAt   uint64 // late errors before this one have been reported
}

// Ino returns the inode that the handle is open on.
func (h *Handle) Ino() fs.Ino { return h.n.ino }

func (h *Handle) writable() bool { return h.flags&syscall.O_ACCMODE != syscall.O_RDONLY }

// OpenIfUsed is a flag for Open, besides those of open(2). If the file was removed and is not open,
// on any mount, Open returns ErrNotExist. Without it, Open succeeds until the cluster has deleted
// the file: a program that has found the name a moment ago may have the file.
const OpenIfUsed = 1 << 31

// OpenNoReadAhead is another flag for Open. The reader knows what it needs, so nothing is read ahead.
const OpenNoReadAhead = 1 << 30

// Open opens a regular file. Of the flags of open(2), the access mode, O_APPEND, O_TRUNC and
// O_NOATIME count. keepCache reports that nobody has changed the file since the last Open on
// this mount, so pages that the kernel cached then are still right. It is false if the first read
// must change the atime, because the kernel may not tell of reads of cached pages. Errors:
// ErrNotExist, ErrIsDir, ErrInvalid for other types, ErrReadOnly,
// ErrPermission if flags of the file forbid it.
func (f *FS) Open(ctx context.Context, ino fs.Ino, flags uint32) (a fs.Attr, h *Handle, keepCache bool, err error) {
	h = &Handle{f: f, flags: flags}
	truncate := flags&syscall.O_TRUNC != 0
	if f.ReadOnly() && (h.writable() || truncate) {
		return fs.Attr{}, nil, false, fs.ErrReadOnly
	}
	h.n, a, err = f.holdIf(ctx, ino, flags&OpenIfUsed != 0)
	if err != nil {
		return fs.Attr{}, nil, false, fmt.Errorf("open inode %d: %w", ino, err)
	}
	h.start()
	if err = openable(a); err == nil && (h.writable() || truncate) {
		err = f.leases.mayWrite(ino, h.appends() && !truncate)
	}
	if err == nil && truncate {
		a, err = f.Setattr(ctx, ino, fs.Setattr{Set: fs.SetSize})
	}
	if err != nil {
		h.Release()
		return fs.Attr{}, nil, false, fmt.Errorf("open inode %d: %w", ino, err)
	}
	f.atimes.Show(&a)
	keepCache = f.leases.keepCache(a) // always called: it notes the open
	return a, h, keepCache && (h.writable() || !h.setsAtime() || !f.isAtimeDue(&a)), nil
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

// hold pins an inode and returns its attributes. unhold is its opposite.
func (f *FS) hold(ctx context.Context, ino fs.Ino) (*inode, fs.Attr, error) {
	return f.holdIf(ctx, ino, false)
}

// holdIf is hold. If used is true, it fails for a removed file that is not open; see OpenIfUsed.
func (f *FS) holdIf(ctx context.Context, ino fs.Ino, used bool) (*inode, fs.Attr, error) {
	if f.tasks.isStopped() {
		return nil, fs.Attr{}, fs.ErrClosed
	}
	if a, ok := f.holdLeased(ino); ok {
		n := f.table.get(ino)
		return n, n.observe(f, a), nil
	}
	short, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	first := used && !f.pins.IsHeld(ino)
	if err := f.pins.Hold(short, ino); err != nil {
		return nil, fs.Attr{}, fs.Unavailable(err)
	}
	a, err := f.bounded(ctx, func(ctx context.Context) (fs.Attr, error) { return f.pin(ctx, ino, first) })
	if err != nil {
		f.pins.Release(ino)
		return nil, fs.Attr{}, err
	}
	n := f.table.get(ino)
	return n, n.observe(f, a), nil
}

// holdLeased pins an inode without asking the leader. That is safe under a lease: before this mount
// releases the lease, it tells the leader about the pin. The pin is registered first, so that a
// release that starts from now on includes it.
func (f *FS) holdLeased(ino fs.Ino) (fs.Attr, bool) {
	if a, _, ok := f.leases.attr(ino); !ok || a.Nlink == 0 || !f.pins.HoldUnreported(ino) {
		return fs.Attr{}, false
	}
	a, _, ok := f.leases.attr(ino) // the lease may have been released in between
	if !ok || a.Nlink == 0 {
		f.pins.Release(ino)
		return fs.Attr{}, false
	}
	return a, true
}

func (f *FS) unhold(n *inode) {
	f.pins.Release(n.ino)
	f.table.release(n)
}

// pin has the leader keep the inode until it is unpinned. If the session turns out to be fenced, it
// tries again: the next session pins what is in use here, and this call finds out whether that
// worked. first is LeaseCall.FirstOpen.
func (f *FS) pin(ctx context.Context, ino fs.Ino, first bool) (fs.Attr, error) {
	return inSession(ctx, f, func(r *session.Session) (a fs.Attr, err error) {
		if err := f.commitJournal(ctx, ino); err != nil {
			return a, err
		}
		_, err = f.bounded(ctx, func(ctx context.Context) (fs.Attr, error) {
			answer, _, err := callUnder(ctx, f, r, fs.LeaseCall{Want: fs.LeaseShared, FirstOpen: first},
				func(ctx context.Context) (fs.Attr, error) { return f.meta.Pin(ctx, r.Session, ino) },
				func(answer fs.Attr, err error) { a = f.leases.newest(answer) })
			return answer, err
		})
		if err == nil {
			f.pins.Reported(ino)
		}
		return a, err
	})
}

// start registers h with its inode.
func (h *Handle) start() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	h.n.handles++
	if h.writable() {
		h.n.writers++
	}
	h.errsAt = h.n.errs.start()
}

// keepCache is called when a file is opened that has the attributes a. It reports whether the kernel
// may keep the pages that it has of the file: nobody has changed the file since the last open, this
// mount included. Others cannot under the lease, and each change sets the ctime.
func (l *leases) keepCache(a fs.Attr) (keep bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.usable(a.Ino); k != nil {
		keep, k.opened = k.opened == a.Ctime, a.Ctime
	}
	return keep
}

// Release closes the handle. Unflushed data is flushed in the background; errors of that are only
// logged.
func (h *Handle) Release() {
	if h.released.Swap(true) {
		return
	}
	n := h.n
	n.mu.Lock()
	n.handles--
	if h.writable() {
		n.writers--
	}
	n.discardIfOrphan(h.f)
	last, a := n.handles == 0, n.attr
	n.mu.Unlock()
	h.f.releaseLocks(h)
	if last && a.Ino != 0 {
		h.f.releaseOrphan(&a)
	}
	h.f.unhold(n)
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
	return h.n.usable()
}

// Read fills p from off on and returns the number of bytes. It is less than len(p) only at the end
// of the file.
func (h *Handle) Read(ctx context.Context, p []byte, off uint64) (int, error) {
	if err := h.usable(); err != nil {
		return 0, err
	}
	if _, err := h.f.refresh(ctx, h.n); err != nil {
		return 0, fmt.Errorf("read inode %d: %w", h.n.ino, err)
	}
	ctx, cancel := lazycontext.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	return h.read(ctx, p, off, nil)
}

// read is Read once the attributes are known.
func (h *Handle) read(ctx context.Context, p []byte, off uint64, l *lender) (int, error) {
	k, err := h.n.read(ctx, h.f, p, off, l)
	if err != nil {
		return 0, fmt.Errorf("read inode %d at %d: %w", h.n.ino, off, fs.Unavailable(err))
	}
	h.noteRead()
	if k > 0 && h.flags&OpenNoReadAhead == 0 {
		h.n.readAhead(h.f, &h.ahead, off, uint64(k))
	}
	return k, nil
}

// refresh returns the attributes of an open inode, from what a lease covers or from the leader.
func (f *FS) refresh(ctx context.Context, n *inode) (fs.Attr, error) {
	a, _, ok := f.leases.attr(n.ino)
	if !ok {
		var err error
		if a, _, err = f.getattrAtLeader(ctx, n.ino); err != nil {
			return fs.Attr{}, staleIfGone(err)
		}
	}
	return n.observe(f, a), nil
}

// Flush is close(2) of one descriptor. Other mounts see what was written before. It is durable a
// moment later, or when Fsync returns. Flush waits for nothing, and reports a late error that this
// handle has not reported yet.
func (h *Handle) Flush(ctx context.Context) error {
	switch {
	case !h.writable():
		return nil
	case h.released.Load():
		return fs.ErrClosed
	case !h.f.leases.holds(h.n.ino, fs.LeaseExclusive):
		return h.flushed(ctx)
	}
	return h.Lost()
}

// Fsync makes the file durable, whichever mount has written it, as fsync(2) does with what other
// processes have written. Attributes and data are committed together, so dataOnly makes no
// difference.
func (h *Handle) Fsync(ctx context.Context, dataOnly bool) error {
	alone := h.f.leases.isUnreleased(h.n.ino) // then no other mount has unflushed data of it
	if err := h.flushed(ctx); err != nil {
		return err
	}
	// flushLoop offloads only files without unflushed data. It would rarely find a file in that
	// state if a program writes and syncs it all the time.
	if h.f.offloads.isFull(h.n.ino) {
		short, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
		defer cancel()
		h.f.offload(short, []fs.Ino{h.n.ino})
	}
	if alone {
		return nil
	}
	// To answer, the leader has the other mounts flush theirs.
	if _, err := h.f.refresh(ctx, h.n); err != nil {
		return fmt.Errorf("fsync inode %d: %w", h.n.ino, fs.Unavailable(err))
	}
	return nil
}

// flushed makes durable what this mount has written to the file.
func (h *Handle) flushed(ctx context.Context) error {
	if h.released.Load() {
		return fs.ErrClosed
	}
	waited := h.n.flushed(ctx, h.f)
	if err := h.Lost(); err != nil {
		return err
	}
	if err := h.LockLost(); err != nil {
		return err
	}
	if waited == nil {
		waited = h.f.awaitStrayPages(ctx, h.n)
	}
	return waited
}

// awaitStrayPages waits until no other mount caches pages that a mapping has replaced.
func (f *FS) awaitStrayPages(ctx context.Context, n *inode) error {
	n.mu.Lock()
	strayed := n.strayPages
	n.strayPages = false
	n.mu.Unlock()
	if !strayed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.OpTimeout)
	defer cancel()
	done, err := f.acquireOne(ctx, n.ino)
	if err == nil {
		done()
		return nil
	}
	n.mu.Lock()
	n.strayPages = true
	n.mu.Unlock()
	return fmt.Errorf("wait for others to drop what was mapped: %w", staleIfGone(err))
}

func (h *Handle) lateError() error { return h.n.lateError(&h.mu, &h.errsAt) }

// lateError returns an error that a handle has not reported yet. mu guards at, which counts the
// errors reported so far.
func (n *inode) lateError(mu *sync.Mutex, at *uint64) error {
	mu.Lock()
	defer mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.errs.check(at)
}
