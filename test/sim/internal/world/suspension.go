package world

import (
	"cmp"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/sim/internal/model"
)

const (
	suspendedSession = "fault session suspended"
	resumedWork      = "fault session resumed with its work"
	movedLocks       = "fault locks moved to the next session"
	resumedBeside    = "fault session resumed beside new names"
)

// suspension is the time in which others go on without the unsynced work of a session.
type suspension struct {
	record  state.SessionRecord
	began   time.Time
	since   model.Moment
	changed map[fs.Ino]bool // by others
	itself  map[fs.Ino]bool // those of them of which more than the names in them has changed
	names   map[fs.Name]bool
	written []fs.Ino // those of them whose data has changed
	work    fs.Work  // of its last Attach
	limited bool     // a quota or a policy was set, which changes the rules of directories
}

func (w *world) suspended(cmd *command.Suspend) {
	s, _, _ := w.View().Session(cmd.Session) // it may have ended
	if s.Suspended && w.suspensions[s.ID] == nil {
		w.Reached[suspendedSession]++
		m := w.sessions[s.ID]
		if w.ended[s.ID] == 0 && m.proc.Session() == s.ID && !w.excuse("suspension", m.isDisturbed(time.Now())) {
			w.failf("suspension: no fault explains that of session %d of mount %s", s.ID, m.link.Name)
		}
		m.noteCause()
		m.recovers.Announce()
		unknown := w.tick()
		if m.attached < w.elected { // this leader has never learned its pins
			unknown = w.elected
		}
		for _, h := range m.handles {
			h.unknown = cmp.Or(h.unknown, unknown)
		}
		w.suspensions[s.ID] = &suspension{record: s, began: time.Now(), since: w.tick(), changed: map[fs.Ino]bool{},
			itself: map[fs.Ino]bool{}, names: map[fs.Name]bool{}}
	}
}

// noteChanged is called for each committed operation.
func (w *world) noteChanged(by fs.SessionID, op fs.Op, r *fs.Result) {
	e := op.Effects()
	if m := w.sessions[by]; m != nil {
		for _, ino := range append(e.Changes, r.Attr.Ino, r.Replaced.Ino) {
			delete(m.unseen, ino)
		}
	}
	if len(e.Changes) > 0 {
		w.changes = append(w.changes, foreignChange{w.moment, w.sessions[by], append(e.Changes, r.Attr.Ino, r.Replaced.Ino)})
	}
	if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent {
		w.unproven[rename.Parent] = true
	}
	for id, s := range w.suspensions {
		if id == by {
			w.failf("suspension: a transaction of the suspended session %d was committed", id)
		}
		if write, ok := op.(*fs.Write); ok && write.Ino != w.mappedFile {
			s.written = append(s.written, write.Ino)
		}
		if len(e.Changes) > 0 {
			for _, ino := range append(e.Changes, r.Attr.Ino, r.Replaced.Ino) {
				s.changed[ino] = true
				s.itself[ino] = s.itself[ino] || len(e.Names) == 0 || ino == r.Attr.Ino || ino == r.Replaced.Ino
			}
			for _, name := range e.Names {
				s.names[name] = true
			}
		}
	}
}

// isInTheWay reports whether others have changed what a base needs.
func (w *world) isInTheWay(s *suspension, b fs.Base) bool {
	if len(b.Names) == 0 || s.record.Suspension == 0 {
		return s.changed[b.Ino]
	}
	return s.itself[b.Ino] || s.limited && s.changed[b.Ino] || slices.ContainsFunc(b.Names, func(name string) bool {
		child, _ := w.View().Child(b.Ino, name) // the directory may be gone
		return s.names[fs.Name{Dir: b.Ino, Name: name}] || s.changed[child]
	})
}

func (m *mount) noteAttach(id fs.SessionID, held fs.Held) {
	m.attached = m.tick()
	m.recovers.Announce()
	m.riskLocksOutOfReach(id)
	if s := m.suspensions[id]; s != nil && held.Work.Suspension != 0 {
		s.work = held.Work
	}
}

// noteResumed tells the model which inodes other mounts have seen without the work that the session
// keeps.
func (w *world) noteResumed(id fs.SessionID) {
	s := w.suspensions[id]
	if record, ok, _ := w.View().Session(id); s == nil || !ok || record.Suspended {
		return
	}
	delete(w.suspensions, id)
	m := w.sessions[id]
	m.recovers.Announce()
	w.backdateReleases(id, s)
	m.resumed, m.unseen = w.tick(), map[fs.Ino]model.Moment{}
	m.overtaken = nil
	for _, b := range s.work.Bases {
		if slices.ContainsFunc(b.Names, func(name string) bool { return s.names[fs.Name{Dir: b.Ino, Name: name}] }) {
			m.overtaken = append(m.overtaken, b.Ino)
		}
		if b.Mode == fs.LeaseExclusive && slices.Contains(s.written, b.Ino) {
			w.failf("suspension: session %d keeps its work on inode %d, although another has written to it", id, b.Ino)
		}
		if s.changed[b.Ino] && len(b.Names) > 0 {
			w.Reached[resumedBeside]++
		}
		w.Reached[resumedWork]++
		m.unseen[b.Ino] = s.since
		w.history.Hidden = append(w.history.Hidden,
			model.Loss{Span: model.Span{Begin: s.since, End: w.tick()}, Mount: m.id, Ino: model.Ino(b.Ino)})
	}
}

// noteConflict is called when a mount abandons a suspended session after a conflict. The model counts
// the session as ended from now on, although the Raft entry that ends it comes later.
func (m *mount) noteConflict(id fs.SessionID) {
	if m.ended[id] == 0 {
		m.Notef(m.link.Name, "gives session %d up", id)
		m.checkEndOfSuspension(id)
		m.sessionEnded(&command.EndSession{Session: id})
	}
}

// noteMovedLocks is called when the leader has confirmed that the locks of a session have lasted.
func (m *mount) noteMovedLocks(from, to fs.SessionID) {
	if m.heirs[from] == 0 {
		m.Notef(m.link.Name, "has moved the locks of session %d to %d", from, to)
		m.Reached[movedLocks]++
		m.heirs[from] = to
		m.backdateReleases(from, m.suspensions[from])
	}
}

// lastHolder returns the last session that has had the locks of a session.
func (w *world) lastHolder(id fs.SessionID) fs.SessionID {
	for w.heirs[id] != 0 {
		id = w.heirs[id]
	}
	return id
}

// isOvertaken reports whether an operation from before a suspension is in a directory in which others
// have used one of its mount's names meanwhile, and have left it free again.
func (m *mount) isOvertaken(op fs.Op) bool {
	k := m.stamps[timeOf(op)]
	return k != nil && k.End != 0 && k.End < m.resumed && k.Committed == 0 &&
		slices.ContainsFunc(op.Effects().Names, func(n fs.Name) bool { return slices.Contains(m.overtaken, n.Dir) })
}

// backdateReleases is called when a session resumes. If its programs have released all their locks on a file
// meanwhile, others may have had these locks from the beginning of the suspension on. Only a close and an
// unlock that fails may hide that.
func (w *world) backdateReleases(id fs.SessionID, s *suspension) {
	for ino, claims := range w.claims {
		for _, o := range claims {
			if w.mayHaveHeld(id, o) && o.released > s.since && !o.unlocked && !slices.Contains(s.work.Locked, ino) {
				o.released = s.since
			}
		}
	}
}

// mayHaveHeld reports whether a claim was made under a session, or has come to it.
func (w *world) mayHaveHeld(id fs.SessionID, o *claim) bool {
	return o.request.session <= id && w.lastHolder(o.request.session) == w.lastHolder(id)
}

// checkEndOfSuspension fails the run if a mount has come back, and loses its work although nobody
// has changed it.
func (w *world) checkEndOfSuspension(id fs.SessionID) {
	s, m := w.suspensions[id], w.sessions[id]
	if s == nil || s.work.Suspension == 0 || w.excuse("end of a suspension", m.isLockWanted(s) || w.isSpaceWanted(s)) {
		return
	}
	if !slices.ContainsFunc(s.work.Bases, func(b fs.Base) bool {
		a, err := w.View().Getattr(b.Ino)
		lacksVersion := b.Ino == w.mappedFile || w.unproven[b.Ino] || !b.IsNew && b.Version == 0
		return w.isInTheWay(s, b) || lacksVersion && w.plan.Has(oldLevel) && s.record.Suspension == 0 ||
			!b.IsNew && (err != nil || a.Nlink == 0) || err == nil && w.View().As(&s.record).CheckAccess(b.Ino) != nil
	}) {
		w.failf("suspension: session %d has ended, although nobody has changed %v", id, s.work.Bases)
	}
}

// isLockWanted reports whether another mount has asked for a lock on a file that a suspended session
// may have had locked.
func (m *mount) isLockWanted(s *suspension) bool {
	isAsking := func(k *call) bool { // the request of a failed call may still wait
		return k.Mount != m.id && (k.End == 0 || k.End > s.since || k.err != nil)
	}
	for ino, claims := range m.claims {
		mayHold := slices.ContainsFunc(claims, func(own *claim) bool {
			isFree := own.freed != 0 && own.freed < s.since && !slices.Contains(s.work.Locked, ino)
			return own.request.Mount == m.id && !isFree
		})
		if mayHold && slices.ContainsFunc(m.calls, func(k *call) bool { return k.step == "lock" && k.ino == ino && isAsking(k) }) {
			return true
		}
	}
	return false
}

// isSpaceWanted reports whether a limit during a suspension may have made others need its reservations.
func (w *world) isSpaceWanted(s *suspension) bool {
	return s.began.Before(w.limits.quotaUntil) || s.began.Before(w.Store.TightUntil)
}

// hiddenSince returns from when on other mounts have missed the unsynced changes of a session that
// has ended.
func (w *world) hiddenSince(id fs.SessionID) model.Moment {
	if s := w.suspensions[id]; s != nil {
		return min(s.since, cmp.Or(w.ended[id], s.since))
	}
	return w.ended[id]
}

// wasOpenInSuspension reports whether the leader may have deleted a removed file, because it did
// not know of a handle.
func (m *mount) wasOpenInSuspension(h *handle) bool {
	return m.calls[h.id-1].Begin < m.resumed
}
