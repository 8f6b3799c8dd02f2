package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
	"dfs/raftmeta/state"
)

// arbiter decides when a session lapses, is suspended or ends: by its silence, and by what others
// need of it. See DESIGN.md, "Sessions that are away". mu is that of the sessionTable.
type arbiter struct{ t *sessionTable }

// run keeps the table in line with the replicated state, and ends sessions that have become silent,
// until the term ends.
func (a arbiter) run() {
	a.endOldCompactors()
	a.t.l.loops.Go(a.serveNeeds)
	retry.Every(a.t.l.ctx, a.t.period, func() {
		if err := a.t.sync(true); err != nil {
			a.t.l.logger.Warn("cannot read the sessions", "err", err)
			return
		}
		a.checkSilent()
		a.trimLeases()
		a.limitMemory()
		for _, id := range a.t.absent() {
			a.t.l.reservations.Keepalive(id, true, time.Now()) // the mount may have unflushed changes under them
		}
	})
}

// serveNeeds runs until the term ends. Whenever a call begins to wait for the lease of a silent
// session, it checks the silent sessions at once, and not at the next regular check.
func (a arbiter) serveNeeds() {
	for {
		select {
		case <-a.t.leases.Needed():
			a.checkSilent()
		case <-a.t.l.ctx.Done():
			return
		}
	}
}

// trimLeases keeps the leases within their budget. A mount that is away releases none, and may have
// died. So its session is suspended if it has more than its share, but never ended.
func (a arbiter) trimLeases() {
	silent := a.t.leases.Trim()
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	for _, id := range silent {
		if e := a.t.sessions[id]; e != nil && e.life.GivesWay(a.t.clock.Now()) && a.t.suspends() && e.confirms {
			a.makeWay(e, "the leader needs the memory of its leases")
		}
	}
}

// endOldCompactors ends the sessions of compactors from earlier terms. They have often died with their
// leader, and the grace period would wait for them.
func (a arbiter) endOldCompactors() {
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	for _, e := range a.t.sessions {
		if e.mount.Path == fs.CompactorPath && !e.life.HasReported() {
			a.t.step(e, lifecycle.Expire, "the leader has changed")
		}
	}
}

// expiryPeriod is how often the leader looks for silent sessions: a tenth of the shortest session
// timeout, between 10 ms and 1 s.
func (a arbiter) expiryPeriod() time.Duration {
	period := time.Second
	err := a.t.l.local(func(s *readView) error {
		config, ok, err := s.Config()
		if ok && err == nil {
			period = min(period, time.Duration(config.SessionTimeout)*time.Millisecond/10)
		}
		return err
	})
	if err != nil {
		a.t.l.logger.Warn("cannot read the configuration", "err", err)
	}
	return max(period, 10*time.Millisecond)
}

// expiry is how long a session may be silent. That is longer than the session's own timeout, after
// which its mount stops using it.
func (a arbiter) expiry(e *session) time.Duration {
	d := time.Duration(e.TimeoutMillis) * time.Millisecond
	if margin := a.t.l.cfg.Expiry; margin > 0 {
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
func (a arbiter) checkSilent() {
	if late := a.checkTimeouts(); len(late) > 0 {
		a.checkNeeds(late)
	}
}

// checkTimeouts ends the sessions that must end whether or not somebody waits for them. late has the
// courteous sessions that are silent, or have not released a revoked lease in time.
func (a arbiter) checkTimeouts() (late map[fs.SessionID]bool) {
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	overdue := a.t.leases.Overdue()
	late = map[fs.SessionID]bool{}
	a.t.clock.Tick()
	now := a.t.clock.Now()
	for _, e := range a.t.sessions {
		silence, isOverdue := now-e.heard, slices.Contains(overdue, e.ID)
		switch {
		case e.mount.Courteous && a.t.level.Load() >= state.LevelAbsences && silence <= max(fs.AwayMax, a.expiry(e)):
			a.noteSilence(e, silence)
			if e.life.IsSilent() || isOverdue {
				late[e.ID] = true
			}
		case silence > a.expiry(e):
			a.t.step(e, lifecycle.Expire, fmt.Sprintf("it has been silent for %v", silence.Round(time.Millisecond)))
		case isOverdue:
			a.t.step(e, lifecycle.Expire, "it has not released a revoked lease")
		}
	}
	return late
}

// noteSilence tells the state machine of a courteous session which times have passed. mu is held.
func (a arbiter) noteSilence(e *session, silence time.Duration) {
	if silence > min(a.expiry(e), revokeTimeout(&e.Session)) {
		a.t.step(e, lifecycle.Lapse, "")
	}
	if silence > a.expiry(e) {
		a.t.step(e, lifecycle.TimeOut, "")
	}
	if e.life.IsAway() {
		a.t.locks.Withdraw(e.ID) // a lock that it were granted would make it needed
	}
}

// noteCall is called for each call of a session. If that is away, its mount is back, but attaches
// over another connection, which may work only some seconds later. So the first call gives it one
// time-out for that. mu is held.
func (a arbiter) noteCall(e *session) {
	if !e.life.IsAway() {
		return
	}
	first := a.spare(e)
	if !first || e.life.HasReported() {
		return
	}
	// Mounts that were cut off together return together. In the grace period, the first one would end
	// the others with its first lookup.
	for _, other := range a.t.sessions {
		if !other.life.HasReported() {
			a.spare(other)
		}
	}
}

func (a arbiter) spare(e *session) bool {
	first := e.life.Spare(a.t.clock.Now() + revokeTimeout(&e.Session))
	if first {
		a.t.leases.Forgive(e.ID)
	}
	return first
}

// checkNeeds makes way for the calls that wait for some courteous sessions. It takes shared leases
// on directories, if that is all that is needed.
func (a arbiter) checkNeeds(late map[fs.SessionID]bool) {
	needs := a.t.leases.Needs(late)
	dirs := a.sharedDirs(needs)
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	overdue, locks := a.t.leases.Overdue(), a.t.locks.neededLocks(late)
	for id := range late {
		e := a.t.sessions[id]
		if e == nil || e.life.IsEnding() || e.life.Phase() == lifecycle.Resuming {
			continue
		}
		if need, locked := locks[id]; locked {
			a.needLocksOrPins(e, a.neededBy(need.by, need.String()))
		}
		left := a.takeDirs(e, needs[id], dirs)
		if len(left) == 0 || e.life.IsServed() && !e.life.GivesWay(a.t.clock.Now()) && !slices.Contains(overdue, id) {
			continue
		}
		switch reason := a.neededBy(left[0].By, fmt.Sprintf("a lease on inode %d", left[0].Ino)); {
		case a.t.suspends() && e.life.IsSilent():
			a.makeWay(e, reason)
		case !a.t.suspends() || !a.isAboutToLapse(e):
			a.t.step(e, lifecycle.Expire, reason)
		}
	}
}

// isAboutToLapse reports whether a session has been silent for most of its time. The last keepalive
// may have arrived just after a revocation. Then that is overdue a moment before the lease can be
// taken. mu is held.
func (a arbiter) isAboutToLapse(e *session) bool {
	limit := revokeTimeout(&e.Session)
	return a.t.clock.Now()-e.heard >= limit-limit/6
}

// makeWay suspends a silent session that blocks other sessions. It ends the session instead if the
// feature level or the mount does not support suspension. mu is held.
func (a arbiter) makeWay(e *session, reason string) {
	if !a.t.suspends() || e.life.HasReported() && !e.confirms { // its mount cannot resume, or has no work yet
		a.t.step(e, lifecycle.Expire, reason)
	} else {
		a.t.step(e, lifecycle.Suspend, reason)
	}
}

// needLocksOrPins is called when the locks or open files of an away session block others. It ends
// the session if this leader knows those locks and files, and otherwise calls makeWay. mu is held.
func (a arbiter) needLocksOrPins(e *session, reason string) {
	switch {
	case !e.life.GivesWay(a.t.clock.Now()):
	case e.life.HasReported():
		a.t.step(e, lifecycle.Expire, reason)
	default:
		a.makeWay(e, reason)
	}
}

// needPins stops waiting for the sessions that are away and have not told this leader their pins.
func (a arbiter) needPins() {
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	for _, e := range a.t.sessions {
		if !e.life.HasReported() {
			a.needLocksOrPins(e, "the leader needs to know its open files, to delete removed ones")
		}
	}
}

// sharedDirs returns the directories among the inodes whose shared leases are needed.
func (a arbiter) sharedDirs(needs map[fs.SessionID][]leases.Need) inoSet {
	dirs := inoSet{}
	for _, list := range needs {
		for _, n := range list {
			if n.Held != fs.LeaseShared {
				continue
			}
			_ = a.t.l.local(func(s *readView) error { // after an error it counts as a file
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
func (a arbiter) takeDirs(e *session, needs []leases.Need, dirs inoSet) (left []leases.Need) {
	if !e.life.IsSilent() && !a.isAboutToLapse(e) {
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
		a.t.leases.TakeShared(e.ID, taken)
	}
	return left
}

// endIfAway ends those of some sessions that are away, because session by needs something that they
// hold. mu is held.
func (a arbiter) endIfAway(holders []fs.SessionID, by fs.SessionID, what string) {
	for _, id := range holders {
		if e := a.t.sessions[id]; e != nil && e.life.GivesWay(a.t.clock.Now()) && id != by {
			a.t.step(e, lifecycle.Expire, a.neededBy(by, what))
		}
	}
}

// neededBy says for the log who needs something. mu is held.
func (a arbiter) neededBy(by fs.SessionID, what string) string {
	if e := a.t.sessions[by]; e != nil {
		return fmt.Sprintf("session %d (%s on %s) needs %s", by, e.mount.Path, e.mount.Host, what)
	}
	return "the leader needs " + what
}

// admit returns ErrBusy if a certificate may not open another session on a host.
func (a arbiter) admit(owner, host string) error {
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	err := a.makeRoom(hostSessionsMax, "machine", func(e *session) bool { return e.owner.Name == owner && e.mount.Host == host })
	if err != nil {
		return err
	}
	return a.makeRoom(ownerSessionsMax, "certificate", func(e *session) bool { return e.owner.Name == owner })
}

// makeRoom keeps a group of sessions below a limit. If it is full, the one that has been away longest
// ends: a mount that crashes again and again must not lock itself out. mu is held.
func (a arbiter) makeRoom(limit int, group string, isMember func(*session) bool) error {
	var oldest *session
	count, now := 0, a.t.clock.Now()
	for _, e := range a.t.sessions {
		if !isMember(e) || e.life.IsEnding() {
			continue
		}
		count++
		if e.life.GivesWay(now) && (oldest == nil || e.heard < oldest.heard) {
			oldest = e
		}
	}
	if count < limit {
		return nil
	}
	if oldest == nil {
		return fmt.Errorf("this %s has %d sessions, which is the limit; stop some mounts: %w", group, limit, fs.ErrBusy)
	}
	a.t.step(oldest, lifecycle.Expire, "its "+group+" needs room for another session")
	return nil
}

// limitMemory bounds the pins, locks and leases that the leader cannot refuse, because mounts report
// that they use them already.
func (a arbiter) limitMemory() {
	a.t.mu.Lock()
	defer a.t.mu.Unlock()
	a.endLargest(ownerPinsToldMax, "open files", func(e *session) int { return len(e.pins) })
	a.endLargest(ownerLocksMax, "locks", func(e *session) int { return a.t.locks.Count(e.ID) })
	if a.t.leases.IsOverrun() {
		a.endLargest(ownerLeasesMax, "leases", func(e *session) int {
			held, _, _ := a.t.leases.Counts(e.ID)
			return held - len(e.pins)
		})
	}
}

// endLargest ends the largest sessions of each certificate, until the rest fit into a limit. mu is held.
func (a arbiter) endLargest(limit int, what string, count func(*session) int) {
	type usage struct {
		*session
		count int
	}
	var all []usage
	for _, e := range a.t.sessions {
		if n := count(e); n > 0 && !e.life.IsEnding() {
			all = append(all, usage{e, n})
		}
	}
	slices.SortFunc(all, func(x, y usage) int { return cmp.Compare(x.count, y.count) })
	sums := map[string]int{}
	for _, u := range all {
		sums[u.owner.Name] += u.count
		if sums[u.owner.Name] > limit {
			a.t.step(u.session, lifecycle.Evict, fmt.Sprintf("its certificate has more than %d %s", limit, what))
		}
	}
}
