package world

import (
	"cmp"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/sim/internal/model"
)

const (
	suspendedSession = "fault session suspended"
	resumedWork      = "fault session resumed with its work"
)

// suspension is the time in which others go on without the unsynced work of a session.
type suspension struct {
	since   model.Moment
	changed map[fs.Ino]bool // by others
	work    fs.Work         // of its last Attach
}

func (w *world) suspended(cmd *command.Suspend) {
	s, _, _ := w.View().Session(cmd.Session) // it may have ended
	if s.Suspended && w.suspensions[s.ID] == nil {
		w.Reached[suspendedSession]++
		w.sessions[s.ID].noteCause()
		w.suspensions[s.ID] = &suspension{since: w.tick(), changed: map[fs.Ino]bool{}}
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
	if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent {
		w.unproven[rename.Parent] = true
	}
	for id, s := range w.suspensions {
		if id == by {
			w.failf("suspension: a transaction of the suspended session %d was committed", id)
		}
		if len(e.Changes) > 0 {
			for _, ino := range append(e.Changes, r.Attr.Ino, r.Replaced.Ino) {
				s.changed[ino] = true
			}
		}
	}
}

func (w *world) noteAttach(id fs.SessionID, held fs.Held) {
	if s := w.suspensions[id]; s != nil && held.Work.Suspension != 0 {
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
	m.resumed, m.unseen = w.tick(), map[fs.Ino]model.Moment{}
	for _, b := range s.work.Bases {
		w.Reached[resumedWork]++
		m.unseen[b.Ino] = s.since
		w.history.Hidden = append(w.history.Hidden,
			model.Loss{Span: model.Span{Begin: s.since, End: w.tick()}, Mount: m.id, Ino: model.Ino(b.Ino)})
	}
}

// checkEndOfSuspension fails the run if a mount has come back, and loses its work although nobody
// has changed it.
func (w *world) checkEndOfSuspension(id fs.SessionID) {
	s, m := w.suspensions[id], w.sessions[id]
	if s == nil || s.work.Suspension == 0 || len(w.locks) > 0 || m.isSubtree() || !w.limited.IsZero() ||
		!w.Store.TightUntil.IsZero() {
		return
	}
	if !slices.ContainsFunc(s.work.Bases, func(b fs.Base) bool {
		a, err := w.View().Getattr(b.Ino)
		return s.changed[b.Ino] || b.Ino == w.mappedFile || w.unproven[b.Ino] || !b.IsNew &&
			(b.Version == 0 || err != nil || a.Nlink == 0)
	}) {
		w.failf("suspension: session %d has ended, although nobody has changed %v", id, s.work.Bases)
	}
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
