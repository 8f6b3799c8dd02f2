package world

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/seeded"
)

// A mount with a redo log delivers its backlog: the unsynced work of a process that has died, or of
// a session that has ended. The first kind keeps its leases, so the model needs to know nothing of
// it. The second kind is late: other mounts have gone on without it.

// These keys of Env.Reached count deliveries.
const (
	deliveredAfterCrash = "route delivery after a crash"
	deliveredLate       = "route late delivery"
	conflictReported    = "fault conflict reported"
)

func (m *mount) hasLog() bool { return !m.plan.Has(noLog) }

// lateness is the time in which other mounts miss the work of a session that has ended.
type lateness struct {
	model.Span              // End is math.MaxInt until the work is delivered
	session    fs.SessionID // the last one that has ended meanwhile
	synced     model.Moment // mount.synced at the beginning
	unnames    []fs.Ino     // its work removes or replaces a name of each
}

// owed returns the lateness that has not ended, or nil.
func (m *mount) owed() *lateness {
	if n := len(m.late); n > 0 && m.late[n-1].End == math.MaxInt {
		return m.late[n-1]
	}
	return nil
}

// beginLateness is called when the log has ended a session.
func (m *mount) beginLateness(id fs.SessionID) {
	switch l := m.owed(); {
	case !m.hasLog() || id != m.proc.Session(): // the mount never had work under an abandoned session
	case l != nil:
		l.session = id
	default:
		m.late = append(m.late, &lateness{Span: model.Span{Begin: m.hiddenSince(id), End: math.MaxInt}, session: id, synced: m.synced})
	}
}

// watchLateness is called before each moment.
func (m *mount) watchLateness() {
	if l := m.owed(); l != nil && !m.proc.conn.Dead && m.proc.Session() > l.session && !m.proc.Ledger().IsLate.Load() {
		l.End = m.moment
	}
}

// atFailpoint implements vfs.Config.Faults.
func (m *mount) atFailpoint(name string) error {
	if name == "deliver.decide.before" {
		m.courier = seeded.Goroutine()
		m.recovers.Announce()
	}
	return nil
}

// noteSent is called for each transaction that a process sends.
func (m *mount) noteSent(tx *fs.Tx) {
	if m.courier != seeded.Goroutine() {
		return
	}
	m.deliveries[tx.ID] = true
	for i, op := range tx.Ops {
		// A delivery checks the names of a removal or a rename right before it, the new name last.
		if check, is := op.(*fs.CheckName); is && m.owed() != nil && len(tx.Ops[i+1].Effects().Changes) > 0 {
			m.owed().unnames = append(m.owed().unnames, check.Ino)
		}
	}
}

// deliveredLate tells the model of an operation in a late delivery. The mount's programs have seen
// the names of its call long before, and all others see them from now on.
func (m *mount) deliveredLate(op fs.Op, r *fs.Result) {
	e, k := op.Effects(), m.stamps[timeOf(op)]
	if len(e.Changes) == 0 {
		return // a precondition
	}
	m.Reached[deliveredLate]++
	now := m.observer("is delivered late: " + op.Describe())
	if k == nil { // it makes a conflict copy, or a directory for one
		k = m.calls[now.ID-1]
		m.stamps[timeOf(op)] = k
	}
	if len(e.Names) > 0 && k.by != nil && k.Committed != 0 && !m.isContested(m.owed()) {
		m.failf("transaction: #%d was committed, and is delivered again", k.ID)
	}
	if e.Creates != 0 && (k.by == nil || k.created != 0 && k.created != e.Creates) {
		m.standIns[e.Creates], m.renumbered[k.created] = true, k.created != 0
	}
	if k.isCommittedBy(op) {
		k.Delivered = cmp.Or(k.Delivered, now.Begin)
	}
	m.noteTouched(k, op, r)
	m.noteLateNames(now, op, r)
	if im := m.image(r.Attr.Ino); im != nil && m.standIns[im.Ino] {
		m.takeContent(now, im) // the workout "accepted" checks what they have
	}
}

func (w *world) noteLateNames(now *model.Call, op fs.Op, r *fs.Result) {
	names, dirs := op.Effects().Names, []model.Ino(nil)
	after := make([]fs.Ino, len(names))
	// partial: the other operations of the journal remove their name, or have none
	switch op := op.(type) {
	case *fs.Create, *fs.Link:
		after = []fs.Ino{r.Attr.Ino}
	case *fs.Rename:
		if isOntoItself(op, r) {
			return
		}
		after[1] = r.Attr.Ino
		if op.Flags&fs.RenameExchange != 0 {
			after[0] = r.Replaced.Ino
		}
	}
	for _, n := range names {
		dirs = append(dirs, model.Ino(n.Dir))
	}
	if len(names) > 0 {
		w.history.Names(now, func(t *model.Tree) {
			for i, n := range names {
				t.Set(nameOf(n), model.Ino(after[i]))
			}
		}, dirs...)
	}
}

// foreignChange is an operation that the log has applied.
type foreignChange struct {
	at     model.Moment
	by     *mount // nil: the leader
	inodes []fs.Ino
}

// isContested reports whether others have committed a change during a lateness, of one of some
// inodes if there are any.
func (m *mount) isContested(l *lateness, inodes ...fs.Ino) bool {
	return l != nil && slices.ContainsFunc(m.changes, func(c foreignChange) bool {
		return c.by != m && l.Overlaps(model.Span{Begin: c.at, End: c.at}) &&
			(len(inodes) == 0 || slices.ContainsFunc(inodes, func(ino fs.Ino) bool { return slices.Contains(c.inodes, ino) }))
	})
}

// mayConflict reports whether late work has a reason not to arrive as it was accepted.
func (m *mount) mayConflict() bool {
	l := m.owed()
	if l == nil {
		return false
	}
	for _, claims := range m.claims {
		if slices.ContainsFunc(claims, func(o *claim) bool { return o.request.Mount == m.id && o.request.Begin < l.End }) {
			return true
		}
	}
	return m.isContested(l) || slices.ContainsFunc(m.losses, func(lost loss) bool { return lost.at > l.synced })
}

// isRemovedTwice reports whether others have removed a file first, whose name late work removes, too.
func (w *world) isRemovedTwice(d deletion) bool {
	return slices.ContainsFunc(w.mounts, func(m *mount) bool {
		return (d.call == nil || d.Mount != m.id) && slices.ContainsFunc(m.late, func(l *lateness) bool {
			return l.Begin < w.orphaned[d.file] && w.orphaned[d.file] < l.End && slices.Contains(l.unnames, d.file)
		})
	})
}

// hasRemoved reports whether the mount has moved a file to the trash before a lateness.
func (m *mount) hasRemoved(ino fs.Ino, l *lateness) bool {
	return slices.ContainsFunc(m.deletions, func(d deletion) bool {
		return d.file == ino && d.call != nil && d.Mount == m.id && m.orphaned[ino] < l.Begin
	})
}

// describeLateness tells the model which inodes other mounts may have seen without late work.
func (m *mount) describeLateness() {
	for _, l := range m.late {
		inodes := map[fs.Ino]bool{}
		for _, k := range m.calls {
			if k.Mount != m.id || !k.changes || k.End < l.synced || k.Begin > l.End || k.session > l.session {
				continue
			}
			// Others may have removed a name, too, or have given it to the same file.
			k.MayBeNeedless = k.MayBeNeedless || k.created == 0 && len(k.inodes) > 0 && m.isContested(l, k.inodes...)
			isDropped := k.ino != 0 && k.Committed == 0 && k.Delivered == 0
			if isDropped && m.excuse("change of a removed file", m.hasRemoved(k.ino, l)) {
				k.Unknown = true
			}
			for _, ino := range append(k.inodes, k.ino) {
				if ino != 0 && !inodes[ino] {
					inodes[ino] = true
					m.history.Late = append(m.history.Late, model.Loss{Span: l.Span, Mount: m.id, Ino: model.Ino(ino)})
				}
			}
		}
	}
}
