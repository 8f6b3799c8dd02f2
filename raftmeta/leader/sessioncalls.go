package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
)

const (
	mountTextMax = 16 << 10 // bytes of what a mount says about itself
	pinsMax      = 1 << 20  // inodes that one session may have pinned
	pinsToldMax  = 4 << 20  // inodes that one session may have told before its first keepalive

	// The limits of one certificate. Without TLS, all callers count as one.
	ownerPinsMax     = 16 << 20
	ownerSessionsMax = 8192
	hostSessionsMax  = 2048 // so that one faulty machine leaves room for others with its certificate

	// The sessions of a certificate end beyond these; see limitMemory.
	ownerPinsToldMax = ownerPinsMax + pinsToldMax
	ownerLocksMax    = 5 << 20 // fs.LocksTotalMax, and fs.LocksHereMax for each of 4096 mounts
	ownerLeasesMax   = 8 << 20 // besides one for each pin
)

// OpenSession implements fs.Sessions.
func (l *Leader) OpenSession(ctx context.Context, who fs.Mount) (fs.Session, error) {
	if len(who.Host)+len(who.Path)+len(who.Version) > mountTextMax {
		return fs.Session{}, fmt.Errorf("open session: %w", fs.ErrTooLarge)
	}
	owner := fs.CallerOf(ctx).Owner
	level := slog.LevelInfo
	if who.Path == fs.CompactorPath { // operators do not see such a session
		if level = slog.LevelDebug; owner != (fs.Owner{}) && owner.Role != "node" {
			return fs.Session{}, fmt.Errorf("open session: only a node can be a compactor: %w", fs.ErrPermission)
		}
	}
	subtree, err := fs.ParseSubtree(who.Subtree)
	if err != nil {
		return fs.Session{}, fmt.Errorf("open session: subtree: %w", err)
	}
	scope, err := owner.Scope.Narrow(fs.Scope{Subtree: subtree, ReadOnly: who.ReadOnly})
	if err != nil {
		return fs.Session{}, fmt.Errorf("open session: %w", err)
	}
	if err := l.sessions.admitSession(owner.Name, who.Host); err != nil {
		return fs.Session{}, fmt.Errorf("open session: %w", err)
	}
	if _, err := l.settlePath(ctx, scope.Subtree); err != nil {
		return fs.Session{}, fmt.Errorf("open session: %w", err)
	}
	who.Subtree, who.ReadOnly = scope.Subtree, scope.ReadOnly
	reply, err := l.change(ctx, &command.OpenSession{Mount: who, Owner: owner})
	if err != nil && scope.Subtree != "" {
		return fs.Session{}, fmt.Errorf("open session in %s: %w", scope.Subtree, err)
	}
	if err != nil {
		return fs.Session{}, fmt.Errorf("open session: %w", err)
	}
	l.logger.Log(ctx, level, "session opened", "session", reply.Session.ID, "host", who.Host, "path", who.Path,
		"certificate", owner.Name, "subtree", who.Subtree, "readonly", reply.Session.ReadOnly)
	// This adds the session to the table, where admit counts it. The record lacks the flag, and the
	// mount works before its first keepalive brings it. After an error, the next sync adds the session.
	_ = l.sessions.withSession(ctx, reply.Session, func(e *session) error { e.mount.Courteous = who.Courteous; return nil })
	return reply.Session, nil
}

// CloseSession implements fs.Sessions.
func (l *Leader) CloseSession(ctx context.Context, s fs.Session) error {
	if _, err := l.ownSession(ctx, s); err != nil {
		if errors.Is(err, fs.ErrFenced) {
			return nil // it has ended already
		}
		return fmt.Errorf("close session %d: %w", s.ID, err)
	}
	if err := l.sessions.end(ctx, s, false); err != nil {
		return fmt.Errorf("close session %d: %w", s.ID, err)
	}
	return nil
}

// lastFlushMax is how long a mount gets to commit its work before an operator ends its session.
const lastFlushMax = 3 * time.Second

// EndSession begins to end a session for an operator. The mount may not hear of that. So the leader
// refuses its calls and keepalives at once, but others get its leases and locks only when these have
// run out. ErrFenced: the session has ended.
func (l *Leader) EndSession(ctx context.Context, s fs.Session) error {
	t := l.sessions
	e, err := t.find(ctx, s)
	if err != nil {
		return err
	}
	if t.checkActive(s.ID) == nil {
		flushing, cancel := context.WithTimeout(ctx, lastFlushMax)
		defer cancel()
		end, _ := t.leases.Drain(flushing, s.ID) // the mount saves and reports what it could not commit
		defer end()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	e.endedBy = fs.OperatorOf(ctx)
	t.step(e, lifecycle.Evict, "an operator has ended it")
	return nil
}

// AllocInos implements fs.Sessions.
func (l *Leader) AllocInos(ctx context.Context, s fs.Session, count int) (fs.InoRange, error) {
	if err := l.mayUse(ctx, s); err != nil {
		return fs.InoRange{}, fmt.Errorf("allot inode numbers: %w", err)
	}
	reply, err := l.change(ctx, &command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: count})
	if err != nil {
		return fs.InoRange{}, fmt.Errorf("allot inode numbers: %w", err)
	}
	return reply.Inos, nil
}

// Attach implements fs.Sessions. A session has one stream: a new one ends the one before. The first
// keepalive on it completes the list of pins; see completePins.
func (l *Leader) Attach(ctx context.Context, s fs.Session, held fs.Held) (fs.Stream, error) {
	pins, names := held.Pins, 0
	for _, b := range held.Work.Bases {
		names += len(b.Names)
	}
	if len(pins) > pinsMax || len(held.Leases) > fs.ManyLeasesMax || len(held.Work.Bases) > fs.LeasesMax ||
		names > fs.BaseNamesMax {
		return nil, fmt.Errorf("attach with %d pins and %d leases: %w", len(pins), len(held.Leases), fs.ErrTooLarge)
	}
	t := l.sessions
	e, err := l.ownSession(ctx, s)
	if err == nil {
		pins, err = l.pinnable(ctx, e.Session, pins)
	}
	if err == nil {
		var refusal fs.Stream
		if refusal, err = t.resume(ctx, e, &held); refusal != nil {
			return refusal, nil
		}
	}
	if err == nil {
		err = t.recordBack(ctx, e)
	}
	if err != nil {
		return nil, fmt.Errorf("attach: %w", err)
	}
	st := newStream(t, e.Session, held.Leases)
	err = t.withSession(ctx, s, func(e *session) error {
		if e.life.Phase() != lifecycle.Present {
			return e.refusal()
		}
		e.generation++
		if err := t.pins.registerPins(e, pins, pinsToldMax); err != nil {
			return err
		}
		st.extend(e, held.Flushed)
		if e.mount.Courteous {
			t.leases.Forgive(s.ID)
		}
		if err := t.leases.Attach(s.ID, revokeTimeout(&e.Session), st.out.Revoke); err != nil {
			return err
		}
		e.heard = t.clock.Now()
		if e.stream != nil {
			e.stream.out.End(fmt.Errorf("session %d has attached anew: %w", s.ID, fs.ErrUnavailable))
		}
		e.stream, e.confirms, st.mount = st, held.CanResume, e.mount
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("attach: %w", err)
	}
	l.announcer.greet(st)
	if err := l.cfg.Faults.At("attach.told"); err != nil {
		return nil, errors.Join(fmt.Errorf("attach: %w", err), st.Close())
	}
	if err := l.log.ProveLeader(ctx, time.Now()); err != nil {
		return nil, errors.Join(fmt.Errorf("attach: %w", err), st.Close())
	}
	return st, nil
}

// recordBack is the second step of Attach. If the session was away, it returns when the state says
// that it is back. Otherwise the next leader would end the session while its mount uses its leases.
func (t *sessionTable) recordBack(ctx context.Context, e *session) error {
	var life lifecycle.Machine
	err := t.withSession(ctx, e.Session, func(e *session) error {
		t.step(e, lifecycle.Attach, "")
		life = e.life
		return e.checkActive()
	})
	if err != nil || life.Phase() != lifecycle.Returning {
		return err
	}
	return t.recordMark(ctx, e, life.Mark())
}
