package leader

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leader/internal/outbox"
	"dfs/raftmeta/state"
)

// stream is the connection of a session to the leader, within this process; metarpc carries it over
// the network.
type stream struct {
	t         *sessionTable
	session   fs.Session
	mount     fs.Mount // as it was at the Attach
	out       *outbox.Outbox
	batchOps  atomic.Uint32 // in the last event
	confirmed bool          // the first keepalive has arrived; guarded by t.mu
	held      []fs.Lease    // what the session has listed in Attach; nil after the first keepalive

	// These are guarded by t.mu.
	checksWriters   bool           // the mount replies to writer checks
	writerChecks    []*writerCheck // those without a reply, in order
	lastWriterCheck uint64
}

var _ fs.Stream = (*stream)(nil)

func newStream(t *sessionTable, s fs.Session, held []fs.Lease) *stream {
	return &stream{t: t, session: s, held: held, out: outbox.New()}
}

// Send implements fs.Stream. It returns after the leader has proven its leadership, because a
// deposed leader must not prolong a session that the next leader has ended.
func (s *stream) Send(b fs.Keepalive) error {
	if err := s.out.Err(); err != nil {
		return err
	}
	arrival, heard := time.Now(), s.t.clock.Now()
	ctx, cancel := s.t.l.withDeadline(fs.WithSendTime(s.t.l.ctx, b.Sent))
	defer cancel()
	err := s.process(ctx, &b, heard)
	if err == nil {
		// Nobody waits for the reply if the keepalive only says that the mount is there.
		if b.Seq > 1 && len(b.Pins)+len(b.Unpins)+len(b.Releases) == 0 && b.WriterCheck == 0 {
			err = s.t.l.log.AwaitProof(ctx, arrival)
		} else {
			err = s.t.l.log.ProveLeader(ctx, arrival)
		}
	}
	if err == nil {
		err = s.t.withSession(ctx, s.session, func(*session) error { return nil }) // not expired meanwhile?
	}
	if err != nil {
		s.out.End(err)
		return s.out.Err()
	}
	s.out.Acknowledge(b.Seq)
	return nil
}

// keepaliveGapMax is more than the time between the keepalives of a mount that has reservations. One
// that comes later may have waited in the network, and does not show that the mount has flushed by now.
const keepaliveGapMax = fs.ReservationUse + fs.ReservationUse/4

// process carries out what a keepalive says. heard is when it arrived. t.mu is not held while leases
// are processed, because there may be many.
func (s *stream) process(ctx context.Context, b *fs.Keepalive, heard time.Duration) error {
	pins, err := s.t.l.pinnable(ctx, s.session, b.Pins)
	if err != nil {
		return err
	}
	first, prunes, late := false, false, b.Late
	var moved *command.NoteLocks
	err = s.withSession(ctx, func(e *session) error {
		s.t.step(e, lifecycle.Keepalive, "")
		late = late || heard-e.heard > keepaliveGapMax
		e.heard, e.activity = heard, b.Activity
		if b.Load != nil {
			e.consumers = b.Load.Consumers
		}
		limit := pinsMax
		if !s.confirmed {
			limit = pinsToldMax
		}
		// before an ack can let anybody remove what was opened under a lease
		if err := s.t.pins.registerPins(e, pins, limit); err != nil {
			return err
		}
		if !s.confirmed {
			if err := s.t.locks.reclaim(e, b.Locks); err != nil {
				return err
			}
			s.confirmed, first, e.checksLocks = true, true, b.ChecksLocks
			s.checksWriters = b.ChecksWriters
			prunes = b.Courteous && e.life.HasReported() && e.generation > 1
			e.introduce(b)
			e.life.Report()
			s.t.pins.completePins(e)
			if b.Locks.From != 0 {
				moved = s.t.locks.noteOfAll(e)
			}
		}
		for _, ino := range b.Unpins { // before a release lets a Pin ask whether the file is open
			s.t.pins.unpin(e, ino)
		}
		s.answerWriterChecks(b)
		return nil
	})
	if err == nil && moved != nil { // after the ack, the mount closes the session that has the old note
		err = s.t.locks.applyNote(ctx, moved)
	}
	if err != nil {
		return err
	}
	if first {
		if err := s.t.leases.Told(s.session.ID, s.held); err != nil {
			return err
		}
		if prunes { // a lease that the mount has released must not end its session when it is away
			s.t.leases.Prune(s.session.ID, s.held)
		}
		s.held = nil
	}
	s.t.leases.Ack(s.session.ID, b.Releases)
	s.t.l.reservations.Keepalive(s.session.ID, late, time.Now())
	return s.withSession(ctx, func(e *session) error {
		e.barrier, e.tidied = b.Barrier, b.Tidy
		s.t.confirmation.Announce()
		s.extend(e, b.Flushed)
		return nil
	})
}

// withSession calls fn with t.mu held, if this is still the session's newest stream. An old
// keepalive must not unpin what the session has pinned since.
func (s *stream) withSession(ctx context.Context, fn func(*session) error) error {
	return s.t.withSession(ctx, s.session, func(e *session) error {
		if e.stream != s {
			return fmt.Errorf("session %d has attached anew: %w", e.ID, fs.ErrUnavailable)
		}
		return fn(e)
	})
}

// extend gives a session more time to release revoked leases if it has flushed data since the last
// number that it sent, in a keepalive or when it attached. t.mu is held. The first number after a
// message without one counts data that was flushed before the recall, so it does not show progress.
// A session that waits for another one gets more time, too.
func (s *stream) extend(e *session, flushed uint64) {
	before := e.flushed
	e.flushed = flushed
	if before != 0 && flushed > before || s.t.leases.IsHeldUp(e.ID) {
		s.noteFlushing(e)
	}
}

func (s *stream) noteFlushing(e *session) {
	e.flushing = s.t.clock.Now()
	if s.t.leases.Extend(e.ID) {
		s.out.Extend()
	}
}

// excuseDelay gives a session more time to release revoked leases, because the leader delays
// its flush.
func (t *sessionTable) excuseDelay(id fs.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases.Excuse(id)
	if e := t.sessions[id]; e != nil && e.stream != nil {
		e.stream.noteFlushing(e)
	}
}

// extendOnce lets the time in which a session must release revoked leases begin anew.
func (t *sessionTable) extendOnce(id fs.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.sessions[id]; e != nil && e.stream != nil {
		e.stream.noteFlushing(e)
	}
}

// extendEvery is much less than the shortest time-out of a session.
const extendEvery = 250 * time.Millisecond

// extendUntil gives a session more time to release revoked leases, until done is called. The leader
// delays a call of the session meanwhile, and the call may keep these leases.
func (t *sessionTable) extendUntil(id fs.SessionID) (done func()) {
	var ended atomic.Bool
	var extend func()
	extend = func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if e := t.sessions[id]; e != nil && !ended.Load() {
			if e.stream != nil {
				e.stream.noteFlushing(e)
			}
			time.AfterFunc(extendEvery, extend)
		}
	}
	first := time.AfterFunc(extendEvery, extend)
	return func() {
		ended.Store(true)
		first.Stop()
	}
}

// Recv implements fs.Stream.
func (s *stream) Recv() (fs.Event, error) {
	event, err := s.out.Next()
	if err != nil {
		return event, err
	}
	event.Term, event.Journal, event.ChecksWriters = s.t.l.term, true, true
	event.RateLimits = slices.DeleteFunc(slices.Clone(event.RateLimits), func(l fs.RateLimit) bool {
		return !l.Binds(&s.mount) || l.Account != "" && s.session.HidesFiles() // it may not know the accounts
	})
	backlog := s.t.l.cfg.Backlog
	event.Compacts = backlog != nil && s.t.level.Load() >= state.LevelPlacement && backlog.HasRoom()
	event.BatchOps = uint32(s.t.l.turns.BatchOps(s.session.ID))
	s.batchOps.Store(event.BatchOps)
	event.ManyLeases = s.t.level.Load() >= state.LevelManyLeases
	event.Downgrades = s.t.level.Load() >= state.LevelDowngrades
	return event, nil
}

// Close implements fs.Stream. The session lives on.
func (s *stream) Close() error {
	s.out.End(fmt.Errorf("the stream: %w", fs.ErrClosed))
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if e := s.t.sessions[s.session.ID]; e != nil && e.stream == s {
		e.stream = nil
	}
	return nil
}

// tellAll is outbox.Outbox.Tell for all streams.
func (t *sessionTable) tellAll(event fs.Event, atOnce bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.sessions {
		if e.stream != nil {
			e.stream.out.Tell(event, atOnce)
		}
	}
}
