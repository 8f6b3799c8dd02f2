package leader

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

// stream is the connection of a session to the leader, within this process; metarpc carries it over
// the network.
//
// Its memory is bounded: one acknowledgement stands for all keepalives up to its number.
type stream struct {
	t         *sessionTable
	session   fs.Session
	signal    chan struct{} // 1-buffered: there may be an event to receive
	confirmed bool          // the first keepalive has arrived; guarded by t.mu
	held      []fs.Lease    // what the session has listed in Attach; nil after the first keepalive

	mu      sync.Mutex
	ack     uint64          // number of the keepalive to acknowledge next; 0: none
	event   fs.Event        // state of the nodes to send next; without nodes: none
	recalls []fs.Revocation // recalls to send next; at most two for each lease of the session
	extends bool            // tell the mount that it has more time for earlier recalls
	returns []fs.Ino        // delegations of locks that the mount must return
	checks  []fs.Ino        // inodes whose locks the mount must check; each at most once
	check   uint64          // number of the newest of these lock checks
	tickets []uint64        // tickets of lock requests that are worth repeating; at most fs.LockWaitsMax
	err     error           // why the stream has ended
	done    chan struct{}   // closed with err
}

var _ fs.Stream = (*stream)(nil)

func newStream(t *sessionTable, s fs.Session, held []fs.Lease) *stream {
	return &stream{t: t, session: s, held: held, signal: make(chan struct{}, 1), done: make(chan struct{})}
}

// Send implements fs.Stream. It returns after the leader has proven its leadership, because a
// deposed leader must not prolong a session that the next leader has ended.
func (s *stream) Send(b fs.Keepalive) error {
	if err := s.broken(); err != nil {
		return err
	}
	arrival, heard := time.Now(), s.t.clock.Now()
	ctx, cancel := s.t.l.withDeadline(s.t.l.ctx)
	defer cancel()
	err := s.process(ctx, &b, heard)
	if err == nil {
		// Nobody waits for the reply if the keepalive only says that the mount is there.
		if b.Seq > 1 && len(b.Pins)+len(b.Unpins)+len(b.Releases) == 0 {
			err = s.t.l.log.AwaitProof(ctx, arrival)
		} else {
			err = s.t.l.log.ProveLeader(ctx, arrival)
		}
	}
	if err == nil {
		err = s.t.withSession(ctx, s.session, func(*session) error { return nil }) // not expired meanwhile?
	}
	if err != nil {
		s.end(err)
		return s.broken()
	}
	s.mu.Lock()
	s.ack = max(s.ack, b.Seq)
	s.mu.Unlock()
	s.wake()
	return nil
}

// process carries out what a keepalive says. heard is when it arrived. t.mu is not held while leases
// are processed, because there may be many.
func (s *stream) process(ctx context.Context, b *fs.Keepalive, heard time.Duration) error {
	pins, err := s.t.l.pinnable(ctx, s.session, b.Pins)
	if err != nil {
		return err
	}
	first, prunes := false, false
	err = s.withSession(ctx, func(e *session) error {
		s.t.hear(e, heard)
		e.activity = b.Activity
		limit := pinsMax
		if !s.confirmed {
			limit = pinsToldMax
		}
		// before an ack can let anybody remove what was opened under a lease
		if err := s.t.registerPins(e, pins, limit); err != nil {
			return err
		}
		if !s.confirmed {
			if err := s.t.reclaim(e, b.Locks); err != nil {
				return err
			}
			s.confirmed, first, e.checksLocks = true, true, b.ChecksLocks
			prunes = b.Courteous && e.pinsKnown && e.generation > 1
			e.introduce(b)
			s.t.completePins(e)
		}
		return nil
	})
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
	s.t.l.reservations.Keepalive(s.session.ID, b.Late, time.Now())
	return s.withSession(ctx, func(e *session) error {
		e.barrier, e.tidied = b.Barrier, b.Tidy
		s.t.confirmation.Announce()
		s.extend(e, b.Flushed)
		for _, ino := range b.Unpins {
			s.t.unpin(e, ino)
		}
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
func (s *stream) extend(e *session, flushed uint64) {
	before := e.flushed
	e.flushed = flushed
	if before == 0 || flushed <= before {
		return
	}
	e.flushing = s.t.clock.Now()
	if s.t.leases.Extend(e.ID) {
		s.mu.Lock()
		s.extends = true
		s.mu.Unlock()
	}
}

// Recv implements fs.Stream.
func (s *stream) Recv() (fs.Event, error) {
	for {
		if event, ok := s.take(); ok {
			return event, nil
		}
		if err := s.broken(); err != nil {
			return fs.Event{}, err
		}
		select {
		case <-s.signal:
		case <-s.done:
		}
	}
}

// take returns the next event. Revocations go first, in events of their own: the mount counts the
// time for the release from the acknowledgements that it had when the recall arrived, and the
// leader from the moment when it queued the recall. So no later acknowledgement may arrive earlier.
func (s *stream) take() (event fs.Event, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
		return fs.Event{}, false
	case len(s.recalls) > 0 || s.extends || s.returns != nil || s.checks != nil:
		n := min(len(s.recalls), revocationsMax)
		event.Revocations, s.recalls = s.recalls[:n:n], s.recalls[n:]
		event.Extended, s.extends = s.extends, false
		event.LockRecalls, s.returns = s.returns, nil
		event.LockChecks, event.LockCheck, s.checks, s.check = s.checks, s.check, nil, 0
	case s.ack > 0 || s.event.Nodes != nil || s.event.Barrier != 0 || s.event.Tidy != 0 || s.tickets != nil:
		event = s.event
		event.Ack, event.Tickets = s.ack, s.tickets
		s.ack, s.event, s.tickets = 0, fs.Event{}, nil
	default:
		return fs.Event{}, false
	}
	event.Term, event.Journal = s.t.l.term, true
	backlog := s.t.l.cfg.Backlog
	event.Compacts = backlog != nil && s.t.level.Load() >= state.LevelPlacement && backlog.HasRoom()
	return event, true
}

// recall queues recalls. If the stream has ended they are dropped, and repeated on the next one.
func (s *stream) recall(recalls []fs.Revocation) {
	s.mu.Lock()
	if s.err == nil {
		s.recalls = append(s.recalls, recalls...)
	}
	s.mu.Unlock()
	s.wake()
}

// recallLocks asks the mount to return the delegation of an inode's locks.
func (s *stream) recallLocks(ino fs.Ino) {
	s.mu.Lock()
	s.returns = append(s.returns, ino)
	s.mu.Unlock()
	s.wake()
}

// checkLocks sends the mount a lock check.
func (s *stream) checkLocks(ino fs.Ino, number uint64) {
	s.mu.Lock()
	if s.check = number; !slices.Contains(s.checks, ino) {
		s.checks = append(s.checks, ino)
	}
	s.mu.Unlock()
	s.wake()
}

// Close implements fs.Stream. The session lives on.
func (s *stream) Close() error {
	s.end(fmt.Errorf("the stream: %w", fs.ErrClosed))
	s.t.mu.Lock()
	defer s.t.mu.Unlock()
	if e := s.t.sessions[s.session.ID]; e != nil && e.stream == s {
		e.stream = nil
	}
	return nil
}

// end ends the stream. The first reason is kept.
func (s *stream) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		close(s.done)
	}
}

func (s *stream) broken() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *stream) wake() {
	select {
	case s.signal <- struct{}{}:
	default:
	}
}

// tell sends the mount an event: at once, or with the next acknowledgement of a keepalive. If there has
// been none since the last event, it is sent at once, too.
func (s *stream) tell(event fs.Event, atOnce bool) {
	s.mu.Lock()
	atOnce = atOnce || s.event.Nodes != nil
	s.event = event
	s.mu.Unlock()
	if atOnce {
		s.wake()
	}
}

// tellTicket tells the mount that a queued lock request is worth repeating. It ends the stream of a
// mount that does not read its events.
func (s *stream) tellTicket(ticket uint64) {
	s.mu.Lock()
	s.tickets = append(s.tickets, ticket)
	deaf := len(s.tickets) > fs.LockWaitsMax
	s.mu.Unlock()
	if deaf {
		s.end(fmt.Errorf("session %d does not take in what it is told: %w", s.session.ID, fs.ErrUnavailable))
		return
	}
	s.wake()
}

// sendEvents sends the state of the nodes to all streams: at once after an important change, and
// otherwise with the next keepalive after each Config.NodesInterval.
func (t *sessionTable) sendEvents() {
	period := t.l.cfg.NodesInterval
	var last fs.Event
	var told time.Time
	tick := max(period/5, 10*time.Millisecond)
	for retry.Sleep(t.l.ctx, tick) == nil {
		t.announcing.Lock()
		event := t.event()
		if lacksStorage(&event) {
			t.leases.NoteOutage()
		}
		if same := sameEvent(last, event); !same || time.Since(told) >= period-tick/2 {
			last, told = event, time.Now()
			t.sendEvent(event, !same)
		}
		t.announcing.Unlock()
	}
}

// announce sends the present event to all streams at once.
func (t *sessionTable) announce() {
	t.announcing.Lock()
	defer t.announcing.Unlock()
	t.sendEvent(t.event(), true)
}

// announceTo gives a new stream its first event.
func (t *sessionTable) announceTo(s *stream) {
	t.announcing.Lock()
	defer t.announcing.Unlock()
	s.tell(t.event(), true)
}

func (t *sessionTable) sendEvent(event fs.Event, atOnce bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.sessions {
		if e.stream != nil {
			e.stream.tell(event, atOnce)
		}
	}
}

// event returns the state of the nodes, and whether mounts have to reserve space.
func (t *sessionTable) event() fs.Event {
	event := t.l.log.Nodes()
	reserver{t.l}.limits(&event)
	event.Tidy = t.l.tidyNumber()
	return event
}

// lacksStorage reports whether fewer nodes work than a commit needs.
func lacksStorage(event *fs.Event) bool {
	working := 0
	for i := range event.Nodes {
		if event.Nodes[i].State.Works() {
			working++
		}
	}
	return working > 0 && working < event.MinReplicas // 0: gossip does not even know this node yet
}

func sameEvent(a, b fs.Event) bool {
	return a.MinReplicas == b.MinReplicas && a.Limits == b.Limits && a.ReservesInodes == b.ReservesInodes &&
		slices.EqualFunc(a.Nodes, b.Nodes, sameNode)
}

// sameNode compares two states of a node. Of the load it compares only whether the node takes
// blobs.
func sameNode(a, b fs.NodeInfo) bool {
	return a.ID == b.ID && a.Addr == b.Addr && a.Zone == b.Zone && a.State == b.State && a.Load.ReadOnly == b.Load.ReadOnly
}
