package leader

import (
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// This file decides when a session lapses, is suspended or ends: by its silence, and by what others
// need of it. See DESIGN.md, "Sessions that are away".

// arbitrate keeps the table in line with the replicated state, and ends sessions that have become silent,
// until the term ends.
func (t *sessionTable) arbitrate() {
	t.endOldCompactors()
	t.l.loops.Go(t.serveNeeds)
	retry.Every(t.l.ctx, t.period, func() {
		if err := t.sync(true); err != nil {
			t.l.logger.Warn("cannot read the sessions", "err", err)
			return
		}
		t.checkSilent()
		t.locks.renewLockNotes()
		t.trimLeases()
		t.limitMemory()
		for _, id := range t.absent() {
			t.l.reservations.Keepalive(id, true, time.Now()) // the mount may have unflushed changes under them
		}
	})
}

// serveNeeds runs until the term ends. Whenever a call begins to wait for the lease of a silent
// session, it checks the silent sessions at once, and not at the next regular check.
func (t *sessionTable) serveNeeds() {
	for {
		select {
		case <-t.leases.Needed():
			t.checkSilent()
		case <-t.l.ctx.Done():
			return
		}
	}
}

// trimLeases keeps the leases within their budget. A mount that is away releases none, and may have
// died. So its session is suspended if it has more than its share, but never ended.
func (t *sessionTable) trimLeases() {
	silent := t.leases.Trim()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range silent {
		if e := t.sessions[id]; e != nil && e.life.GivesWay(t.clock.Now()) && t.suspends() && e.confirms {
			t.makeWay(e, "the leader needs the memory of its leases")
		}
	}
}

// endOldCompactors ends the sessions of compactors from earlier terms. They have often died with their
// leader, and the grace period would wait for them.
func (t *sessionTable) endOldCompactors() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.sessions {
		if e.mount.Path == fs.CompactorPath && !e.life.HasReported() {
			t.step(e, lifecycle.Expire, "the leader has changed")
		}
	}
}

// expiryPeriod is how often the leader looks for silent sessions: a tenth of the shortest session
// timeout, between 10 ms and 1 s.
func (t *sessionTable) expiryPeriod() time.Duration {
	period := time.Second
	err := t.l.local(func(s *readView) error {
		config, ok, err := s.Config()
		if ok && err == nil {
			period = min(period, time.Duration(config.SessionTimeout)*time.Millisecond/10)
		}
		return err
	})
	if err != nil {
		t.l.logger.Warn("cannot read the configuration", "err", err)
	}
	return max(period, 10*time.Millisecond)
}

// expiry is how long a session may be silent. That is longer than the session's own timeout, after
// which its mount stops using it.
func (t *sessionTable) expiry(e *session) time.Duration {
	d := time.Duration(e.TimeoutMillis) * time.Millisecond
	if margin := t.l.cfg.Expiry; margin > 0 {
		return d + margin
	}
	return d + d/4
}

// revokeTimeout is how long a session may take to release a lease that the leader revokes. Its
// mount stops using its leases one session timeout after the recall was sent.
func revokeTimeout(s *fs.Session) time.Duration {
	d := time.Duration(s.TimeoutMillis) * time.Millisecond
	return d + d/20
}

// checkSilent deals with the sessions that have sent no keepalive, or have not released a revoked
// lease, for too long. The time in which this leader itself did not run does not count, because it
// heard nobody then.
func (t *sessionTable) checkSilent() {
	if late := t.checkTimeouts(); len(late) > 0 {
		t.checkNeeds(late)
	}
}

// checkTimeouts ends the sessions that must end whether or not somebody waits for them. late has the
// courteous sessions that are silent, or have not released a revoked lease in time.
func (t *sessionTable) checkTimeouts() (late map[fs.SessionID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	overdue := t.leases.Overdue()
	late = map[fs.SessionID]bool{}
	t.clock.Tick()
	now := t.clock.Now()
	for _, e := range t.sessions {
		silence, isOverdue := now-e.heard, slices.Contains(overdue, e.ID)
		switch {
		case e.mount.Courteous && t.level.Load() >= state.LevelAbsences && silence <= max(fs.AwayMax, t.expiry(e)):
			t.noteSilence(e, silence)
			if e.life.IsSilent() || isOverdue {
				late[e.ID] = true
			}
		case silence > t.expiry(e):
			t.step(e, lifecycle.Expire, fmt.Sprintf("it has been silent for %v", silence.Round(time.Millisecond)))
		case isOverdue:
			t.step(e, lifecycle.Expire, "it has not released a revoked lease")
		}
	}
	return late
}

// noteSilence tells the state machine of a courteous session which times have passed. mu is held.
func (t *sessionTable) noteSilence(e *session, silence time.Duration) {
	if silence > min(t.expiry(e), revokeTimeout(&e.Session)) {
		t.step(e, lifecycle.Lapse, "")
	}
	if silence > t.expiry(e) {
		t.step(e, lifecycle.TimeOut, "")
	}
	if e.life.IsAway() {
		t.locks.Withdraw(e.ID) // a lock that it were granted would make it needed
	}
}

// noteCall is called for each call of a session. If that is away, its mount is back, but attaches
// over another connection, which may work only some seconds later. So the first call gives it one
// time-out for that. mu is held.
func (t *sessionTable) noteCall(e *session) {
	if !e.life.IsAway() {
		return
	}
	first := t.spare(e)
	if !first || e.life.HasReported() {
		return
	}
	// Mounts that were cut off together return together. In the grace period, the first one would end
	// the others with its first lookup.
	for _, other := range t.sessions {
		if !other.life.HasReported() {
			t.spare(other)
		}
	}
}

func (t *sessionTable) spare(e *session) bool {
	first := e.life.Spare(t.clock.Now() + revokeTimeout(&e.Session))
	if first {
		t.leases.Forgive(e.ID)
	}
	return first
}

// checkNeeds makes way for the calls that wait for some courteous sessions. It takes shared leases
// on directories, if that is all that is needed.
func (t *sessionTable) checkNeeds(late map[fs.SessionID]bool) {
	needs := t.leases.Needs(late)
	dirs := t.sharedDirs(needs)
	t.mu.Lock()
	defer t.mu.Unlock()
	overdue, locks := t.leases.Overdue(), t.locks.neededLocks(late)
	for id := range late {
		e := t.sessions[id]
		if e == nil || e.life.IsEnding() || e.life.Phase() == lifecycle.Resuming {
			continue
		}
		if need, locked := locks[id]; locked {
			t.needLocksOrPins(e, t.neededBy(need.by, need.String()))
		}
		left := t.takeDirs(e, needs[id], dirs)
		if len(left) == 0 || e.life.IsServed() && !e.life.GivesWay(t.clock.Now()) && !slices.Contains(overdue, id) {
			continue
		}
		switch reason := t.neededBy(left[0].By, fmt.Sprintf("a lease on inode %d", left[0].Ino)); {
		case t.suspends() && e.life.IsSilent():
			t.makeWay(e, reason)
		case !t.suspends() || !t.isAboutToLapse(e):
			t.step(e, lifecycle.Expire, reason)
		}
	}
}

// isAboutToLapse reports whether a session has been silent for most of its time. The last keepalive
// may have arrived just after a revocation. Then that is overdue a moment before the lease can be
// taken. mu is held.
func (t *sessionTable) isAboutToLapse(e *session) bool {
	limit := revokeTimeout(&e.Session)
	return t.clock.Now()-e.heard >= limit-limit/6
}

// makeWay suspends a silent session that blocks other sessions. It ends the session instead if the
// feature level or the mount does not support suspension. mu is held.
func (t *sessionTable) makeWay(e *session, reason string) {
	if !t.suspends() || e.life.HasReported() && !e.confirms { // its mount cannot resume, or has no work yet
		t.step(e, lifecycle.Expire, reason)
	} else {
		t.step(e, lifecycle.Suspend, reason)
	}
}

// needLocksOrPins is called when the locks or open files of an away session block others. If this
// leader knows those locks and files, it ends the session once its locks have lapsed. Otherwise it calls
// makeWay. mu is held.
func (t *sessionTable) needLocksOrPins(e *session, reason string) {
	switch {
	case !e.life.GivesWay(t.clock.Now()):
	case !e.life.HasReported():
		t.makeWay(e, reason)
	case !t.locks.keepsLocks(e):
		t.step(e, lifecycle.Expire, reason)
	}
}

// needPins stops waiting for the sessions that are away and have not told this leader their pins.
func (t *sessionTable) needPins() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.sessions {
		if !e.life.HasReported() {
			t.needLocksOrPins(e, "the leader needs to know its open files, to delete removed ones")
		}
	}
}

// sharedDirs returns the directories among the inodes whose shared leases are needed.
func (t *sessionTable) sharedDirs(needs map[fs.SessionID][]leases.Need) inoSet {
	dirs := inoSet{}
	for _, list := range needs {
		for _, n := range list {
			if n.Held != fs.LeaseShared {
				continue
			}
			_ = t.l.local(func(s *readView) error { // after an error it counts as a file
				attr, err := s.Getattr(n.Ino)
				dirs[n.Ino] = err == nil && attr.IsDir()
				return nil
			})
		}
	}
	return dirs
}

// takeDirs takes the needed shared leases on directories from a session whose mount has stopped using
// its leases, and returns the other needs. mu is held, so that no keepalive is acknowledged in between.
func (t *sessionTable) takeDirs(e *session, needs []leases.Need, dirs inoSet) (left []leases.Need) {
	if !e.life.IsSilent() && !t.isAboutToLapse(e) {
		return needs
	}
	var taken []fs.Ino
	for _, n := range needs {
		if n.Held == fs.LeaseShared && dirs[n.Ino] {
			taken = append(taken, n.Ino)
		} else {
			left = append(left, n)
		}
	}
	if e.life.IsSilent() {
		t.leases.TakeShared(e.ID, taken)
	}
	return left
}

// endIfAway ends those of some sessions that are away and keep no locks, because session by needs
// something that they hold. mu is held.
func (t *sessionTable) endIfAway(holders []fs.SessionID, by fs.SessionID, what string) {
	for _, id := range holders {
		if e := t.sessions[id]; e != nil && e.life.GivesWay(t.clock.Now()) && !t.locks.keepsLocks(e) && id != by {
			t.step(e, lifecycle.Expire, t.neededBy(by, what))
		}
	}
}

// neededBy says for the log who needs something. mu is held.
func (t *sessionTable) neededBy(by fs.SessionID, what string) string {
	if e := t.sessions[by]; e != nil {
		return fmt.Sprintf("session %d (%s on %s) needs %s", by, e.mount.Path, e.mount.Host, what)
	}
	return "the leader needs " + what
}
