package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/metacall"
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
		err = l.read(ctx, look)
	}
	if err != nil {
		return fs.Attr{}, g, err
	}
	removed, err := l.isRemovedFile(q)
	if err != nil {
		return fs.Attr{}, g, err
	}
	err = t.withSession(ctx, s, func(e *session) error {
		if _, reaping := t.reaping[ino]; reaping || removed && !t.mayBeOpenElsewhere(e, ino) {
			return fs.ErrNotExist
		}
		if len(e.pins) >= pinsMax {
			return fs.ErrTooLarge
		}
		t.pin(e, ino)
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
			t.unpin(e, ino)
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

// mayBeOpenElsewhere reports whether a session other than e has pinned an inode, or may still tell
// that it has. mu is held.
func (t *sessionTable) mayBeOpenElsewhere(e *session, ino fs.Ino) bool {
	others := t.pins[ino]
	if _, own := e.pins[ino]; own { // a handle that was closed a moment ago
		others--
	}
	return others > 0 || !t.arePinsKnown()
}

// arePinsKnown reports whether every live session has told its pins. mu is held.
func (t *sessionTable) arePinsKnown() bool {
	for _, e := range t.sessions {
		if !e.pinsKnown {
			return false
		}
	}
	return true
}

// keeps reports whether an orphan stays for the sake of a session that is away. mu is held.
func (t *sessionTable) keeps(e *session, ino fs.Ino) bool {
	_, pinned := e.pins[ino]
	return pinned || !e.pinsKnown && t.pins[ino] == 0 && (!t.suspends() || t.isOldOrphan(ino))
}

// isOldOrphan reports whether an inode may have been an orphan when the term began.
func (t *sessionTable) isOldOrphan(ino fs.Ino) bool {
	at, found := slices.BinarySearch(t.oldOrphans, ino)
	return found || at == reapRound // the list has ended there
}

// pin registers a pin. mu is held. If the inode's locks are delegated to another session, the
// leader recalls that.
func (t *sessionTable) pin(e *session, ino fs.Ino) {
	if _, ok := e.pins[ino]; !ok {
		t.pins[ino]++
		t.recallDelegation(e.ID, ino)
	}
	e.pins[ino] = e.generation
}

// unpin removes a pin, if there is one. mu is held.
func (t *sessionTable) unpin(e *session, ino fs.Ino) {
	if _, ok := e.pins[ino]; !ok {
		return
	}
	delete(e.pins, ino)
	t.locks.Closed(e.ID, ino)
	t.wakeWaiters()
	if t.pins[ino]--; t.pins[ino] == 0 {
		delete(t.pins, ino)
	}
}

// registerPins registers the pins that a session tells. mu is held. It fails if the session would
// then have more than limit: a session that attaches again and again with different lists, and
// never sends a keepalive, is refused and expires.
func (t *sessionTable) registerPins(e *session, pins []fs.Ino, limit int) error {
	if len(pins) > 0 && len(e.pins)+len(pins) > limit {
		return fmt.Errorf("%d pins more than %d: %w", len(pins), len(e.pins), fs.ErrTooLarge)
	}
	for _, ino := range pins {
		t.pin(e, ino) // also if it is being reaped, because a link may save it
	}
	return nil
}

// completePins is called for the first keepalive of a session's new stream: the session has now
// told all its pins. Pins from before this stream that it has not told again are removed. mu is
// held.
func (t *sessionTable) completePins(e *session) {
	e.pinsKnown = true
	for ino, generation := range e.pins {
		if generation < e.generation {
			t.unpin(e, ino)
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
