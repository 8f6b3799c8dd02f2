package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/cache"
)

// Written data goes into memory, and new inodes into the journal. They must find space in the
// cluster when they are flushed. write(2) and creat(2) themselves are to return ErrQuota and
// ErrNoSpace. So where space is limited the mount reserves it at the leader first. See DESIGN.md,
// "Reservations".

const (
	// reservePause is the time between two questions whether other mounts have returned their
	// reservations.
	reservePause = 100 * time.Millisecond
	// reserveSlotsMax is how many writers may ask for a reservation at the same time: all of one
	// mount, except while one of them returns all reservations.
	reserveSlotsMax = 1 << 20
)

// reserveTry is one call's attempt to reserve space.
type reserveTry struct {
	began time.Time // when other mounts' reservations were first in the way
}

// shouldWait reports whether it is worth waiting for other mounts to return their reservations,
// after an answer that grants nothing.
func (t *reserveTry) shouldWait(add *fs.Addition, r *fs.Reservation) bool {
	if t.began.IsZero() {
		t.began = time.Now()
	}
	return r.Wait && (add.Bytes == 0 || r.Left > 0) && time.Since(t.began) <= time.Duration(r.Millis)*time.Millisecond
}

// reserve takes an addition from the reservations of this mount, and asks the leader for more if
// they do not suffice. refused reports whether an answer means that the addition is certainly
// refused.
//
// If through is not nil, there may be no space. Then the leader must decide before the call
// returns, and through must be called after that. Errors: ErrQuota and ErrNoSpace if there is
// certainly no space, and ErrWanted, because another mount that wants the inode must not wait for
// space.
func (w *Writer) reserve(ctx context.Context, add *fs.Addition, try *reserveTry, refused func(*fs.Reservation) bool) (through func(), err error) {
	if w.reserved.Take(add) {
		return nil, nil
	}
	waiting, stop := w.cache.UntilWanted(ctx, add.Ino)
	defer stop()
	if err := w.reserveSlots.Acquire(waiting, 1); err != nil {
		return nil, context.Cause(waiting)
	}
	r, granted, err := w.requestReservation(ctx, add)
	w.reserveSlots.Release(1)
	undecided := func() bool { return err == nil && !granted && !refused(&r) }
	for undecided() {
		if err := w.reserveSlots.Acquire(waiting, reserveSlotsMax); err != nil {
			return nil, context.Cause(waiting)
		}
		r, granted, err = w.returnAndReserve(ctx, add)
		if undecided() && !try.shouldWait(add, &r) && ctx.Err() == nil {
			return func() { w.reserveSlots.Release(reserveSlotsMax) }, nil
		}
		w.reserveSlots.Release(reserveSlotsMax)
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
func (w *Writer) reserveForJournal(ctx context.Context, add *fs.Addition) bool {
	through, err := w.reserve(ctx, add, new(reserveTry), func(r *fs.Reservation) bool { return r.Counting })
	if through != nil {
		through()
		return false
	}
	if err == nil {
		w.reserved.PutBack(add)
	}
	return err == nil || errors.Is(err, cache.ErrWanted) // the operation acquires the lease again
}

// reserveNow is reserve for callers that must not wait for other mounts. It returns false if there
// is no reservation.
func (w *Writer) reserveNow(ctx context.Context, add *fs.Addition) bool {
	if w.reserved.Take(add) {
		return true
	}
	if !w.reserveSlots.TryAcquire(1) {
		return false
	}
	defer w.reserveSlots.Release(1)
	_, granted, err := w.requestReservation(ctx, add)
	return granted && err == nil
}

// returnAndReserve flushes everything for which the mount has reservations, returns the rest of
// them, and then asks for space. If a flush fails, its writers are told. Nobody else asks
// meanwhile.
func (w *Writer) returnAndReserve(ctx context.Context, add *fs.Addition) (r fs.Reservation, granted bool, err error) {
	w.reserved.Clear()
	flush := w.flushAll
	if add.Bytes == 0 {
		flush = w.commitWholeJournal
	}
	if err := flush(ctx); err != nil {
		w.log.Debug("not all could be flushed to make room", "err", err)
	}
	held := fs.Usage{Bytes: uint64(w.MemoryInUse()), Inodes: w.journal.uncommittedInodes()}
	return w.requestOnce(ctx, add, add, fs.Return{All: true, Held: held})
}

// requestReservation has the leader reserve space for an addition, and takes the addition from what
// it grants. No answer means no reservation, and nothing to wait for. The only error is ErrNoSpace:
// nothing can be written anywhere.
func (w *Writer) requestReservation(ctx context.Context, add *fs.Addition) (r fs.Reservation, granted bool, err error) {
	if w.client.Nodes.ReserveInodes() && w.reserved.MayCover(add) {
		// Only the tree is unknown, so do not reserve more yet.
		r, granted, err = w.requestOnce(ctx, add, &fs.Addition{Ino: add.Ino, UID: add.UID}, fs.Return{})
		if granted || err != nil {
			return r, granted, err
		}
	}
	return w.requestOnce(ctx, add, add, fs.Return{})
}

func (w *Writer) requestOnce(ctx context.Context, add, ask *fs.Addition, back fs.Return) (r fs.Reservation, granted bool, err error) {
	asked := time.Now()
	r, err = w.client.Reserve(ctx, ask, back)
	if errors.Is(err, fs.ErrNoSpace) {
		return fs.Reservation{}, false, err
	}
	if err != nil {
		w.log.Debug("cannot ask for a reservation", "ino", add.Ino, "err", err)
		return fs.Reservation{}, false, nil
	}
	if r.Counting || !w.client.Nodes.ReserveInodes() {
		r.Tree = add.Ino // the reservation is for this inode only; an older leader does not say who pays
	}
	use := min(time.Duration(r.Millis)*time.Millisecond/2, fs.ReservationUse)
	return r, w.reserved.LearnAndTake(add, &r, asked.Add(use)), nil
}

// addition returns what a write of so many bytes adds at most.
func (n *Inode) addition(bytes int) *fs.Addition {
	uid := n.Attr().UID
	return &fs.Addition{Ino: n.ino, UID: &uid, Usage: fs.Usage{Bytes: uint64(bytes)}}
}

// mayChown reserves what the new owner of a file with unflushed data has to pay for. It returns
// false if that is not possible, so that the change must be committed before the call returns.
func (n *Inode) mayChown(ctx context.Context, s *fs.Setattr) bool {
	if s.Set&fs.SetUID == 0 || !n.w.client.Nodes.Limited() {
		return true
	}
	a, uid := n.Attr(), s.UID
	return a.UID == uid || n.w.reserveNow(ctx, &fs.Addition{Ino: n.ino, UID: &uid, Usage: fs.Usage{Bytes: a.Used, Inodes: 1}})
}

// writeThrough writes as much of p as there is space for, and flushes it; the operation lock is
// held. Earlier data is flushed first, so that a refusal concerns only p.
func (n *Inode) writeThrough(ctx context.Context, p []byte, off uint64, wr *write) (int, error) {
	if _, err := n.Drain(ctx); err != nil {
		return 0, err
	}
	err := n.writeAndDrain(ctx, p, off, wr)
	if err == nil {
		return len(p), nil
	}
	if !errors.Is(err, fs.ErrQuota) {
		return 0, err
	}
	r, unknown := n.w.client.Reserve(ctx, n.addition(len(p)), fs.Return{All: true})
	if k := min(uint64(len(p)), r.Left); unknown == nil && k > 0 && n.writeAndDrain(ctx, p[:k], off, wr) == nil {
		return int(k), nil
	}
	return 0, err
}

// writeAndDrain writes p and waits until it is durable. Nothing else is unflushed. A refusal is
// returned here, and not reported later as well.
func (n *Inode) writeAndDrain(ctx context.Context, p []byte, off uint64, wr *write) error {
	n.setWritingThrough(true)
	defer n.setWritingThrough(false)
	if err := n.writeToMemory(ctx, p, off, &write{removes: wr.removes, origin: wr.origin, session: wr.session, yielded: true}); err != nil {
		return err
	}
	return n.DrainAll(ctx)
}

func (n *Inode) setWritingThrough(on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.writingThrough = on
}

// IsLate implements client.Hooks.Late. It reports whether something has been unflushed for so long
// that its reservation may be over soon.
func (w *Writer) IsLate() bool {
	limit := w.cfg.Now().Add(-fs.ReservationLate)
	if j := w.journal.oldest(1); j != nil && j.born.Before(limit) {
		return true
	}
	return slices.ContainsFunc(w.dirty.all(), func(n *Inode) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.waiting() && n.born.Before(limit) || len(n.flights) > 0 && n.flights[0].born.Before(limit)
	})
}
