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
	expiry = "fault session expired"
	away   = "fault session away"
)

// limitLag bounds the time in which a mount that was away learns of a new quota or policy.
const limitLag = 10 * time.Second

// applied watches the log, to learn which calls are committed and when sessions end.
func (w *world) applied(cmd command.Command, reply *state.Reply) {
	defer w.watchLimits()
	defer w.checkEntry(cmd, reply)
	// partial: the other commands change nothing that programs see
	switch cmd := cmd.(type) {
	case *command.Tx:
		if !w.hasBlobs(&fs.Layout{Blobs: cmd.Blobs}) && w.life.Err() == nil {
			w.failf("copies: transaction %v has committed a blob that no node has", cmd.ID)
		}
		m := w.sessions[cmd.ID.Session]
		for i, op := range cmd.Ops {
			w.noteStored(op)
			if w.deliveries[cmd.ID] && m.owed() != nil || m != nil && m.isOvertaken(op) {
				m.deliveredLate(op, &reply.Tx.Results[i])
			} else {
				w.committed(op, &reply.Tx.Results[i])
			}
			if w.deliveries[cmd.ID] && m.owed() == nil {
				w.Reached[deliveredAfterCrash]++
			}
			w.noteChanged(cmd.ID.Session, op, &reply.Tx.Results[i])
			w.noteVersion(op, &reply.Tx.Results[i].Attr)
			w.noteEffect(op, &reply.Tx.Results[i])
			w.noteDeletion(op, &reply.Tx.Results[i])
			w.noteMoved(op, &reply.Tx.Results[i])
		}
		w.checkSharing(cmd)
		if m != nil && w.plan.Has(audited) {
			go m.audit()
		}
		if w.plan.Has(eager) && w.Dice("eager").IntN(2) == 0 {
			w.stalls.window.Announce()
		}
	case *command.OpenSession:
		w.sessions[reply.Session.ID] = w.mounts[cmd.Mount.Path[1]-'a']
	case *command.EndSession:
		w.sessionEnded(cmd)
	case *command.Reap:
		w.mayHaveMoved = true
	case *command.MarkAbsence:
		w.Reached[away]++
		w.noteAbsence(cmd.Session, cmd.Mark)
		w.noteResumed(cmd.Session)
	case *command.Suspend:
		w.noteAbsence(cmd.Session, cmd.Mark)
		w.suspended(cmd)
	case *command.SetQuota, *command.SetPolicy:
		w.limited, w.treesChanged = time.Now().Add(limitLag), w.moment
		for _, s := range w.suspensions {
			s.limited = true
		}
		w.limits.update(w.View())
	case *command.QuotaScan:
		w.treesChanged = w.moment
		w.limits.update(w.View())
	case *command.MakeSnapshot:
		w.noteSnapshot(cmd.Name, cmd.Time)
	case *command.CreateSnapshot:
		w.noteSnapshot(cmd.Name, cmd.Time)
	case *command.RemoveSnapshot:
		delete(w.snapshots, cmd.Name)
	case *command.PruneTree:
		w.notePruned()
		w.mayHaveMoved = true
		for _, n := range cmd.Names {
			w.unproven[n.Dir] = true
			w.changes = append(w.changes, foreignChange{w.moment, nil, []fs.Ino{n.Dir}})
			for _, s := range w.suspensions {
				s.changed[n.Dir], s.itself[n.Dir] = true, true
			}
			if ino, _ := w.View().Child(n.Dir, n.Name); ino == 0 {
				w.history.Names(w.observer("prunes "+show(n).String()), func(t *model.Tree) { t.Prune(nameOf(n)) }, model.Ino(n.Dir))
			}
		}
	}
}

// observer returns a call for something that happens in the committed state, now.
func (w *world) observer(what string) *model.Call {
	now := w.tick()
	k := &call{Call: model.Call{ID: len(w.calls) + 1, Span: model.Span{Begin: now, End: now}, Committed: now}}
	w.calls = append(w.calls, k)
	w.Notef("log", "#%d %s", k.ID, what)
	return &k.Call
}

func (w *world) noteEnd(s fs.SessionID) { w.ended[s] = cmp.Or(w.ended[s], w.tick()) }

func (w *world) sessionEnded(cmd *command.EndSession) {
	m := w.sessions[cmd.Session]
	isWanted := slices.Contains(w.endedByOperator, cmd.Session)
	if cmd.Expired && !isWanted && w.ended[cmd.Session] == 0 && m.proc.Session() == cmd.Session {
		w.Reached[expiry]++
		if !w.excuse("end of a session", m.isDisturbed(time.Now())) {
			w.failf("expiry: session %d of mount %s has ended without a fault", cmd.Session, m.link.Name)
		}
		w.checkEndOfSuspension(cmd.Session)
	}
	m.noteCause()
	m.recovers.Announce()
	w.noteEnd(cmd.Session)
	m.beginLateness(cmd.Session)
}

func (w *world) noteStored(op fs.Op) {
	if create, ok := op.(*fs.Create); ok {
		w.history.Stored[model.Ino(create.Ino)] = true
		w.exiles = append(w.exiles, exile{ino: create.Ino})
		if create.Type == fs.TypeDir {
			w.history.Kinds[model.Ino(create.Ino)] = model.Directory
		}
	}
	if link, ok := op.(*fs.Link); ok {
		w.linked = append(w.linked, link.Ino)
	}
}

func (w *world) committed(op fs.Op, r *fs.Result) {
	k := w.stamps[timeOf(op)]
	if k == nil {
		return
	}
	if create, ok := op.(*fs.Create); ok {
		k.created = create.Ino
	}
	w.noteTouched(k, op, r)
	if rename, ok := op.(*fs.Rename); ok {
		k.IsVoid = k.Committed == 0 && r.Parent.Mtime != rename.Time
	}
	if k.applied != nil {
		k.applied(op)
	} else if k.isCommittedBy(op) {
		k.Committed = cmp.Or(k.Committed, w.tick())
	}
}

// isCommittedBy reports whether an operation with the time of a call has more of it than the ctime.
func (k *call) isCommittedBy(op fs.Op) bool {
	_, isSetattr := op.(*fs.Setattr)
	return k.ino != 0 || !isSetattr && fs.Changed(op) == 0
}

func timeOf(op fs.Op) fs.Time {
	// partial: Effects has the time of the operations that change data or attributes
	switch op := op.(type) {
	case *fs.Create:
		return op.Time
	case *fs.Link:
		return op.Time
	case *fs.Unlink:
		return op.Time
	case *fs.Rmdir:
		return op.Time
	case *fs.Rename:
		return op.Time
	case *fs.RemoveTree:
		return op.Time
	case *fs.Setxattr:
		return op.Time
	case *fs.Removexattr:
		return op.Time
	case *fs.HoldSnapshot:
		return op.Time
	}
	return op.Effects().Time
}
