package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lockchecks"
)

var _ fs.LockLister = (*Leader)(nil)

// Lock implements fs.Locker. It carries the call out in the lock table and proves leadership
// afterwards.
func (l *Leader) Lock(ctx context.Context, s fs.Session, c *fs.LockCall) (a fs.LockAnswer, err error) {
	arrival := time.Now()
	t := l.sessions
	_, err = l.ownSession(ctx, s)
	if err == nil && c.Action == fs.LockChecked {
		return fs.LockAnswer{State: fs.LockGranted}, t.withSession(ctx, s, func(*session) error {
			t.checks.Replied(s.ID, c.Lock.Ino, c.Ticket)
			return nil
		})
	}
	if err == nil {
		a, err = t.lockWhenKnown(ctx, s, c)
	}
	if err == nil {
		err = l.cfg.Faults.At("lock.done")
	}
	if err == nil {
		err = l.log.ProveLeader(ctx, arrival)
	}
	if err != nil {
		return fs.LockAnswer{}, fmt.Errorf("lock inode %d: %w", c.Lock.Ino, err)
	}
	return a, nil
}

// returnMax bounds how long a call waits for another mount to return a delegation. After that, the
// caller gets LockLater and repeats the call.
const returnMax = time.Second

// checkMax is the same for lock checks.
const checkMax = 2 * time.Second

// lockWhenKnown carries out a lock call. If another session decides about the file's locks, it has
// that session return the delegation first. If another session's lock is in the way, it has that
// session check its locks first.
func (t *sessionTable) lockWhenKnown(ctx context.Context, s fs.Session, c *fs.LockCall) (a fs.LockAnswer, err error) {
	returnEnd, checksEnd := time.After(returnMax), time.Now().Add(checkMax)
	var checked []fs.SessionID
	wait := &lockWait{lockNeed: lockNeed{s.ID, c.Lock.Ino}}
	defer t.endLockWait(wait)
	for {
		var returned <-chan struct{}
		var check *lockchecks.Check
		var note *command.Suspend
		err = t.withSession(ctx, s, func(e *session) (err error) {
			if err := e.checkActive(); err != nil {
				return err
			}
			if note = t.unnotedLock(c); note != nil {
				return nil
			}
			if check = t.checkLocks(e, c, checked); check != nil {
				t.beginLockWait(wait, []fs.SessionID{check.Holder})
				return nil
			}
			returned = t.recallDelegation(e.ID, c.Lock.Ino)
			a, err = t.lock(e, c)
			asks := c.Action == fs.LockTry || c.Action == fs.LockTest || c.Action == fs.LockWait
			if asks && (a.State == fs.LockLater || a.State == fs.LockQueued) {
				t.beginLockWait(wait, t.locks.Obstacles(e.ID, &c.Lock))
			}
			return err
		})
		if note != nil {
			if err = t.noteLock(ctx, note); err == nil {
				continue
			}
		}
		if check != nil {
			if !check.Wait(ctx, checksEnd) {
				return fs.LockAnswer{State: fs.LockLater}, nil
			}
			checked = append(checked, check.Holder)
			continue
		}
		if err != nil || a.State != fs.LockLater || returned == nil {
			return a, err
		}
		select {
		case <-returned:
		case <-returnEnd:
			return a, nil
		case <-ctx.Done():
			return a, nil
		}
	}
}

// checkLocks starts a lock check if another session's lock is in the way of a call of s, and that
// session is not among those that have been checked for the call. Otherwise it returns nil. mu is
// held.
func (t *sessionTable) checkLocks(s *session, c *fs.LockCall, checked []fs.SessionID) *lockchecks.Check {
	if _, pinned := s.pins[c.Lock.Ino]; !pinned || c.Action != fs.LockTry && c.Action != fs.LockTest {
		return nil
	}
	holder := t.sessions[t.locks.Blocker(s.ID, &c.Lock)]
	if holder == nil || holder == s || !holder.checksLocks && holder.presence != away || slices.Contains(checked, holder.ID) {
		return nil
	}
	check := t.checks.Begin(t.l.term, holder.ID, c.Lock.Ino)
	if holder.stream != nil {
		holder.stream.out.CheckLocks(c.Lock.Ino, check.Number)
	}
	return check
}

// lockWait is a call that waits for another session to check its locks, or to return a delegation.
type lockWait struct {
	lockNeed
	holder fs.SessionID // 0: the call has not waited yet
}

// beginLockWait is called when a call cannot be decided because of other sessions. Those that are away
// end now. If the call waits, it does so for the first one, which ends if it goes away meanwhile. mu is
// held.
func (t *sessionTable) beginLockWait(w *lockWait, holders []fs.SessionID) {
	if len(holders) > 0 {
		for _, id := range holders {
			if e := t.sessions[id]; e != nil && id != w.by {
				t.needLocksOrPins(e, t.neededBy(w.by, w.String()))
			}
		}
		w.holder, t.lockWaits[w] = holders[0], struct{}{}
	}
}

func (t *sessionTable) endLockWait(w *lockWait) {
	if w.holder != 0 {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.lockWaits, w)
	}
}

// recallDelegation is called for session s. If another session decides about the locks of ino,
// recallDelegation asks that session to return the delegation. It returns a channel that is closed
// when the delegation has ended, or nil if there is none. mu is held. If the session has no stream,
// the first keepalive of its next one returns all its delegations.
func (t *sessionTable) recallDelegation(s fs.SessionID, ino fs.Ino) <-chan struct{} {
	d := t.locks.Delegation(ino)
	if d == nil || d.Session == s {
		return nil
	}
	if e := t.sessions[d.Session]; !d.Recalled && e != nil && e.stream != nil {
		d.Recalled = true
		e.stream.out.RecallLocks(ino)
	}
	return d.Ended
}

// lock carries out a lock call. mu is held. A session can lock only inodes that it has pinned:
// others it has not open, or may not see.
func (t *sessionTable) lock(e *session, c *fs.LockCall) (fs.LockAnswer, error) {
	_, pinned := e.pins[c.Lock.Ino]
	if !pinned && e.pinsKnown && c.Action != fs.LockUnlock && c.Action != fs.LockCancel {
		return fs.LockAnswer{}, fmt.Errorf("the session has not pinned it: %w", fs.ErrAccess)
	}
	if !pinned && c.Action == fs.LockTest {
		return fs.LockAnswer{State: fs.LockLater}, nil // it has not told what it has pinned
	}
	shared := t.pins[c.Lock.Ino] > 1
	call := *c
	call.Delegable = c.Delegable && pinned && !shared
	a := t.locks.Do(e.ID, fs.TimeOf(time.Now()), &call)
	a.OpenElsewhere = shared
	t.wakeWaiters()
	return a, nil
}

// wakeWaiters tells mounts which of their queued lock requests are worth repeating. mu is held. A
// session without a stream repeats all of them when it has attached again.
func (t *sessionTable) wakeWaiters() {
	for _, w := range t.locks.Take() {
		if e := t.sessions[w.Session]; e != nil && e.stream != nil {
			e.stream.out.TellTicket(w.Ticket)
		}
	}
}

// reclaim takes over the locks that a session tells a new leader. mu is held. Locks on inodes that
// the session has not pinned are ignored: it may not even see these inodes, and could have the
// session of the real holder ended. If two sessions tell conflicting locks, the second one is
// ended, so that it does not rely on a lock that it does not have.
func (t *sessionTable) reclaim(e *session, c fs.LockReclaim) error {
	c.Locks = slices.DeleteFunc(slices.Clone(c.Locks), func(l fs.Lock) bool { _, pinned := e.pins[l.Ino]; return !pinned })
	if !t.locks.Reclaim(e.ID, fs.TimeOf(time.Now()), c) {
		t.l.logger.Error("a session claims locks that another one holds; it is ended", "session", e.ID,
			"host", e.mount.Host, "path", e.mount.Path)
		e.expiring, e.reason = true, "it claims locks that another session holds"
		t.l.loops.Go(func() { t.expire(e) })
		return fmt.Errorf("session %d claims locks that another one holds: %w", e.ID, fs.ErrUnavailable)
	}
	t.wakeWaiters()
	return nil
}

// lockTextMax is the number of bytes of host names and paths in one list of locks.
const lockTextMax = 4 << 20

// Locks implements fs.LockLister.
func (l *Leader) Locks(ctx context.Context, ino fs.Ino, limit int) (*fs.LockList, error) {
	arrival := time.Now()
	l.sessions.awaitDelegations(ctx, ino)
	list := l.sessions.listLocks(ino, limit)
	if err := l.log.ProveLeader(ctx, arrival); err != nil {
		return nil, fmt.Errorf("list the locks: %w", err)
	}
	return list, nil
}

// awaitDelegations has the sessions return their delegations of ino, or all if ino is 0, and waits
// for that. It leaves out sessions that are away.
func (t *sessionTable) awaitDelegations(ctx context.Context, ino fs.Ino) {
	ctx, cancel := context.WithTimeout(ctx, returnMax)
	defer cancel()
	var returned []<-chan struct{}
	t.mu.Lock()
	for _, delegated := range t.locks.Delegated() {
		holder := t.sessions[t.locks.Delegation(delegated).Session]
		if (ino == 0 || ino == delegated) && (holder == nil || holder.presence != away) {
			returned = append(returned, t.recallDelegation(0, delegated))
		}
	}
	t.mu.Unlock()
	for _, one := range returned {
		select {
		case <-one:
		case <-ctx.Done():
			return
		}
	}
}

func (t *sessionTable) listLocks(ino fs.Ino, limit int) *fs.LockList {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := &fs.LockList{Unreported: t.locks.Unreported(), Time: fs.TimeOf(time.Now())}
	list.Locks, list.More = t.locks.List(ino, limit)
	text := 0
	for i := range list.Locks {
		l := &list.Locks[i]
		e := t.sessions[l.Session]
		if e == nil {
			continue
		}
		l.Host, l.Path = e.mount.Host, e.mount.Path
		if text += len(l.Host) + len(l.Path); text > lockTextMax {
			list.More += len(list.Locks) - i
			list.Locks = list.Locks[:i]
			break
		}
	}
	return list
}
