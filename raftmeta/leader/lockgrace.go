package leader

import (
	"context"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/state"
)

// A program that holds a lock does not notice that its mount is cut off. So a silent session keeps
// its locks much longer than its leases, also across a change of leaders. See DESIGN.md, "The locks
// of a silent session".

// lockNotes is what the leader knows of the command.LockNote of a session.
type lockNotes struct {
	proposed command.LockNote // the newest one
	// applied is the set of files for which Raft has recorded that the session may hold locks. It
	// leaves out files that a newer note, which may not be committed yet, removes again.
	applied command.LockSlots
	removal uint64 // the number of the last note that has left out some slots

	renewed   time.Duration // when renewLockNotes has last looked at the session, by sessionTable.clock
	wasLapsed bool          // its locks had lapsed then
}

func inheritedLockNotes(n command.LockNote) lockNotes {
	return lockNotes{proposed: n, applied: n.Slots}
}

// replace makes a note with these slots the newest one, and returns it for the caller to propose.
func (n *lockNotes) replace(slots command.LockSlots) command.LockNote {
	next := command.LockNote{Number: n.proposed.Number + 1, Slots: slots}
	if n.proposed.Slots&^slots != 0 {
		n.applied, n.removal = n.applied&slots, next.Number
	}
	n.proposed = next
	return next
}

func (n *lockNotes) noteApplied(note command.LockNote) {
	if note.Number >= n.removal {
		n.applied |= note.Slots
	}
}

// haveLocksLapsed reports whether a session has sent no keepalive for fs.LockTimeouts session
// time-outs. The leader may then give the session's locks to others. The caller holds t.mu.
func (t *sessionTable) haveLocksLapsed(e *session) bool {
	return (t.clock.Now()-e.heard)/fs.LockTimeouts > time.Duration(e.TimeoutMillis)*time.Millisecond
}

// keepsLocks reports whether a session may have locks, and must not end yet because others need something.
// mu is held.
func (ls *lockService) keepsLocks(e *session) bool {
	if ls.t.haveLocksLapsed(e) {
		return false
	}
	for range ls.Inodes(e.ID) {
		return true
	}
	return !e.life.HasReported() && e.lockNotes.applied != 0
}

// refuseForAbsent answers a request for a file whose locks only a session that is away knows. mu is held.
func (ls *lockService) refuseForAbsent(c *fs.LockCall, by *session) (_ fs.LockAnswer, refused bool) {
	if !isRequest(c) {
		return fs.LockAnswer{}, false
	}
	for id := range ls.t.awayIDs {
		e := ls.t.sessions[id]
		if e == by || !ls.keepsLocks(e) {
			continue
		}
		if d := ls.Delegation(c.Lock.Ino); d != nil && d.Session == id && c.Action != fs.LockWait {
			whole := fs.Lock{Ino: c.Lock.Ino, Kind: c.Lock.Kind, Type: fs.LockWrite, End: fs.LockEnd}
			return fs.LockAnswer{State: fs.LockBusy, Conflict: whole, OpenElsewhere: true}, true
		}
		if !e.life.HasReported() && e.lockNotes.applied&command.LockSlotOf(c.Lock.Ino) != 0 {
			return fs.LockAnswer{State: fs.LockLater}, true // the slot may stand for another file, so do not say "busy"
		}
	}
	return fs.LockAnswer{}, false
}

func isRequest(c *fs.LockCall) bool {
	return c.Action == fs.LockTry || c.Action == fs.LockWait || c.Action == fs.LockTest
}

// missingNote returns the command that must be applied before a session may get a lock, or nil. mu is held.
func (ls *lockService) missingNote(e *session, c *fs.LockCall) *command.NoteLocks {
	slot := command.LockSlotOf(c.Lock.Ino)
	if c.Action != fs.LockTry && c.Action != fs.LockWait || e.lockNotes.applied&slot != 0 || !ls.needsNotes(e) {
		return nil
	}
	return &command.NoteLocks{Session: e.ID, Epoch: e.Epoch, Note: e.lockNotes.replace(e.lockNotes.proposed.Slots | slot)}
}

// noteOfAll returns the command that records all locks of a session which its note lacks, or nil. mu is
// held.
func (ls *lockService) noteOfAll(e *session) *command.NoteLocks {
	slots := ls.slotsOf(e)
	if slots&^e.lockNotes.applied == 0 || !ls.needsNotes(e) {
		return nil
	}
	return &command.NoteLocks{Session: e.ID, Epoch: e.Epoch, Note: e.lockNotes.replace(e.lockNotes.proposed.Slots | slots)}
}

func (ls *lockService) slotsOf(e *session) (slots command.LockSlots) {
	for ino := range ls.Inodes(e.ID) {
		slots |= command.LockSlotOf(ino)
	}
	return slots
}

// mayMove reports whether a session is suspended, and nobody else can have had its locks on some
// files. Below LevelLockNotes, a later leader might ignore fs.LockReclaim.From. mu is held.
func (ls *lockService) mayMove(from *session, locked []fs.Ino) bool {
	return from.life.Phase() == lifecycle.Suspended && ls.t.level.Load() >= state.LevelLockNotes &&
		!slices.ContainsFunc(locked, from.lockedByOthers.MayHave)
}

// move is lock.Table.Move, if both sessions have one owner and the locks are intact. mu is held.
func (ls *lockService) move(to fs.SessionID, at fs.Time, c fs.LockReclaim) bool {
	var locked []fs.Ino
	for _, l := range c.Locks {
		locked = append(locked, l.Ino)
	}
	from := ls.t.sessions[c.From]
	return from != nil && from.owner == ls.t.sessions[to].owner && ls.mayMove(from, locked) && ls.Move(to, at, c)
}

func (ls *lockService) needsNotes(e *session) bool {
	return e.mount.Courteous && ls.t.level.Load() >= state.LevelLockNotes
}

func (ls *lockService) applyNote(ctx context.Context, cmd *command.NoteLocks) error {
	_, err := ls.t.l.change(ctx, cmd)
	ls.t.mu.Lock()
	defer ls.t.mu.Unlock()
	if e := ls.t.sessions[cmd.Session]; err == nil && e != nil {
		e.lockNotes.noteApplied(cmd.Note)
	}
	return err
}

// renewLockNotes brings the note of each session in line with the lock table, once in each session
// time-out. So a note does not fill up over the years, and the next leader does not wait again for
// locks that have lapsed.
func (ls *lockService) renewLockNotes() {
	t := ls.t
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.sessions {
		n, lapsed := &e.lockNotes, t.haveLocksLapsed(e)
		isDue := n.renewed == 0 || lapsed != n.wasLapsed || t.clock.Now()-n.renewed >= revokeTimeout(&e.Session)
		if t.closed || !isDue || !ls.needsNotes(e) || !lapsed && !e.life.HasReported() {
			continue
		}
		n.renewed, n.wasLapsed = t.clock.Now(), lapsed
		var slots command.LockSlots
		if !lapsed {
			slots = ls.slotsOf(e)
		}
		if slots != n.proposed.Slots || slots != n.applied {
			cmd := &command.NoteLocks{Session: e.ID, Epoch: e.Epoch, Note: n.replace(slots)}
			t.insist(e, func() error { return ls.applyNote(t.l.ctx, cmd) })
		}
	}
}
