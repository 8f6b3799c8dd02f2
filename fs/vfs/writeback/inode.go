package writeback

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/vfs/internal/oplock"
	"dfs/fs/vfs/session"
)

// Inode is the mount's state of a file that is in use, apart from its cached records: unflushed
// changes and open handles. Its methods may be called from any goroutine.
type Inode struct {
	w       *Writer
	ino     fs.Ino
	op      oplock.Lock // the operation lock
	users   int         // guarded by inodeTable.usersMu
	unpaced int         // bytes written since keepPace has last counted; guarded by the operation lock

	partial atomic.Pointer[partialChange] // the latest, or nil; stored under the operation lock
	storing atomic.Pointer[chan struct{}] // closed when the latest write-back of pages has ended; likewise

	stalePages atomic.Bool // pages of a mapping were flushed, and other mounts may still cache the old ones

	fsyncs atomic.Int32 // how many calls of Fsync are running

	lastLoss atomic.Pointer[error] // each loss of data or attributes stores a new pointer

	mu sync.Mutex // never held during I/O
	changes
	handles int
	writers int // handles that may write
	logged  logged
	refusal error // see StoreRefusal
	// privateIn is the session that has created the file, as long as no other mount can know the file.
	privateIn *session.Session

	removed   bool // the removal of its last name is committed
	tracked   bool // something is unflushed, so the inode has one more user, a pin and a place in the dirty set
	gone      bool // the leader has deleted the inode
	hadStores bool // the kernel has written back pages of a mapping since the file was opened
}

// Ino returns the number of the inode.
func (n *Inode) Ino() fs.Ino { return n.ino }

// Lock takes the operation lock. A call that changes the file's content holds it, also during its
// requests to the leader. A flush holds it only while it packs the data.
func (n *Inode) Lock(ctx context.Context) error {
	if err := n.op.Lock(ctx); err != nil {
		return fmt.Errorf("inode %d is busy: %w", n.ino, fs.Unavailable(err))
	}
	return nil
}

// Unlock releases the operation lock.
func (n *Inode) Unlock() { n.op.Unlock() }

// LockBoth takes the operation locks of two inodes, which may be the same one. The lower number is
// locked first, so that two callers cannot block each other.
func LockBoth(ctx context.Context, a, b *Inode) (unlock func(), err error) {
	if a == b {
		return a.Unlock, a.Lock(ctx)
	}
	if a.ino > b.ino {
		a, b = b, a
	}
	if err := a.Lock(ctx); err != nil {
		return nil, err
	}
	if err := b.Lock(ctx); err != nil {
		a.Unlock()
		return nil, err
	}
	return func() { b.Unlock(); a.Unlock() }, nil
}

// Attr returns the last observed attributes, with all unflushed changes applied.
func (n *Inode) Attr() fs.Attr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mergedAttr()
}

// Observe records attributes from the leader or the cache, and returns the result of Attr.
func (n *Inode) Observe(a fs.Attr) fs.Attr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.observe(a)
	return n.mergedAttr()
}

// observe prefers the cached attributes, even to a higher Version. Those of the leader lack the
// operations in the journal. mu is held.
func (n *Inode) observe(a fs.Attr) {
	if cached, ok := n.w.cache.CachedOrJournaled(n.ino); ok {
		n.setAttr(cached)
	} else {
		n.keepIfNewest(a)
	}
}

// Refresh fetches and observes the current attributes. It returns ErrStale if the inode is deleted.
func (n *Inode) Refresh(ctx context.Context) (fs.Attr, error) {
	a, err := n.w.client.Getattr(ctx, n.ino)
	if err != nil {
		return fs.Attr{}, fs.StaleIfGone(err)
	}
	return n.Observe(a), nil
}

// observeCached observes the attributes in the cache, if there are any. It is called after a lease
// was acquired, because other mounts may have changed the file before.
func (n *Inode) observeCached() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.observe(n.attr)
}

// Missing describes the bytes of a read that Overlay could not supply.
type Missing struct {
	Ranges  []fs.Range // in order; the extents must supply them
	End     uint64     // the offset after the last unflushed byte of the file
	Version uint64     // the least Version that the extents must have
}

// Overlay copies the unflushed bytes at off into p. If they do not fill p, it calls rest, which
// must look up the extents. No flush finishes meanwhile, so each byte is found in memory or in the
// extents. rest must neither block nor use the inode.
func (n *Inode) Overlay(p []byte, off uint64, rest func(Missing)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := n.dirty.Overlay(p, off, []fs.Range{{From: off, To: off + uint64(len(p))}})
	for i := len(n.inFlight) - 1; i >= 0; i-- {
		left = n.inFlight[i].segs.Overlay(p, off, left)
	}
	if len(left) > 0 {
		rest(Missing{left, n.end(), n.attr.Version})
	}
}

// IsUnflushed reports whether data, or attributes that go with it, are not committed yet.
func (n *Inode) IsUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unflushed()
}

// updateTracked sets tracked while something is unflushed, and clears it otherwise; mu is held.
func (n *Inode) updateTracked() {
	n.logPending(0)
	if n.tracked == n.unflushed() {
		return
	}
	if n.tracked = !n.tracked; n.tracked {
		n.Retain()
		n.w.client.Pins.HoldAgain(n.ino)
		n.w.dirty.add(n)
	} else {
		n.w.dirty.remove(n)
		n.w.client.Pins.Release(n.ino)
		if n.removed && n.handles == 0 { // releaseUnnamed has left it out because of this pin
			n.w.cache.Release([]fs.Ino{n.ino}, true)
		}
		n.Release()
	}
}

// flushesInFlight returns the flushes of the parts in flight.
func (n *Inode) flushesInFlight() (list []*flush) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.inFlight {
		list = append(list, p.flush)
	}
	return list
}

// loseDirty drops the dirty data and pending attributes, and records err as a late error, unless
// the redo log delivers them. Parts in flight fail with their flushes.
func (n *Inode) loseDirty(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isDirty() {
		return
	}
	if n.w.postpones(err, append(n.logged.data, n.logged.attr)...) {
		n.logged = logged{}
		n.w.cache.Kernel().DropAttr(n.ino)
	} else {
		n.reportLoss(err, len(n.dirty) > 0)
	}
	n.dropDirty()
}

// dropDirty discards the dirty data and pending attributes; mu is held.
func (n *Inode) dropDirty() {
	n.w.budget.Give(n.dirty.Cost())
	n.dirty, n.pending, n.removes = nil, nil, 0
	n.w.redo.Remove(n.takeAllEntries()...)
	n.updateTracked()
}

// Open adds a handle.
func (n *Inode) Open(writable bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handles++
	n.gone = false // it may have left the subtree of the mount, and come back
	if writable {
		n.writers++
	}
}

// Close removes a handle.
func (n *Inode) Close(writable bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handles--
	if writable {
		n.writers--
	}
}

// Unpin follows Close, and releases the pin of the handle. If the file has neither links nor handles,
// its dirty data may be dropped, and its lease is released.
func (n *Inode) Unpin() {
	n.w.client.Pins.Release(n.ino)
	n.mu.Lock()
	orphan := n.dropIfOrphan() && n.attr.Ino != 0
	n.mu.Unlock()
	if orphan {
		n.w.cache.ReleaseIfCommitted(n.ino) // otherwise releaseUnnamed does that
	}
}

// HasWriters reports whether a handle is writable, so that programs can store to mappings of the
// file.
func (n *Inode) HasWriters() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writers > 0
}

// IsWriting implements client.Hooks.IsWriting. It looks at the handles first, because only they add changes.
func (w *Writer) IsWriting(ino fs.Ino) (writing bool) {
	w.ifInUse(ino, func(n *Inode) { writing = n.HasWriters() || n.IsUnflushed() })
	return writing || w.cache.Pending(ino) != nil
}

// Usable returns ErrStale for an inode that was deleted while it had handles.
func (n *Inode) Usable() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gone {
		return fmt.Errorf("inode %d is gone: %w", n.ino, fs.ErrStale)
	}
	return nil
}

// ObserveAtime stores the access time from the result of an fs.UpdateAtime. It ignores the other
// attributes: the update waits for no lease, so they may show half of another mount's flush.
func (w *Writer) ObserveAtime(a fs.Attr) {
	w.ifInUse(a.Ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.attr.Version == a.Version {
			n.attr.Atime = a.Atime
		}
	})
}

// NameRemovedFrom is called with the attributes of an inode after one of its links was removed.
func (w *Writer) NameRemovedFrom(dir fs.Ino, a fs.Attr) {
	if a.Nlink > 0 {
		w.ObserveChange(a)
		return
	}
	if w.cfg.Removed != nil {
		w.cfg.Removed(a.Ino)
	}
	if w.client.Pins.IsUnreported(a.Ino) { // it was opened meanwhile, and the leader keeps it for a moment only
		w.client.Pins.ReportNow()
	}
	open := a.IsDir() && w.client.Pins.IsHeld(a.Ino)
	if !a.IsDir() {
		w.ifInUse(a.Ino, func(n *Inode) {
			needed := n.isNeededInTrash(dir, a.UID)
			n.mu.Lock()
			defer n.mu.Unlock()
			n.keepIfNewest(a)
			n.forTrash = needed
			n.dropIfOrphan()
			open = n.handles > 0
		})
	}
	if !open {
		w.cache.ReleaseIfCommitted(a.Ino)
	}
}
