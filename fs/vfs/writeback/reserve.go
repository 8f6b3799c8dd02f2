package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/reservation"
)

// write(2) and creat(2) return before their changes are committed, and must still report ErrQuota
// and ErrNoSpace. So if space is limited, the mount first reserves it at the leader. See
// ../reservation/DESIGN.md.

const (
	// reservePause is the delay between requests while other mounts hold the remaining space.
	reservePause = 100 * time.Millisecond
	// reserveSlotsMax is more than a mount has writers, so that reserver.slots is a read-write lock
	// whose waits can be cancelled.
	reserveSlotsMax = 1 << 20
)

// reserver gets reservations of space from the leader.
type reserver struct {
	*shared
	flusher  *flusher
	table    *reservation.Table
	slots    *semaphore.Weighted // a request takes one; returning all reservations takes all
	learning sync.Mutex          // held while a reply is added to table, and while that is reset
}

// reserveWait bounds how long one call waits for other mounts to return their reservations.
type reserveWait struct {
	began time.Time // of the first reply that reserved nothing
	until time.Time // for how long the leader has asked the mount to wait
}

// shouldWait reports whether to wait and ask again, after a reply that reserves nothing.
func (t *reserveWait) shouldWait(add *fs.Addition, r *fs.Reservation) bool {
	if t.began.IsZero() {
		t.began = time.Now()
	}
	if !r.Wait || add.Bytes > 0 && r.Left == 0 {
		return false
	}
	limit := time.Duration(r.Millis) * time.Millisecond
	if soon := time.Now().Add(limit); soon.Before(t.until) {
		t.until = soon // the limit has shrunk: a silent mount is back, and needs that time to flush
	} else if end := t.began.Add(limit); end.After(t.until) {
		t.until = end
	}
	return !time.Now().After(t.until)
}

// reserve charges add to this mount's reservations, and asks the leader for more if they do not
// suffice. refused reports whether a reply is a final refusal.
//
// If unlock is not nil, nothing was reserved. The caller must then commit its change synchronously,
// and call unlock afterwards. Errors: ErrQuota and ErrNoSpace if there is certainly no space;
// ErrWanted if another mount wants the inode, because that mount must not wait for space.
func (rs *reserver) reserve(ctx context.Context, add *fs.Addition, try *reserveWait,
	refused func(*fs.Reservation) bool) (unlock func(), err error) {
	if rs.table.Take(add) {
		return nil, nil
	}
	waiting, stop := rs.cache.UntilWanted(ctx, add.Ino)
	defer stop()
	if err := rs.slots.Acquire(waiting, 1); err != nil {
		return nil, context.Cause(waiting)
	}
	r, granted, err := rs.requestReservation(ctx, add)
	rs.slots.Release(1)
	undecided := func() bool { return err == nil && !granted && !refused(&r) }
	for undecided() {
		if err := rs.slots.Acquire(waiting, reserveSlotsMax); err != nil {
			return nil, context.Cause(waiting)
		}
		r, granted, err = rs.returnAndReserve(ctx, add)
		if undecided() && !try.shouldWait(add, &r) && ctx.Err() == nil {
			return func() { rs.slots.Release(reserveSlotsMax) }, nil
		}
		rs.slots.Release(reserveSlotsMax)
		if undecided() && retry.Sleep(waiting, reservePause) != nil {
			return nil, context.Cause(waiting)
		}
	}
	if err == nil && !granted {
		err = fmt.Errorf("a quota leaves nothing: %w", fs.ErrQuota)
	}
	return nil, err
}

// reserveForJournal gets a reservation for an operation that this mount wants to apply itself. It
// returns false if there is none, so that the leader must decide the operation.
func (rs *reserver) reserveForJournal(ctx context.Context, add *fs.Addition) bool {
	unlock, err := rs.reserve(ctx, add, new(reserveWait), func(r *fs.Reservation) bool { return r.Counting })
	if unlock != nil {
		unlock()
		return false
	}
	if err == nil {
		rs.table.PutBack(add)
	}
	return err == nil || errors.Is(err, cache.ErrWanted) // the operation acquires the lease again
}

// reserveNow is reserve for callers that must not wait for other mounts. It returns false if there
// is no reservation.
func (rs *reserver) reserveNow(ctx context.Context, add *fs.Addition) bool {
	if rs.table.Take(add) {
		return true
	}
	if !rs.slots.TryAcquire(1) {
		return false
	}
	defer rs.slots.Release(1)
	_, granted, err := rs.requestReservation(ctx, add)
	return granted && err == nil
}

// returnAndReserve flushes the changes that use this mount's reservations, returns the unused rest,
// and asks for a new reservation. A failed flush becomes a late error. The caller holds all slots.
func (rs *reserver) returnAndReserve(ctx context.Context, add *fs.Addition) (r fs.Reservation, granted bool, err error) {
	rs.table.Clear()
	flush := rs.flusher.flushAll
	if add.Bytes == 0 {
		flush = rs.flusher.commitWholeJournal
	}
	switch err := flush(ctx); {
	case errors.Is(err, errFull): // the mount accepts no more while it cannot store what it has
		return fs.Reservation{}, false, err
	case err != nil:
		rs.log.Debug("not all could be flushed to make room", "err", err)
	}
	held := fs.Usage{Bytes: uint64(rs.flusher.MemoryInUse()), Inodes: rs.journal.uncommittedInodes()}
	return rs.requestOnce(ctx, add, add, fs.Return{All: true, Held: held})
}

// requestReservation asks the leader for a reservation, and charges add to it. A failed request
// counts as no reservation, with nothing to wait for. The only error is ErrNoSpace: the cluster is
// full.
func (rs *reserver) requestReservation(ctx context.Context, add *fs.Addition) (r fs.Reservation, granted bool, err error) {
	if rs.client.Nodes.ReserveInodes() && rs.table.MayCover(add) {
		// Only the tree is unknown, so do not reserve more yet.
		r, granted, err = rs.requestOnce(ctx, add, &fs.Addition{Ino: add.Ino, UID: add.UID, GID: add.GID}, fs.Return{})
		if granted || err != nil {
			return r, granted, err
		}
	}
	return rs.requestOnce(ctx, add, add, fs.Return{})
}

func (rs *reserver) requestOnce(ctx context.Context, add, ask *fs.Addition,
	back fs.Return) (r fs.Reservation, granted bool, err error) {
	asked, barrier := time.Now(), rs.client.Nodes.Barrier()
	err = rs.flusher.CommitJournal(ctx, ask.Ino) // Reserve would do that urgently
	if err == nil {
		r, err = rs.client.Reserve(ctx, ask, back)
	}
	if errors.Is(err, fs.ErrNoSpace) {
		return fs.Reservation{}, false, err
	}
	if err != nil {
		rs.log.Debug("cannot ask for a reservation", "ino", add.Ino, "err", err)
		return fs.Reservation{}, false, nil
	}
	if r.Counting || !rs.client.Nodes.ReserveInodes() {
		r.Tree = add.Ino // the reservation is for this inode only; an older leader does not say who pays
	}
	rs.learning.Lock()
	defer rs.learning.Unlock()
	if rs.client.Nodes.Barrier() != barrier { // the reply may be older than a new quota
		return fs.Reservation{}, false, nil
	}
	use := min(time.Duration(r.Millis)*time.Millisecond/2, fs.ReservationUse)
	return r, rs.table.LearnAndTake(add, &r, asked.Add(use)), nil
}

// addition returns an upper bound of the usage that a write adds.
func (n *Inode) addition(bytes int) *fs.Addition {
	a := n.Attr()
	return &fs.Addition{Ino: n.ino, UID: new(a.UID), GID: new(a.GID), Usage: fs.Usage{Bytes: uint64(bytes)}}
}

// class returns the class of disks for the file's new data; "": any. The nodes correct a wrong one.
func (n *Inode) class() string {
	if !n.w.client.Nodes.Limited() {
		return ""
	}
	return n.w.space.table.ClassOf(n.ino)
}

// reserveForChown reserves a file's usage for its new owner and group. It returns false if that
// fails, so that the chown must be committed synchronously.
func (n *Inode) reserveForChown(ctx context.Context, s *fs.Setattr) bool {
	if s.Set&owners == 0 || !n.w.client.Nodes.Limited() {
		return true
	}
	add := reservation.OfChown(n.Attr(), s)
	return add == nil || n.w.space.reserveNow(ctx, add)
}

// IsLate implements client.Hooks.Late. It reports whether a change has been unflushed for so long
// that its reservation may expire soon.
func (w *Writer) IsLate() bool {
	limit := w.cfg.Now().Add(-fs.ReservationLate)
	if fl := w.journal.oldest(1); fl != nil && fl.openedAt.Before(limit) {
		return true
	}
	return slices.ContainsFunc(w.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.isDirty() && n.dirtiedAt.Before(limit) || len(n.inFlight) > 0 && n.inFlight[0].dirtiedAt.Before(limit)
	})
}

// DropReservations implements client.Hooks.DropReservations.
func (w *Writer) DropReservations() {
	w.space.learning.Lock()
	defer w.space.learning.Unlock()
	w.space.table.Reset()
}

// hasUnreserved reports whether some unflushed data has no reservation, so that a quota may refuse it.
func (n *Inode) hasUnreserved() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.dirty) > 0 && n.unreserved || slices.ContainsFunc(n.inFlight, func(p *part) bool { return p.unreserved })
}
