package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/lock"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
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
			t.locks.checks.Replied(s.ID, c.Lock.Ino, c.Ticket)
			return nil
		})
	}
	if err == nil {
		a, err = t.locks.lockWhenKnown(ctx, s, c)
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

// lockService connects the lock table with the mounts: it recalls delegations, asks for lock checks
// and wakes waiting requests. mu is that of the sessionTable.
type lockService struct {
	*lock.Table
	t      *sessionTable
	checks lockchecks.Checks // has its own lock, which may be taken while mu is held
	waits  map[*lockWait]struct{}
}

// returnMax bounds how long a call waits for another mount to return a delegation. After that, the
// caller gets LockLater and repeats the call.
const returnMax = time.Second

// checkMax is the same for lock checks.
const checkMax = 2 * time.Second

// lockWhenKnown carries out a lock call. If another session decides about the file's locks, it has
// that session return the delegation first. If another session's lock is in the way, it has that
// session check its locks first.
func (ls *lockService) lockWhenKnown(ctx context.Context, s fs.Session, c *fs.LockCall) (a fs.LockAnswer, err error) {
	returnEnd, checksEnd := time.After(returnMax), time.Now().Add(checkMax)
	var checked []fs.SessionID
	wait := &lockWait{lockNeed: lockNeed{s.ID, c.Lock.Ino}}
	defer ls.endLockWait(wait)
	for {
		var returned <-chan struct{}
		var check *lockchecks.Check
		var note *command.Suspend
		var own *command.NoteLocks
		err = ls.t.withSession(ctx, s, func(e *session) (err error) {
			if err := e.checkActive(); err != nil {
				return err
			}
			var refused bool
			if a, refused = ls.refuseForAbsent(c, e); refused {
				return nil
			}
			if note = ls.unrecordedLockOfOther(c); note != nil {
				return nil
			}
			if own = ls.missingNote(e, c); own != nil {
				return nil
			}
			if check = ls.checkLocks(e, c, checked); check != nil {
				ls.beginLockWait(wait, []fs.SessionID{check.Holder})
				return nil
			}
			returned = ls.recallDelegation(e.ID, c.Lock.Ino)
			a, err = ls.lock(e, c)
			if isRequest(c) && (a.State == fs.LockLater || a.State == fs.LockQueued) {
				ls.beginLockWait(wait, ls.Obstacles(e.ID, &c.Lock))
			}
			return err
		})
		if note != nil {
			if err = ls.recordLockOfOther(ctx, note); err == nil {
				continue
			}
		}
		if own != nil {
			if err = ls.applyNote(ctx, own); err == nil {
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
func (ls *lockService) checkLocks(s *session, c *fs.LockCall, checked []fs.SessionID) *lockchecks.Check {
	if _, pinned := s.pins[c.Lock.Ino]; !pinned || c.Action != fs.LockTry && c.Action != fs.LockTest {
		return nil
	}
	holder := ls.t.sessions[ls.Blocker(s.ID, &c.Lock)]
	if holder == nil || holder == s || !holder.checksLocks && !holder.life.IsAway() || slices.Contains(checked, holder.ID) {
		return nil
	}
	if holder.life.IsAway() && ls.keepsLocks(holder) { // it would not reply
		return nil
	}
	check := ls.checks.Begin(ls.t.l.term, holder.ID, c.Lock.Ino)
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

// beginLockWait is called when a call cannot be decided because of other sessions. Those whose locks
// have lapsed end now. If the call waits, it does so for the first one, which ends if its locks lapse
// meanwhile. mu is held.
func (ls *lockService) beginLockWait(w *lockWait, holders []fs.SessionID) {
	if len(holders) > 0 {
		for _, id := range holders {
			if e := ls.t.sessions[id]; e != nil && id != w.by {
				ls.t.needLocksOrPins(e, ls.t.neededBy(w.by, w.String()))
			}
		}
		w.holder, ls.waits[w] = holders[0], struct{}{}
	}
}

func (ls *lockService) endLockWait(w *lockWait) {
	if w.holder != 0 {
		ls.t.mu.Lock()
		defer ls.t.mu.Unlock()
		delete(ls.waits, w)
	}
}

// recallDelegation is called for session s. If another session decides about the locks of ino,
// recallDelegation asks that session to return the delegation. It returns a channel that is closed
// when the delegation has ended, or nil if there is none. mu is held. If the session has no stream,
// the first keepalive of its next one returns all its delegations.
func (ls *lockService) recallDelegation(s fs.SessionID, ino fs.Ino) <-chan struct{} {
	d := ls.Delegation(ino)
	if d == nil || d.Session == s {
		return nil
	}
	if e := ls.t.sessions[d.Session]; !d.Recalled && e != nil && e.stream != nil {
		d.Recalled = true
		e.stream.out.RecallLocks(ino)
	}
	return d.Ended
}

// lock carries out a lock call. mu is held. A session can lock only inodes that it has pinned:
// others it has not open, or may not see.
func (ls *lockService) lock(e *session, c *fs.LockCall) (fs.LockAnswer, error) {
	generation, pinned := e.pins[c.Lock.Ino]
	releases := c.Action == fs.LockUnlock || c.Action == fs.LockDowngrade || c.Action == fs.LockCancel
	if !pinned && e.life.HasReported() && !releases {
		return fs.LockAnswer{}, fmt.Errorf("the session has not pinned it: %w", fs.ErrAccess)
	}
	if !pinned && c.Action == fs.LockTest {
		return fs.LockAnswer{State: fs.LockLater}, nil // it has not told what it has pinned
	}
	if pinned && generation < e.generation && !releases {
		return fs.LockAnswer{State: fs.LockLater}, nil // completePins may remove this pin, and the lock with it
	}
	shared := ls.t.pins.counts[c.Lock.Ino] > 1
	call := *c
	call.Delegable = c.Delegable && pinned && !shared
	a := ls.Do(e.ID, fs.TimeOf(time.Now()), &call)
	a.OpenElsewhere = shared
	ls.wakeWaiters()
	return a, nil
}

// wakeWaiters tells mounts which of their queued lock requests are worth repeating. mu is held. A
// session without a stream repeats all of them when it has attached again.
func (ls *lockService) wakeWaiters() {
	for _, w := range ls.Take() {
		if e := ls.t.sessions[w.Session]; e != nil && e.stream != nil {
			e.stream.out.TellTicket(w.Ticket)
		}
	}
}

// reclaim takes over the locks that a session tells a new leader, or moves from its mount's last
// session. mu is held. If another session holds one of them, or may have had it, the claiming session is
// ended, so that it does not rely on a lock that it does not have.
func (ls *lockService) reclaim(e *session, c fs.LockReclaim) error {
	c.Locks = ls.withoutUnpinned(e, c.Locks)
	take := ls.Reclaim
	if c.From != 0 {
		take = ls.move
	}
	if !take(e.ID, fs.TimeOf(time.Now()), c) {
		ls.t.l.logger.Error("a session claims locks that another one may hold; it is ended", "session", e.ID,
			"host", e.mount.Host, "path", e.mount.Path)
		ls.t.step(e, lifecycle.Expire, "it claims locks that another session may hold")
		return fmt.Errorf("session %d claims locks that another one may hold: %w", e.ID, fs.ErrUnavailable)
	}
	ls.wakeWaiters()
	return nil
}

// withoutUnpinned leaves out the claims on inodes that a session has not pinned: it may not even see these
// inodes, and could have the session of the real holder ended. But the file may also have left the
// session's subtree while it was locked, so the mount is told. mu is held.
func (ls *lockService) withoutUnpinned(e *session, claims []fs.Lock) (pinned []fs.Lock) {
	refused, seen := map[fs.Ino]bool{}, map[fs.Ino]bool{}
	for _, l := range claims {
		_, ok := e.pins[l.Ino]
		if ok {
			pinned = append(pinned, l)
		}
		if (!ok || e.refusedLocks[l.Ino]) && !seen[l.Ino] && !ls.HasLocks(e.ID, l.Ino) {
			refused[l.Ino] = true
			e.stream.out.TellLostLocks(l.Ino)
		}
		seen[l.Ino] = true
	}
	e.refusedLocks = refused
	return pinned
}

// lockTextMax is the number of bytes of host names and paths in one list of locks.
const lockTextMax = 4 << 20

// The search for the paths in one list of locks ends at these bounds. Names from before feature level 15
// need a scan of their directory.
const lockPathsTime, lockPathsBytes = time.Second, 1 << 20

// awaitDelegations has the sessions return their delegations of ino, or all if ino is 0, and waits
// for that. It leaves out sessions that are away.
func (ls *lockService) awaitDelegations(ctx context.Context, ino fs.Ino) {
	ctx, cancel := context.WithTimeout(ctx, returnMax)
	defer cancel()
	var returned []<-chan struct{}
	ls.t.mu.Lock()
	for _, delegated := range ls.Delegated() {
		holder := ls.t.sessions[ls.Delegation(delegated).Session]
		if (ino == 0 || ino == delegated) && (holder == nil || !holder.life.IsAway()) {
			returned = append(returned, ls.recallDelegation(0, delegated))
		}
	}
	ls.t.mu.Unlock()
	for _, one := range returned {
		select {
		case <-one:
		case <-ctx.Done():
			return
		}
	}
}

// unrecordedLockOfOther returns a command that must be applied before a lock call: a suspended session may
// have a lock on the file that this leader does not know. mu is held.
func (ls *lockService) unrecordedLockOfOther(c *fs.LockCall) *command.Suspend {
	if !isRequest(c) { // a test may reply that nobody has the lock
		return nil
	}
	for _, e := range ls.t.sessions {
		if e.life.MayHideLocks() && !e.lockedByOthers.MayHave(c.Lock.Ino) {
			return &command.Suspend{Session: e.ID, Epoch: e.Epoch, Mark: e.life.Mark(), Locked: c.Lock.Ino}
		}
	}
	return nil
}

func (ls *lockService) recordLockOfOther(ctx context.Context, cmd *command.Suspend) error {
	_, err := ls.t.l.change(ctx, cmd)
	ls.t.mu.Lock()
	defer ls.t.mu.Unlock()
	if e := ls.t.sessions[cmd.Session]; err == nil && e != nil && e.life.Mark() == cmd.Mark {
		e.lockedByOthers.Add(cmd.Locked)
	}
	return err
}

// lockNeed is a request for a lock that waits for another session.
type lockNeed struct {
	by  fs.SessionID
	ino fs.Ino
}

func (n lockNeed) String() string { return fmt.Sprintf("a lock on inode %d", n.ino) }

// neededLocks returns, for each late session that lock requests wait for, one of these. mu is held.
func (ls *lockService) neededLocks(late map[fs.SessionID]bool) map[fs.SessionID]lockNeed {
	needs := map[fs.SessionID]lockNeed{}
	for s, l := range ls.WaitingFor(late) {
		for _, holder := range ls.Obstacles(s, l) {
			needs[holder] = lockNeed{s, l.Ino}
		}
	}
	for w := range ls.waits {
		needs[w.holder] = w.lockNeed
	}
	return needs
}
