package writeback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/session"
)

// stepMax is how many bytes one step of a write buffers.
const stepMax = 1 << 20

// write is one write call. It survives a release of the file's lease.
type write struct {
	n       *Inode
	removes Privileges
	origin  *session.Origin
	session *session.Session // of the exclusive lease; nil for pages of a mapping, which need none
	reserve reserveWait
	appends bool

	tries   int   // of a direct write
	unknown error // why a direct write has no known outcome; a repetition could append twice
	yielded bool  // the write has yielded the lease once, or must not; see takeMemory
}

// Write buffers p under an exclusive lease, so that no other mount sees the file without it. If
// appends is true, p goes to the end of the file instead of off. Write waits while too much is
// unflushed. It returns the number of bytes written, and an error only if that is 0. Errors:
// ErrFileTooBig; ErrQuota and ErrNoSpace; ErrPermission if flags forbid it; ErrUnavailable if
// nothing can be flushed; ErrFenced if the session ends meanwhile.
func (n *Inode) Write(ctx context.Context, p []byte, off uint64, appends bool, removes Privileges) (done int, err error) {
	wr := write{n: n, removes: removes, appends: appends, origin: session.OriginOf(n.w.client.Begin(ctx))}
	for {
		if done, err = wr.writeLeased(ctx, p, off); !errors.Is(err, cache.ErrWanted) || ctx.Err() != nil {
			return done, err
		}
	}
}

// WriteUncached is Write for a caller that caches nothing of p. If the file is contended, p is
// written without a lease, and is durable at once. After an error the file may then have it or not.
func (n *Inode) WriteUncached(ctx context.Context, p []byte, off uint64, removes Privileges) (done int, err error) {
	wr := write{n: n, removes: removes, origin: session.OriginOf(n.w.client.Begin(ctx))}
	for {
		if done, err = wr.writeIfContended(ctx, p, off); done > 0 || err != nil {
			return done, err
		}
		if done, err = wr.writeLeased(ctx, p, off); !errors.Is(err, cache.ErrWanted) || ctx.Err() != nil {
			return done, err
		}
	}
}

// writeLeased is writeExclusive within the time limit of waitWithProgress.
func (wr *write) writeLeased(ctx context.Context, p []byte, off uint64) (done int, err error) {
	err = wr.n.w.waitWithProgress(ctx, func(ctx context.Context) (err error) {
		if done, err = wr.writeExclusive(ctx, p, off); done > 0 || wr.unknown != nil {
			return nil // as write(2) does: if the error lasts, the next call returns it
		}
		if errors.Is(err, context.DeadlineExceeded) && time.Now().Before(wr.reserve.until) {
			return fmt.Errorf("wait for the space of deleted files: %w", fs.ErrStillFlushing)
		}
		return err
	})
	if done == 0 && wr.unknown != nil {
		return 0, fmt.Errorf("write inode %d: %w", wr.n.ino, fs.UnavailableIfUnknown(wr.unknown))
	}
	return done, err
}

// writeExclusive acquires the lease and writes. It returns ErrWanted if it has yielded the lease to
// another mount.
func (wr *write) writeExclusive(ctx context.Context, p []byte, off uint64) (int, error) {
	n := wr.n
	s, done, err := n.acquire(ctx)
	if err != nil {
		return 0, fmt.Errorf("write inode %d: %w", n.ino, fs.StaleIfGone(err))
	}
	defer done()
	if err := n.Lock(ctx); err != nil {
		return 0, err
	}
	defer n.Unlock()
	if _, cached := n.w.cache.Cached(n.ino); !cached { // the flags come with the record
		if _, err := n.Refresh(ctx); err != nil {
			return 0, fmt.Errorf("write inode %d: %w", n.ino, err)
		}
	}
	if err := n.w.cache.MayWrite(n.ino, wr.appends); err != nil {
		return 0, fmt.Errorf("write inode %d: %w", n.ino, err)
	}
	if wr.appends {
		a, err := n.Refresh(ctx)
		if err != nil {
			return 0, fmt.Errorf("append to inode %d: %w", n.ino, err)
		}
		off = a.Size
	} else if !n.IsUnflushed() { // otherwise the mount has kept the lease since the last write
		n.observeCached()
	}
	if err := wr.keepPace(ctx, len(p)); err != nil {
		return 0, fmt.Errorf("write inode %d: %w", n.ino, err)
	}
	n.w.cache.Contention().Changed(n.ino)
	wr.session = s
	return wr.writeLocked(ctx, p, off)
}

// acquire gets an exclusive lease on the file, and returns the session that the lease belongs to.
func (n *Inode) acquire(ctx context.Context) (s *session.Session, done func(), err error) {
	for {
		s = n.w.client.Session()
		if done, err = n.w.client.AwaitExclusive(ctx, n.ino); err != nil {
			return nil, nil, err
		}
		if s != nil && s == n.w.client.Session() {
			return s, done, nil
		}
		done()
		if _, err := n.w.client.SessionFor(ctx); err != nil { // the leases outlast their session for a moment
			return nil, nil, fs.Unavailable(err)
		}
	}
}

// writeLocked buffers p in steps; the operation lock is held.
func (wr *write) writeLocked(ctx context.Context, p []byte, off uint64) (done int, err error) {
	n := wr.n
	if off > fs.SizeMax || uint64(len(p)) > fs.SizeMax-off {
		return 0, fmt.Errorf("write inode %d up to %d: %w", n.ino, off+uint64(len(p)), fs.ErrFileTooBig)
	}
	for len(p) > 0 {
		k, err := wr.writeStep(ctx, p[:min(len(p), stepMax)], off)
		if err != nil {
			return done, fmt.Errorf("write inode %d at %d: %w", n.ino, off, fs.UnavailableIfUnknown(err))
		}
		if wr.session != nil {
			n.w.cfg.Mappings.Replaced(n.ino, off, uint64(k))
		}
		done, off, p = done+k, off+uint64(k), p[k:]
		wr.yielded = true // the rest belongs to the same write
	}
	return done, nil
}

// writeStep buffers p if space can be reserved for it, and otherwise writes synchronously. Pages of
// mappings are buffered without a reservation.
func (wr *write) writeStep(ctx context.Context, p []byte, off uint64) (int, error) {
	n := wr.n
	if wr.session != nil && n.w.client.Nodes.Limited() {
		if err := n.flushPendingChown(ctx); err != nil {
			return 0, err
		}
		refused := func(r *fs.Reservation) bool { return r.Full && off >= n.Attr().Size } // it makes the file longer
		unlock, err := n.w.space.reserve(ctx, n.addition(len(p)), &wr.reserve, refused)
		if err != nil {
			return 0, err
		}
		if unlock != nil {
			defer unlock()
			return wr.writeThrough(ctx, p, off)
		}
	}
	return len(p), wr.writeToMemory(ctx, p, off)
}

// writeToMemory waits for memory, and adds p to the dirty data.
func (wr *write) writeToMemory(ctx context.Context, p []byte, off uint64) error {
	n := wr.n
	tree := n.presentTree() // the wait may outlast the reservation that has named it
	estimate := int64(len(p)) + 2*dirty.SegmentOverhead
	if err := wr.takeMemory(ctx, estimate); err != nil {
		return err
	}
	cost, full, err := wr.addDirty(ctx, p, off, tree)
	n.w.budget.Give(estimate - cost)
	if err == nil && full {
		n.w.launch([]*Inode{n}, (*dirty.Segments).TakeFull) // it need not wait for more data
	}
	return err
}

// takeMemory waits for free memory. If another mount wants the file meanwhile, it returns
// ErrWanted, and the write yields the lease. So the other mount waits only for dirty data, and not
// for the rest of this write. Each write yields at most once.
func (wr *write) takeMemory(ctx context.Context, bytes int64) error {
	n, w := wr.n, wr.n.w
	if w.budget.TryTake(bytes) == nil {
		return nil
	}
	if wr.yielded {
		err := w.awaitMemory(ctx, bytes)
		if err != nil && err != errFull && wr.session == nil { // the kernel offers the pages of a mapping only once
			w.budget.Give(-bytes)
			return nil
		}
		return err
	}
	waiting, stop := w.cache.UntilWanted(ctx, n.ino)
	defer stop()
	err := w.awaitMemory(waiting, bytes) // perhaps only this step of waitWithProgress ends
	wr.yielded = errors.Is(err, cache.ErrWanted)
	return err
}

// addDirty adds p to the dirty data, unless the session has ended. It never waits. It checks the
// session before and after. If the session ends between the checks, EndSession misses the inode
// unless that was in the dirty set before. So addDirty then drops p. In all other cases EndSession
// finds p, together with the earlier data.
func (wr *write) addDirty(ctx context.Context, p []byte, off uint64, tree fs.Ino) (cost int64, full bool, err error) {
	n := wr.n
	n.mu.Lock()
	defer n.mu.Unlock()
	fenced := func() bool { return wr.origin.MayChange() != nil || wr.session != nil && wr.session.Ended() }
	if fenced() {
		return 0, false, fs.ErrFenced
	}
	if wr.appends && off > n.mergedAttr().Size { // the end was lost while it waited, so it begins again
		return 0, false, cache.ErrWanted
	}
	now, wasTracked := n.w.cfg.Now(), n.tracked
	if !n.isDirty() {
		n.dirtiedAt = now
	}
	n.unreserved = len(n.dirty) > 0 && n.unreserved || wr.session == nil && n.w.client.Nodes.Limited()
	n.tree = tree
	cost, full = n.dirty.Write(off, p, n.w.cfg.BlobSize)
	n.noteModified(fs.TimeOf(now))
	n.removePrivileges(wr.removes)
	n.logWrite(requestOf(ctx), p, off, wr.removes, wr.session != nil || n.w.cache.IsAlone(n.ino))
	n.updateTracked()
	if !wasTracked && fenced() {
		n.reportLoss(fs.ErrFenced, false) // the write itself fails
		n.dropDirty()
		return cost, false, fs.ErrFenced
	}
	return cost, full, nil
}
