package leader

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// When others need the leases of a session that is away, the leader suspends the session, and takes
// all its leases. See DESIGN.md, "Suspended sessions".

// suspension is the step that a session has reached. Only an active session gets replies.
type suspension uint8

const (
	active     suspension = iota
	suspending            // command.Suspend is being proposed
	suspended             // the leader may take its leases
	resuming              // an Attach acquires and checks its leases
)

func (t *sessionTable) suspends() bool { return t.level.Load() >= state.LevelSuspensions }

// makeWay suspends a silent session that blocks other sessions. It ends the session instead if the
// feature level or the mount does not support suspension. mu is held.
func (t *sessionTable) makeWay(e *session, reason string) {
	switch {
	case t.closed || e.expiring:
	case !t.suspends(), e.pinsKnown && !e.confirms: // its mount cannot resume, or has no work yet
		t.startExpiry(e, reason)
	case e.suspension == suspended: // one of its old requests has got a lease since
		t.takeAll(e)
	case e.suspension == active:
		t.setAway(e)
		t.l.logger.Info("session is suspended; others go on without its unsynced changes", "session", e.ID,
			"host", e.mount.Host, "path", e.mount.Path, "reason", reason)
		e.suspension = suspending
		cmd := &command.Suspend{Session: e.ID, Epoch: e.Epoch, Mark: e.mark}
		t.l.loops.Go(func() { t.suspend(e, cmd) })
	}
}

func (t *sessionTable) suspend(e *session, cmd *command.Suspend) {
	for _, err := t.l.change(t.l.ctx, cmd); err != nil; _, err = t.l.change(t.l.ctx, cmd) {
		t.l.logger.Debug("cannot suspend the session yet", "session", e.ID, "err", err)
		if retry.Sleep(t.l.ctx, t.l.cfg.Retry) != nil {
			return
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e.lockedByOthers = nil
	t.takeAll(e)
}

// takeAll removes a session's leases after its suspension is committed, so that no call waits for
// them. The session keeps the file locks that it has reported to this leader. mu is held.
func (t *sessionTable) takeAll(e *session) {
	e.suspension = suspended
	t.leases.TakeAll(e.ID)
	if !e.pinsKnown {
		t.locks.Drop(e.ID)
		t.wakeWaiters()
	}
}

// checkActive returns ErrUnavailable for a suspended session. Its mount must not learn a Version
// that another session has made, because it would give that as the base of its own work.
func (t *sessionTable) checkActive(id fs.SessionID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.sessions[id]; e != nil {
		return e.checkActive()
	}
	return nil
}

func (e *session) checkActive() error {
	if e.suspension != active {
		return fmt.Errorf("session %d is suspended until it attaches again: %w", e.ID, fs.ErrUnavailable)
	}
	return nil
}

// unnotedLock returns a command that must be applied before a lock call: a suspended session may
// have a lock on the file that this leader does not know. mu is held.
func (t *sessionTable) unnotedLock(c *fs.LockCall) *command.Suspend {
	if c.Action != fs.LockTry && c.Action != fs.LockWait {
		return nil
	}
	for _, e := range t.sessions {
		if e.suspension == suspended && !e.pinsKnown && !e.lockedByOthers.MayHave(c.Lock.Ino) {
			return &command.Suspend{Session: e.ID, Epoch: e.Epoch, Mark: e.mark, Locked: c.Lock.Ino}
		}
	}
	return nil
}

func (t *sessionTable) noteLock(ctx context.Context, cmd *command.Suspend) error {
	_, err := t.l.change(ctx, cmd)
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.sessions[cmd.Session]; err == nil && e != nil && e.mark == cmd.Mark {
		e.lockedByOthers.Add(cmd.Locked)
	}
	return err
}

// resume is the first step of Attach. If the session is suspended, and held does not answer that,
// it returns the stream that tells the mount. Otherwise the session becomes active, or ends.
func (t *sessionTable) resume(ctx context.Context, e *session, held *fs.Held) (notice fs.Stream, err error) {
	begun := false
	err = t.withSession(ctx, e.Session, func(e *session) error {
		switch {
		case e.suspension != suspended:
			return e.checkActive()
		case !held.CanResume:
			t.startExpiry(e, "others have needed its leases, and its version of dfs cannot resume")
			return e.checkActive()
		case held.Work.Suspension != uint64(e.mark):
			notice = suspensionNotice(e.mark)
			return nil
		}
		t.leases.TakeAll(e.ID)
		if e.suspension, begun = resuming, true; !e.pinsKnown {
			t.locks.Owe(e.ID)
		}
		return nil
	})
	if !begun {
		return notice, err
	}
	conflict, err := t.findConflict(ctx, e, &held.Work)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && conflict == "" {
		e.suspension = active
		t.setBack(e)
		return nil, nil
	}
	if t.takeAll(e); err == nil {
		t.startExpiry(e, conflict)
	}
	return nil, cmp.Or(err, e.checkActive())
}

// findConflict acquires the leases for a session's work, which makes other mounts commit theirs. It
// then says why the work cannot be kept, or returns "".
func (t *sessionTable) findConflict(ctx context.Context, e *session, work *fs.Work) (string, error) {
	check := func(v *readView) (string, error) { return v.ConflictOf(e.ID, work) }
	if conflict, err := readValue(ctx, t.l, check); err != nil || conflict != "" { // it may not even see the inodes
		return conflict, err
	}
	if err := t.leases.Restore(ctx, e.ID, revokeTimeout(&e.Session), work.Bases); err != nil {
		return "", err
	}
	return readValue(ctx, t.l, check)
}

// suspensionNotice is the stream that tells a mount of a suspension. It takes no keepalives.
func suspensionNotice(mark command.AbsenceMark) fs.Stream {
	n := &notice{events: make(chan fs.Event, 1)}
	n.events <- fs.Event{Suspension: uint64(mark)}
	return n
}

type notice struct {
	events chan fs.Event
	closed sync.Once
}

func (*notice) Send(fs.Keepalive) error { return nil }

func (n *notice) Recv() (fs.Event, error) {
	if event, ok := <-n.events; ok {
		return event, nil
	}
	return fs.Event{}, fmt.Errorf("the stream: %w", fs.ErrClosed)
}

func (n *notice) Close() error {
	n.closed.Do(func() { close(n.events) })
	return nil
}
