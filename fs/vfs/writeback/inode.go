package writeback

import (
	"context"
	"fmt"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// Inode is what this mount knows of a file in use, beyond its records: unflushed data, attributes
// that wait for that data, and late errors. Its methods may be called from any goroutine.
type Inode struct {
	w     *Writer
	ino   fs.Ino
	op    chan struct{} // the operation lock
	users int           // guarded by inodeTable.mu

	mu      sync.Mutex     // never held during I/O
	attr    fs.Attr        // with the highest Version seen; Ino is 0 before the first answer
	dirty   dirty.Segments // written, and not part of a flight yet
	pending *fs.Setattr    // attributes that were set after the dirty data was written; see pending.go
	flights []*flight      // in the order of their jobs
	removes Privileges     // what the dirty data takes from the file
	mtime   fs.Time        // of the last write, while something is unflushed
	born    time.Time      // of the oldest dirty byte, or of pending
	handles int
	writers int // handles that may write
	errs    errseq

	held           bool // something is unflushed, which counts as one user, one pin and one place in the dirty set
	gone           bool // deleted by the leader: the inode number means nothing any more
	durable        bool // the dirty data is in the metadata already; see offload.go
	writingThrough bool // the writer is about to flush the dirty data, and reports its errors
	unreserved     bool // pages of a mapping are unflushed for which no space was reserved
	hadStores      bool // the kernel has written back pages of a mapping since the file was opened
	strayPages     bool // pages of a mapping were flushed, and other mounts may still cache what they replace
}

// flight is what one job carries of one inode.
type flight struct {
	n       *Inode
	job     *job
	segs    dirty.Segments // immutable
	mtime   fs.Time        // of the last write in segs
	removes Privileges     // what segs take from the file
	set     *fs.Setattr    // attributes set after segs were written, in the same transaction; nil if there are none
	born    time.Time      // when the oldest of it was written or set
	lost    error          // why the data was given up; guarded by the inode's mu

	isOffload   bool // the data is in the metadata already, so a failure loses nothing
	lossIsKnown bool // a loss need not be reported later: the writer waits for the flight, or the data is durable elsewhere
}

// Ino returns the number of the inode.
func (n *Inode) Ino() fs.Ino { return n.ino }

// Lock takes the operation lock. A call that changes the file's content holds it, also during its
// requests to the leader. A flush needs it only while it collects the data.
func (n *Inode) Lock(ctx context.Context) error {
	select {
	case n.op <- struct{}{}:
		return nil
	default: // only a call that waits asks for ctx.Done, because that costs time (see package lazycontext)
	}
	select {
	case n.op <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("inode %d is busy: %w", n.ino, fs.Unavailable(ctx.Err()))
	}
}

// Unlock releases the operation lock.
func (n *Inode) Unlock() { <-n.op }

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

// Attr returns the attributes that were observed last, with all that is unflushed merged in.
func (n *Inode) Attr() fs.Attr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view()
}

// Observe records what the leader or the cache said of the inode, and returns what Attr does.
func (n *Inode) Observe(a fs.Attr) fs.Attr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.keepIfNewest(n.w.cache.Latest(a))
	return n.view()
}

// Refresh observes the current attributes. It returns ErrStale if the inode is gone.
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
	n.keepIfNewest(n.w.cache.Latest(n.attr))
}

// Observe is Inode.Observe for any inode. It returns a as this mount must show it.
func (w *Writer) Observe(a fs.Attr) fs.Attr {
	if a.Type == fs.TypeRegular {
		w.ifInUse(a.Ino, func(n *Inode) { a = n.Observe(a) })
	}
	return a
}

// ObserveChange is Observe for the result of an operation that has changed the inode's ctime. If
// this mount has older data that is not flushed yet, its flush must not turn the ctime back.
func (w *Writer) ObserveChange(a fs.Attr) fs.Attr {
	if a.Type == fs.TypeRegular {
		w.ifInUse(a.Ino, func(n *Inode) {
			n.setLater(fs.Setattr{Ino: a.Ino, Time: a.Ctime}, nil)
			a = n.Observe(a)
		})
	}
	return a
}

// keepIfNewest keeps a unless this mount has newer attributes; mu is held.
func (n *Inode) keepIfNewest(a fs.Attr) {
	if a.Version >= n.attr.Version {
		n.attr = a
	}
}

// view returns the attributes with all that is unflushed merged in (DESIGN.md, invariants 4 and 5);
// mu is held.
func (n *Inode) view() fs.Attr {
	a := n.attr
	if !n.unflushed() {
		return a
	}
	bytes := n.dirty.Bytes()
	for _, fl := range n.flights {
		applyWrites(&a, fl.segs, fl.mtime, fl.removes)
		applyPending(&a, fl.set)
		bytes += fl.segs.Bytes()
	}
	applyWrites(&a, n.dirty, n.mtime, n.removes)
	applyPending(&a, n.pending)
	a.Size = n.size()
	// Unflushed data may replace what is mapped already. So this is an estimate, but never 0 if
	// there are bytes.
	a.Used = max(a.Used, min(a.Size, a.Used+uint64(bytes)))
	return a
}

// size returns the size that this mount shows; mu is held.
func (n *Inode) size() uint64 { return max(n.attr.Size, n.end()) }

// end returns the offset behind the last unflushed byte; mu is held.
func (n *Inode) end() uint64 {
	end := n.dirty.End()
	for _, fl := range n.flights {
		end = max(end, fl.segs.End())
	}
	return end
}

// Missing is what a read still needs after Overlay.
type Missing struct {
	Ranges  []fs.Range // in order; the extents must supply them
	End     uint64     // the offset behind the last unflushed byte of the file
	Version uint64     // the extents must be at least of this Version
}

// Overlay copies the unflushed bytes from an offset on into p. If these do not fill p, it calls
// rest, which must look up the extents. No flush finishes meanwhile, so no byte is missed in both
// places. rest must neither wait nor use the inode.
func (n *Inode) Overlay(p []byte, off uint64, rest func(Missing)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := n.dirty.Overlay(p, off, []fs.Range{{From: off, To: off + uint64(len(p))}})
	for i := len(n.flights) - 1; i >= 0; i-- {
		left = n.flights[i].segs.Overlay(p, off, left)
	}
	if len(left) > 0 {
		rest(Missing{left, n.end(), n.attr.Version})
	}
}

// waiting reports whether the next job has something to carry; mu is held.
func (n *Inode) waiting() bool { return len(n.dirty) > 0 || n.pending != nil }

// unflushed reports whether anything of the inode is not flushed yet; mu is held.
func (n *Inode) unflushed() bool { return n.waiting() || len(n.flights) > 0 }

// IsUnflushed reports whether data, or attributes that go with it, are not committed yet.
func (n *Inode) IsUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unflushed()
}

// IsUnflushed is Inode.IsUnflushed for any inode.
func (w *Writer) IsUnflushed(ino fs.Ino) (is bool) {
	w.ifInUse(ino, func(n *Inode) { is = n.IsUnflushed() })
	return is
}

// updateHeld makes held true exactly while something is unflushed; mu is held.
func (n *Inode) updateHeld() {
	if n.held == n.unflushed() {
		return
	}
	if n.held = !n.held; n.held {
		n.Retain()
		n.w.client.Pins.HoldAgain(n.ino)
		n.w.dirty.add(n)
	} else {
		n.w.dirty.remove(n)
		n.w.client.Pins.Release(n.ino)
		n.Release()
	}
}

// loseDirty drops what waits for a flush, because of err. Flights belong to their jobs.
func (n *Inode) loseDirty(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.waiting() {
		return
	}
	if !n.durable {
		n.reportLoss(err)
	}
	n.dropDirty()
}

// dropDirty forgets what waits for a flush; mu is held.
func (n *Inode) dropDirty() {
	n.w.budget.Give(n.dirty.Cost())
	n.dirty, n.pending, n.removes = nil, nil, 0
	n.updateHeld()
}
