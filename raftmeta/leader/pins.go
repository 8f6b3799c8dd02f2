package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
)

// Pin implements fs.Sessions. It registers the pin first and then looks whether the inode is there,
// with leadership proven after the registration; DESIGN.md argues why no reap can slip in between.
func (l *Leader) Pin(ctx context.Context, s fs.Session, ino fs.Ino) (fs.Attr, error) {
	attr, err := metacall.Serve(ctx, l.term, func(from fs.Session) (fs.Attr, metacall.Grant, error) {
		return l.pin(ctx, s, from, metacall.PinOf(ctx, ino))
	})
	if err = cmp.Or(l.sessions.checkActive(s.ID), err); err != nil {
		return fs.Attr{}, fmt.Errorf("pin inode %d: %w", ino, err)
	}
	return attr, nil
}

// pin pins an inode for s. from is the session that asks for a lease, if any.
func (l *Leader) pin(ctx context.Context, s, from fs.Session, q metacall.Pin) (attr fs.Attr, g metacall.Grant, err error) {
	t, ino := l.sessions, q.Ino
	read := func(seen reading) (err error) {
		if attr, err = seen.Getattr(ino); err == nil {
			g.Records, err = recordsOf(seen, g.Leases, true)
		}
		return err
	}
	look := func(snap *readView) error { return read(snap.Whole()) }
	e, err := l.ownSession(ctx, s)
	if err == nil && e.HidesFiles() { // what it may not see it shall not pin either, not even for a moment
		look = func(snap *readView) error {
			record, err := snap.session(s)
			if err == nil && record.Squash.On() {
				err = snap.As(record).CheckOpen(ino)
			}
			if err != nil {
				return err
			}
			return read(snap.As(record))
		}
		if err = l.read(ctx, look); errors.Is(err, fs.ErrAccess) {
			if err = l.awaitOpenings(ctx, fs.Caller{Session: s.ID, Epoch: s.Epoch}, ino); err == nil {
				err = l.read(ctx, look)
			}
		}
	}
	if err != nil {
		return fs.Attr{}, g, err
	}
	removed, err := l.isRemovedFile(q)
	if removed { // a mount that has closed it may have dropped its data; the release brings the unpin
		_, err = l.awaitLeases(ctx, leases.Wish{Session: s.ID}, ino)
	}
	if err != nil {
		return fs.Attr{}, g, err
	}
	err = t.withSession(ctx, s, func(e *session) error {
		if _, reaping := t.pins.reaping[ino]; reaping || removed && !t.pins.mayBeOpenElsewhere(e, ino) {
			return fs.ErrNotExist
		}
		if len(e.pins) >= pinsMax || t.pins.byOwner[e.owner.Name] >= ownerPinsMax {
			return fs.ErrTooLarge
		}
		t.pins.pin(e, ino)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) && l.hasName(ino) {
		err = fmt.Errorf("it has just been linked: %w", fs.ErrUnavailable) // the mount asks again
	}
	if err != nil {
		return attr, g, err
	}
	if err := l.cfg.Faults.At("pin.registered"); err != nil {
		return attr, g, err
	}
	// An inode that does not exist gets no lease. If its creation was refused, the mount still has changes of
	// it, and would release that lease only after a commit that waits for the release.
	if errors.Is(l.local(look), fs.ErrNotExist) {
		err = l.read(ctx, look)
	}
	for again := true; again && err == nil; again = t.leases.Overtaken(s.ID, ino) {
		w, refused := l.allowedWish(ctx, from, q.Want)
		if refused != nil {
			return attr, g, refused
		}
		if g.Leases, err = l.awaitLeases(ctx, w, ino); err == nil {
			err = l.read(ctx, look)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		// Nobody can have pinned it with success, so that this pin is nobody else's. After another
		// error it stays: a second call may have succeeded meanwhile.
		t.mu.Lock()
		defer t.mu.Unlock()
		if e := t.sessions[s.ID]; e != nil && e.Epoch == s.Epoch {
			t.pins.unpin(e, ino)
		}
	}
	return attr, g, err
}

// isRemovedFile reports whether a Pin is for the first handle of its session on a file that has no
// name. Such a file can only be opened while another session has it open.
func (l *Leader) isRemovedFile(q metacall.Pin) (removed bool, err error) {
	if !q.FirstOpen {
		return false, nil
	}
	err = l.local(func(snap *readView) error {
		a, err := snap.Getattr(q.Ino)
		removed = err == nil && a.Nlink == 0 && !a.IsDir()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return removed, err
}

// pinTable knows which inodes are open, and which are being reaped. mu is that of the sessionTable.
type pinTable struct {
	t          *sessionTable
	counts     map[fs.Ino]int      // number of sessions that pin an inode; never 0
	byOwner    map[string]int      // number of pins of the sessions of a certificate; never 0
	reaping    map[fs.Ino]struct{} // inodes that a Reap is proposed for; they cannot be pinned any more
	oldOrphans []fs.Ino            // sorted; sessions that have not told their pins may have them open
}

// mayBeOpenElsewhere reports whether a session other than e has pinned an inode, or may still tell
// that it has. A session with outdated pins does not count: its mount may have closed the file and
// dropped the data. mu is held.
func (p *pinTable) mayBeOpenElsewhere(e *session, ino fs.Ino) bool {
	for _, other := range p.t.sessions {
		if _, pinned := other.pins[ino]; other != e && !other.life.HasOutdatedPins() && (pinned || !other.life.HasReported()) {
			return true
		}
	}
	return false
}

// arePinsKnown reports whether every live session has told its pins. mu is held.
func (p *pinTable) arePinsKnown() bool {
	for _, e := range p.t.sessions {
		if !e.life.HasReported() {
			return false
		}
	}
	return true
}

// keeps reports whether an orphan stays for the sake of a session that is away. mu is held.
func (p *pinTable) keeps(e *session, ino fs.Ino) bool {
	_, pinned := e.pins[ino]
	return pinned || !e.life.HasReported() && p.counts[ino] == 0 && (!p.t.suspends() || p.isOldOrphan(ino))
}

// isOldOrphan reports whether an inode may have been an orphan when the term began.
func (p *pinTable) isOldOrphan(ino fs.Ino) bool {
	at, found := slices.BinarySearch(p.oldOrphans, ino)
	return found || at == reapRound // the list has ended there
}

// pin registers a pin. mu is held. If the inode's locks are delegated to another session, the
// leader recalls that.
func (p *pinTable) pin(e *session, ino fs.Ino) {
	if _, ok := e.pins[ino]; !ok {
		p.counts[ino]++
		p.byOwner[e.owner.Name]++
		p.t.locks.recallDelegation(e.ID, ino)
	}
	e.pins[ino] = e.generation
}

// unpin removes a pin, if there is one. mu is held.
func (p *pinTable) unpin(e *session, ino fs.Ino) {
	if _, ok := e.pins[ino]; !ok {
		return
	}
	delete(e.pins, ino)
	p.t.locks.Closed(e.ID, ino)
	p.t.locks.wakeWaiters()
	p.byOwner[e.owner.Name]--
	if p.byOwner[e.owner.Name] == 0 {
		delete(p.byOwner, e.owner.Name)
	}
	p.counts[ino]--
	if p.counts[ino] == 0 {
		delete(p.counts, ino)
	}
}

// registerPins registers the pins that a session tells. mu is held. It fails if the session would
// then have more than limit: a session that attaches again and again with different lists, and
// never sends a keepalive, is refused and expires.
func (p *pinTable) registerPins(e *session, pins []fs.Ino, limit int) error {
	if len(pins) > 0 && len(e.pins)+len(pins) > limit {
		return fmt.Errorf("%d pins more than %d: %w", len(pins), len(e.pins), fs.ErrTooLarge)
	}
	for _, ino := range pins {
		p.pin(e, ino) // also if it is being reaped, because a link may save it
	}
	return nil
}

// completePins is called for the first keepalive of a session's new stream: the session has now
// told all its pins. Pins from before this stream that it has not told again are removed. mu is
// held.
func (p *pinTable) completePins(e *session) {
	for ino, generation := range e.pins {
		if generation < e.generation {
			p.unpin(e, ino)
		}
	}
}

// pinnable returns those of pins that a session may pin. That matters because a pinned orphan takes
// space on the disks.
func (l *Leader) pinnable(ctx context.Context, s fs.Session, pins []fs.Ino) (list []fs.Ino, err error) {
	if !s.HidesFiles() || len(pins) == 0 {
		return pins, nil
	}
	err = l.local(func(snap *readView) error {
		record, err := snap.session(s)
		if err != nil {
			return err
		}
		seen := snap.As(record)
		for _, ino := range pins {
			if ctx.Err() != nil { // each may be a long way to climb
				return context.Cause(ctx)
			}
			ok, err := seen.Pinnable(ino)
			if err != nil {
				return err
			}
			if ok {
				list = append(list, ino)
			}
		}
		return nil
	})
	return list, err
}

// pinCreated registers the pins of inodes that are about to be created, and returns those that were
// not pinned before. DESIGN.md, "Pins and orphans", explains why none of them is being reaped.
func (p *pinTable) pinCreated(ctx context.Context, s fs.Session, inos []fs.Ino) (fresh []fs.Ino, err error) {
	err = p.t.withSession(ctx, s, func(e *session) error {
		if ctx.Err() != nil { // the caller may have died, and its successor would never unpin them
			return context.Cause(ctx)
		}
		if len(e.pins)+len(inos) > pinsMax {
			// Not ErrTooLarge, which says that the transaction has not been decided: an earlier
			// attempt may have been.
			return fmt.Errorf("the session has %d pins: %w", len(e.pins), fs.ErrUnavailable)
		}
		for _, ino := range inos {
			if _, ok := e.pins[ino]; !ok {
				fresh = append(fresh, ino)
			}
			p.pin(e, ino)
		}
		return nil
	})
	return fresh, err
}

// unpinRefused removes the pins of inodes that will not be created, because their transaction was
// refused.
func (p *pinTable) unpinRefused(s fs.Session, inos []fs.Ino) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	e := p.t.sessions[s.ID]
	if e == nil || e.Epoch != s.Epoch {
		return
	}
	for _, ino := range inos {
		p.unpin(e, ino)
	}
}

func (p *pinTable) isPinned(ino fs.Ino) bool {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	return p.counts[ino] > 0
}

// beginReap marks the inodes that may be reaped now, so that they cannot be pinned any more. It
// marks none until every session has told its pins, or is suspended. Such a session keeps the
// orphans of earlier terms.
func (p *pinTable) beginReap(inos []fs.Ino) (marked []fs.Ino) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	for _, e := range p.t.sessions {
		if !e.life.HasReported() && e.life.Phase() != lifecycle.Suspended {
			return nil
		}
	}
	known := p.arePinsKnown()
	for _, ino := range inos {
		if p.counts[ino] == 0 && (known || !p.isOldOrphan(ino)) {
			p.reaping[ino] = struct{}{}
			marked = append(marked, ino)
		}
	}
	return marked
}

// endReap removes the marks.
func (p *pinTable) endReap(inos []fs.Ino) {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	for _, ino := range inos {
		delete(p.reaping, ino)
	}
}

// releaseStep is how many pins dropAll removes before other calls get the lock.
const releaseStep = 1000

// dropAll removes the pins of a session that has ended. There may be many, so it does not hold mu
// all the time.
func (p *pinTable) dropAll(e *session) {
	for more := true; more; {
		p.t.mu.Lock()
		left := releaseStep
		for ino := range e.pins {
			if left--; left < 0 {
				break
			}
			p.unpin(e, ino)
		}
		more = len(e.pins) > 0
		p.t.mu.Unlock()
	}
}
