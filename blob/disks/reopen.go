package disks

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// stableAfter is how long a disk must work until its earlier failures do not count any more.
	stableAfter = 10 * time.Minute
	// A disk that cannot be opened is tried again after these pauses.
	openPauseMin, openPauseMax = time.Second, 30 * time.Second
	// These are the pauses for a disk that opens and fails again, or whose store is foreign.
	// Such an attempt costs much more: the store reads its index, and calls may wait for the disk.
	flapPauseMin, flapPauseMax = 2 * time.Second, time.Minute
	// The pauses for a damaged store are this many times as long, because damage does not pass.
	damagePauseFactor = 10
	// remindEvery is the time between two log messages about a disk that still cannot be opened.
	remindEvery = time.Hour
)

// lingering is an error of Config.Open or Store.Close after which the store's process still exists,
// because it waits for the disk.
type lingering interface {
	error
	// Ended returns a channel that is closed when the process has ended.
	Ended() <-chan struct{}
}

// opener opens one disk, and opens it again after each failure. It never uses a store again that has
// failed. One goroutine owns it.
type opener struct {
	*Set
	d *disk

	request fs.DiskChange // of the operator, for the next attempt; empty: none
	// cause is the last failure of the working disk, or else the error of the first attempt. It is nil
	// at the start and after a request of the operator.
	cause                  error
	openPauses, flapPauses retry.Backoff
	loggedAt               time.Time
}

// run keeps a disk open until the Set is closed.
func (s *Set) run(d *disk) {
	o := &opener{Set: s, d: d, openPauses: retry.Backoff{Min: openPauseMin, Max: openPauseMax},
		flapPauses: retry.Backoff{Min: flapPauseMin, Max: flapPauseMax}}
	for s.ctx.Err() == nil {
		o.wait(o.attempt())
	}
}

// attempt opens the disk, and uses it until it fails. It returns the pause before the next attempt,
// and the errors of opening and closing the store.
func (o *opener) attempt() (pause time.Duration, err error) {
	o.mu.RLock()
	create := !o.d.listed || o.request == fs.DiskNew
	o.mu.RUnlock()
	if o.request != "" {
		o.request, o.cause = "", nil
	}
	store, err := o.cfg.Open(o.ctx, o.d.path, create)
	if err != nil {
		return o.notOpened(err), err
	}
	if err = o.opened(o.d, store); err != nil {
		return o.notOpened(err), store.Close()
	}
	pause = o.use(store)
	if err = store.Close(); err != nil && o.ctx.Err() != nil {
		o.log.Warn("a disk was not closed cleanly; the next start recovers it", "disk", o.d.path, "err", err)
	}
	return pause, err
}

// use waits until a working disk fails or the Set is closed. It returns the pause before the next attempt.
func (o *opener) use(store Store) time.Duration {
	d, began := o.d, time.Now()
	o.openPauses.Reset()
	var err error
	select {
	case err = <-store.Failed():
	case <-o.ctx.Done():
		o.setState(func() { d.state, d.store = opening, nil })
		return 0
	}
	o.setState(func() { d.workedFor = time.Since(began) })
	flaps := o.cause != nil && time.Since(began) < stableAfter
	o.cause = err
	if flaps {
		o.fail(err, true)
		return o.flapPauses.Next()
	}
	o.flapPauses.Reset()
	o.setState(func() { d.state, d.store, d.failures, d.failedSince = opening, nil, d.failures+1, time.Time{} })
	o.log.Warn("the store on a disk has failed and is opened again", "disk", d.path, "err", err)
	o.cfg.Lost()
	return 0
}

// notOpened records that an attempt has failed. It returns the pause before the next one.
func (o *opener) notOpened(err error) time.Duration {
	if o.ctx.Err() != nil {
		return 0
	}
	if o.cause == nil {
		o.cause = err
		o.fail(err, true)
	} else if err.Error() == o.cause.Error() {
		o.fail(err, false)
	} else {
		o.fail(fmt.Errorf("%w; after that the disk could not be opened again: %w", o.cause, err), false)
	}
	switch {
	case errors.Is(err, fs.ErrCorrupt):
		return damagePauseFactor * o.flapPauses.Next()
	case errors.Is(err, fs.ErrWrongCluster):
		return o.flapPauses.Next()
	}
	return o.openPauses.Next()
}

// fail marks the disk as failed, unless a request of the operator waits for the next attempt. isNew says
// that the failure has not been counted yet.
func (o *opener) fail(err error, isNew bool) {
	d, hasChanged := o.d, false
	o.setState(func() {
		if len(d.requests) > 0 {
			return
		}
		if isNew {
			d.failures++
		}
		hasChanged = d.state != failed
		d.state, d.store, d.err, d.failedSince = failed, nil, err, cmp.Or(d.failedSince, time.Now())
	})
	if hasChanged {
		o.loggedAt = time.Now()
		o.log.Error("this node continues without one of its disks, and keeps trying to open it; "+
			"it copies the blobs that it had there from other nodes", "disk", d.path, "err", err)
		o.cfg.Lost()
		return
	}
	level := slog.LevelDebug
	if time.Since(o.loggedAt) >= remindEvery {
		level, o.loggedAt = slog.LevelWarn, time.Now()
	}
	o.log.Log(o.ctx, level, "a disk still cannot be opened", "disk", d.path, "err", err)
}

// wait returns when the next attempt is due: after the pause, and after the end of the last process. That
// process has the lock of the store, and further ones would pile up on a disk that hangs. An operator's
// request ends the wait at once, because another disk may have been mounted.
func (o *opener) wait(pause time.Duration, last error) {
	paused := time.NewTimer(pause)
	defer paused.Stop()
	if old, ok := errors.AsType[lingering](last); ok && o.ctx.Err() == nil {
		o.fail(fmt.Errorf("%w; %w", o.cause, old), false)
		select {
		case <-old.Ended():
		case o.request = <-o.d.requests:
			return
		case <-o.ctx.Done():
		}
	}
	select {
	case <-paused.C:
	case o.request = <-o.d.requests:
	case <-o.ctx.Done():
	}
}

// openAgain has a failed disk opened at once. With fs.DiskNew the operator may have put a new disk in its
// place, which then gets a new store. The state of the old disk, drained or with failures, is forgotten.
func (s *Set) openAgain(d *disk, change fs.DiskChange) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.ctx.Err() != nil:
		return fs.ErrClosed
	case d.state != failed && change == fs.DiskOpen:
		return nil // the disk has returned before the operator could say so
	case d.state != failed:
		return fmt.Errorf("disk %s has not failed: %w", d.path, fs.ErrExist)
	case change == fs.DiskNew:
		if err := s.setDraining(d, false); err != nil {
			return err
		}
		d.failures = 0
	}
	d.state = opening
	d.requests <- change // does not block: a disk with a request does not count as failed
	s.changed.Announce()
	return nil
}
