package vfs

import (
	"context"
	"fmt"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/session"
)

// inode is the content of one file as this mount knows it.
type inode struct {
	ino fs.Ino
	op  chan struct{} // the operation lock; see DESIGN.md

	users int // guarded by inodeTable.mu

	under *session.Session // the session that the write under way belongs to; guarded by the operation lock

	mu             sync.Mutex
	attr           fs.Attr        // with the highest Version seen; Ino is 0 before the first answer
	dirty          dirty.Segments // written, and not part of a flight yet
	pending        *fs.Setattr    // times that were set after the dirty data was written; see pending.go
	flights        []*flight      // in the order of their jobs
	held           bool           // something is unflushed, which counts as one user, one pin and one place in the dirty set
	removes        privileges     // permission bits that the dirty data clears
	strayPages     bool           // pages of a mapping were flushed, and other mounts may still cache what they replace; see Handle.Fsync
	writingThrough bool           // the writer is about to flush the dirty data, and reports its errors
	unreserved     bool           // pages of a mapping are unflushed for which no space was reserved
	durable        bool           // the dirty data is in the metadata already; see offload.go
	mtime          fs.Time        // of the last write, while something is unflushed
	born           time.Time      // of the oldest dirty byte, or of pending
	handles        int
	writers        int  // handles that may write
	gone           bool // deleted by the leader: the inode number means nothing any more
	errs           errseq
	fetch          chan struct{} // held by the caller that asks for extents
}

// flight is what one job carries of one inode.
type flight struct {
	n       *inode
	job     *job
	segs    dirty.Segments // immutable
	mtime   fs.Time        // of the last write in segs
	removes privileges     // permission bits that segs clear
	set     *fs.Setattr    // attributes set after segs were written, in the same transaction; nil if there are none
	born    time.Time      // when the oldest of it was written or set
	lost    error          // why the data was given up; guarded by the inode's mu

	isOffload   bool // the data is in the metadata already, so a failure loses nothing
	lossIsKnown bool // a loss need not be reported later: the writer waits for the flight, or the data is durable elsewhere
}

func newInode(ino fs.Ino) *inode {
	return &inode{ino: ino, op: make(chan struct{}, 1), fetch: make(chan struct{}, 1)}
}

// lock takes the operation lock.
func (n *inode) lock(ctx context.Context) error {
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

func (n *inode) unlock() { <-n.op }

// observe records what the leader or the records said of the inode, and returns what this mount shows.
func (n *inode) observe(f *FS, a fs.Attr) fs.Attr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.newest(f.leases.latest(a))
	return n.view()
}

// newest keeps a unless this mount has newer attributes; mu is held.
func (n *inode) newest(a fs.Attr) {
	if a.Version >= n.attr.Version {
		n.attr = a
	}
}

// view returns the attributes with all that is unflushed merged in (DESIGN.md, invariants 4 and 5);
// mu is held.
func (n *inode) view() fs.Attr {
	a := n.attr
	if !n.unflushed() {
		return a
	}
	for _, fl := range n.flights {
		applyWrites(&a, fl.segs, fl.mtime, fl.removes)
		applyPending(&a, fl.set)
	}
	applyWrites(&a, n.dirty, n.mtime, n.removes)
	applyPending(&a, n.pending)
	a.Size = n.size()
	// Unflushed data may replace what is mapped already. So this is an estimate, but never 0 if
	// there are bytes.
	a.Used = max(a.Used, min(a.Size, a.Used+uint64(n.unflushedBytes())))
	return a
}

// size returns the size that this mount shows; mu is held.
func (n *inode) size() uint64 { return max(n.attr.Size, n.end()) }

// unflushed reports whether anything of the inode is not flushed yet; mu is held.
func (n *inode) unflushed() bool { return n.waiting() || len(n.flights) > 0 }

// waiting reports whether the next job has something to carry; mu is held.
func (n *inode) waiting() bool { return len(n.dirty) > 0 || n.pending != nil }

func (n *inode) isUnflushed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unflushed()
}

// unflushed returns an inode if something of it is unflushed, and nil otherwise. The caller must
// release it.
func (f *FS) unflushed(ino fs.Ino) *inode {
	n := f.table.peek(ino)
	if n != nil && !n.isUnflushed() {
		f.table.release(n)
		return nil
	}
	return n
}

// end returns the offset behind the last unflushed byte; mu is held.
func (n *inode) end() uint64 {
	end := n.dirty.End()
	for _, fl := range n.flights {
		end = max(end, fl.segs.End())
	}
	return end
}

func (n *inode) unflushedBytes() int64 {
	bytes := n.dirty.Bytes()
	for _, fl := range n.flights {
		bytes += fl.segs.Bytes()
	}
	return bytes
}

// updateHeld makes held true exactly while something is unflushed; mu is held.
func (n *inode) updateHeld(f *FS) {
	want := n.unflushed()
	if want == n.held {
		return
	}
	n.held = want
	if want {
		f.table.again(n)
		f.pins.HoldAgain(n.ino)
		f.dirty.add(n)
		return
	}
	f.dirty.remove(n)
	f.pins.Release(n.ino)
	f.table.release(n)
}

// loseDirty drops what waits for a flush, because of err. Flights belong to their jobs.
func (n *inode) loseDirty(f *FS, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.waiting() {
		return
	}
	if !n.durable {
		n.errs.set(err)
		f.losses.set(err)
	}
	n.drop(f)
}

// drop forgets what waits for a flush; mu is held.
func (n *inode) drop(f *FS) {
	f.budget.Give(n.dirty.Cost())
	n.dirty, n.pending, n.removes = nil, nil, 0
	n.updateHeld(f)
}

// lost marks the inode as deleted.
func (n *inode) lost(f *FS) {
	n.loseDirty(f, fs.ErrStale)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gone = true
}

// usable returns ErrStale for an inode that was deleted while it had handles.
func (n *inode) usable() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.gone {
		return fmt.Errorf("inode %d is gone: %w", n.ino, fs.ErrStale)
	}
	return nil
}

// changedAtLeader is localView for the result of an operation that has changed the inode's ctime at
// the leader. If this mount has older data that is not flushed yet, its flush must not turn the
// ctime back.
func (f *FS) changedAtLeader(a fs.Attr) fs.Attr {
	if a.Type == fs.TypeRegular {
		if n := f.table.peek(a.Ino); n != nil {
			n.setLater(f, fs.Setattr{Ino: a.Ino, Time: a.Ctime})
			f.table.release(n)
		}
	}
	return f.localView(a)
}

// localView returns a, which the leader answered, as this mount sees the inode.
func (f *FS) localView(a fs.Attr) fs.Attr {
	if a.Type == fs.TypeRegular {
		if n := f.table.peek(a.Ino); n != nil {
			a = n.observe(f, a)
			f.table.release(n)
		}
	}
	f.atimes.Show(&a)
	return a
}
