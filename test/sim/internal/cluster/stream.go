package cluster

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/leader"
)

// stream is the mount's end of a session's stream. Like TCP, it keeps the order in each direction,
// holds messages back while the link is cut, and loses them only when it breaks.
type stream struct {
	n              *Conn
	session, donor fs.SessionID // donor is fs.LockReclaim.From
	remote         fs.Stream
	leader         *leader.Leader
	attach         int             // see Conn.attaches
	ctx            context.Context // ends when the mount's end is closed or broken
	end            context.CancelCauseFunc
	keepalives     chan parcel[fs.Keepalive]
	events         chan parcel[fs.Event]
}

// parcel is a message in flight, or the error that ends the stream.
type parcel[T fs.Keepalive | fs.Event] struct {
	message *T
	err     error
	due     time.Time
}

// window is how many messages may be in flight in one direction before the sender waits.
const window = 64

func (n *Conn) Attach(ctx context.Context, session fs.Session, held fs.Held) (fs.Stream, error) {
	s, err := Call(ctx, n, "Attach", held, func(ctx context.Context, l *leader.Leader) (*stream, error) {
		n.link.Attaches(session.ID, held)
		n.noteAttach(session.ID)
		remote, err := l.Attach(ctx, session, held)
		n.noteAttach(session.ID)
		return &stream{n: n, session: session.ID, remote: remote, leader: l, attach: n.attaches}, err
	})
	if err != nil {
		return nil, err
	}
	s.keepalives, s.events = make(chan parcel[fs.Keepalive], window), make(chan parcel[fs.Event], window)
	s.ctx, s.end = context.WithCancelCause(n.c.life)
	go s.carryKeepalives()
	go s.carryEvents()
	return s, nil
}

// noteAttach counts an Attach in Conn.attaches. It skips a delayed Attach of an older session, because
// that does not replace the stream of the current one.
func (n *Conn) noteAttach(session fs.SessionID) {
	if session >= n.attached {
		n.attached = session
		n.attaches++
	}
}

// IsAttached reports whether the latest leader has replied to a keepalive on the latest stream. It then
// knows all that the mount has reported.
func (n *Conn) IsAttached() bool {
	s := n.confirmed
	return s != nil && s.ctx.Err() == nil && s.attach == n.attaches && s.leader == n.c.Leader()
}

// post puts a message on its way.
func post[T fs.Keepalive | fs.Event](s *stream, to chan<- parcel[T], message *T, err error) error {
	d := s.n.c.Dice(s.n.link.Name)
	if s.n.Dead || s.n.drops(d) {
		s.end(errBroken)
	}
	if s.ctx.Err() == nil {
		select {
		case to <- parcel[T]{message, err, time.Now().Add(s.n.c.latencyOn(s.n.link, d))}:
		case <-s.ctx.Done():
		}
	}
	return context.Cause(s.ctx)
}

// awaitArrival returns when a message is due and the link works.
func (s *stream) awaitArrival(ctx context.Context, due time.Time) error {
	err := retry.Sleep(ctx, time.Until(due))
	for err == nil && s.n.isCut() {
		err = retry.Sleep(ctx, time.Until(s.n.link.CutUntil))
	}
	return err
}

// carryKeepalives may deliver some keepalives after the mount has closed the stream.
func (s *stream) carryKeepalives() {
	defer s.remote.Close()
	for {
		select {
		case p := <-s.keepalives:
			if s.awaitArrival(s.n.c.life, p.due) != nil {
				return
			}
			if k := p.message; len(k.Pins)+len(k.Unpins)+len(k.Releases) > 0 {
				s.n.c.Notef("led", "    %s pins %v, unpins %v, releases %v", s.n.link.Name, k.Pins, k.Unpins, k.Releases)
			}
			if s.remote.Send(*p.message) != nil {
				return
			}
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *stream) carryEvents() {
	for {
		event, err := s.remote.Recv()
		if post(s, s.events, &event, err) != nil || err != nil {
			return
		}
	}
}

func (s *stream) Send(k fs.Keepalive) error {
	s.donor = max(s.donor, k.Locks.From)
	return post(s, s.keepalives, &k, nil)
}

func (s *stream) Recv() (fs.Event, error) {
	select {
	case p := <-s.events:
		if err := s.awaitArrival(s.ctx, p.due); err != nil {
			return fs.Event{}, err
		}
		if r := p.message.Revocations; len(r) > 0 {
			s.n.c.Notef(s.n.link.Name, "    must release %v", r)
		}
		if p.message.Ack > 0 {
			s.n.confirmed = s
		}
		if p.message.Ack > 0 && s.donor != 0 && !s.n.Dead {
			s.n.link.MovedLocks(s.donor, s.session)
		}
		if p.message.Conflict && !s.n.Dead {
			s.n.link.Conflicts(s.session)
		}
		return *p.message, p.err
	case <-s.ctx.Done():
		return fs.Event{}, context.Cause(s.ctx)
	}
}

func (s *stream) Close() error {
	s.end(fs.ErrClosed)
	return nil
}
