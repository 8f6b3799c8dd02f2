package leader

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
)

// step passes an event to a session's state machine, and carries out the effects. reason says for
// the log why a session is suspended or ended. mu is held.
func (t *sessionTable) step(e *session, event lifecycle.Event, reason string) {
	if t.closed {
		return
	}
	before := e.life.Phase()
	effects := e.life.Step(event)
	if e.life.Phase() != before && before != lifecycle.Evicted { // an eviction has logged the reason
		t.logPhase(e, reason)
	}
	if e.life.IsAway() {
		t.awayIDs[e.ID] = true
	} else {
		delete(t.awayIDs, e.ID)
	}
	for one := lifecycle.Effects(1); one <= effects; one <<= 1 {
		t.carryOut(e, effects&one)
	}
}

// carryOut does what one effect demands. mu is held.
func (t *sessionTable) carryOut(e *session, effect lifecycle.Effects) {
	mark := e.life.Mark()
	switch effect {
	case lifecycle.SetSilent:
		t.leases.SetSilent(e.ID, true)
	case lifecycle.ClearSilent:
		t.leases.SetSilent(e.ID, false)
		e.heard = t.clock.Now()
	case lifecycle.EndStream:
		if e.stream != nil {
			e.stream.out.End(e.refusal())
			e.stream = nil
		}
	case lifecycle.TakeLeases:
		t.leases.TakeAll(e.ID)
	case lifecycle.AwaitLocks:
		t.locks.Owe(e.ID)
	case lifecycle.ExcuseLocks:
		t.locks.Excuse(e.ID)
		t.locks.wakeWaiters()
	case lifecycle.ProposeAway:
		t.insist(e, func() error { return t.recordMark(t.l.ctx, e, mark) })
	case lifecycle.ProposeSuspend:
		t.insist(e, func() error { return t.recordSuspension(e, mark) })
	case lifecycle.ProposeEnd:
		ctx := fs.WithOperator(t.l.ctx, e.endedBy)
		t.insist(e, func() error { return t.end(ctx, e.Session, true) })
	}
}

func (t *sessionTable) logPhase(e *session, reason string) {
	logger := t.l.logger.With("session", e.ID, "host", e.mount.Host, "path", e.mount.Path)
	if e.life.IsAway() && !t.awayIDs[e.ID] {
		logger.Info("session is away")
	}
	switch e.life.Phase() {
	case lifecycle.Suspending:
		logger.Info("session is suspended; others go on without its unsynced changes", "reason", reason)
	case lifecycle.Returning:
		logger.Info("session is back", "silent", (t.clock.Now() - e.heard).Round(time.Millisecond))
	case lifecycle.Evicted, lifecycle.Ending:
		logger.Warn("session expired", "reason", reason)
	}
}

// insist repeats a proposal in the background until it is applied, or the term ends.
func (t *sessionTable) insist(e *session, propose func() error) {
	t.l.loops.Go(func() {
		for t.l.ctx.Err() == nil {
			err := propose()
			if err == nil {
				return
			}
			t.l.logger.Debug("cannot record the state of the session yet", "session", e.ID, "err", err)
			_ = retry.Sleep(t.l.ctx, t.l.cfg.Retry)
		}
	})
}

func (t *sessionTable) recordMark(ctx context.Context, e *session, mark command.AbsenceMark) error {
	if _, err := t.l.change(ctx, &command.MarkAbsence{Session: e.ID, Epoch: e.Epoch, Mark: mark}); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e.life.MarkApplied(mark)
	return nil
}

func (t *sessionTable) recordSuspension(e *session, mark command.AbsenceMark) error {
	if _, err := t.l.change(t.l.ctx, &command.Suspend{Session: e.ID, Epoch: e.Epoch, Mark: mark}); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e.lockedByOthers = nil
	t.step(e, lifecycle.SuspendApplied, "")
	return nil
}

// checkActive returns ErrUnavailable for a session that is suspended or ending. Its mount must not
// learn a Version that another session has made: it would give that as the base of its own work.
func (t *sessionTable) checkActive(id fs.SessionID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.sessions[id]; e != nil {
		return e.checkActive()
	}
	return nil
}

func (e *session) checkActive() error {
	if e.life.IsServed() {
		return nil
	}
	return e.refusal()
}

// refusal tells a mount why its session gets no stream or no reply.
func (e *session) refusal() error {
	switch e.life.Phase() {
	case lifecycle.Ended:
		return fmt.Errorf("session %d: %w", e.ID, fs.ErrFenced)
	case lifecycle.Evicted, lifecycle.Ending:
		if e.endedBy != (fs.Operator{}) {
			return fmt.Errorf("an operator is ending session %d: %w", e.ID, fs.ErrUnavailable)
		}
		return fmt.Errorf("session %d is being expired: %w", e.ID, fs.ErrUnavailable)
	case lifecycle.Suspending, lifecycle.Suspended, lifecycle.Resuming:
		return fmt.Errorf("session %d is suspended until it attaches again: %w", e.ID, fs.ErrUnavailable)
	}
	return fmt.Errorf("session %d was away: %w", e.ID, fs.ErrUnavailable)
}
