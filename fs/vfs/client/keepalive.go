package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/session"
)

const (
	// attachMax bounds one Attach, because the first keepalive must have room for what is opened
	// meanwhile. Half of the session's time-out bounds it, too: a silent leader is noticed after
	// the other half. The metadata client gives one leader half of this time, so that even a short
	// session lives long enough to find the next.
	attachMax = 5 * time.Second
	// keepalivesPerTimeout is how many keepalives are sent in one session time-out. They are
	// frequent enough for the metadata client to notice soon that its leader is silent, and to look
	// for another one (metarpc/DESIGN.md, "A call").
	keepalivesPerTimeout = 10
)

var (
	errSuspended = errors.New("the session is suspended")
	errConflict  = errors.New("others have changed the work of the suspended session")
)

// stream is the connection of a session to one leader.
type stream struct {
	fs.Stream
	session *session.Session
	cancel  func() // closes the stream, which also ends a Send that blocks
	events  chan fs.Event
	broken  chan error
	seq     uint64          // of the last keepalive
	backlog map[fs.Ino]bool // the leases that are kept for Hooks.Deliver
	onAck   func()          // may be nil
}

// serveStream attaches a session and sends keepalives until the stream breaks. answered reports
// whether the leader acknowledged one.
func (c *Client) serveStream(ctx context.Context, s *session.Session, onAck func()) (replied bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st := &stream{session: s, cancel: cancel, events: make(chan fs.Event), broken: make(chan error, 1),
		backlog: map[fs.Ino]bool{}, onAck: onAck}
	backlog := c.backlogLeases()
	for _, b := range backlog {
		st.backlog[b.Ino] = true
	}
	if st.Stream, err = c.attach(ctx, s, backlog); err != nil {
		return false, err
	}
	// The stream outlives the context that it was opened with, and a Send may block in it.
	defer context.AfterFunc(ctx, func() { _ = st.Close() })()
	received := make(chan struct{})
	go func() {
		defer close(received)
		st.broken <- st.receive(ctx)
	}()
	defer func() {
		cancel()
		_ = st.Close() // the stream is abandoned, so an error does not matter
		<-received
	}()
	return c.keepAlive(ctx, st)
}

// attach opens the stream. Pins that were requested while Attach ran may have reached the old
// leader only. So the first keepalive reports those that Attach did not.
func (c *Client) attach(ctx context.Context, s *session.Session, backlog []fs.Base) (fs.Stream, error) {
	if s.Ended() {
		return nil, fs.ErrFenced
	}
	ctx, cancel := context.WithTimeout(ctx, min(s.Timeout()/2, attachMax))
	defer cancel()
	c.releaseLapsed()
	// Leases come first: a file that is closed meanwhile must not be listed without its lease.
	held := fs.Held{Leases: c.cache.Reclaim(), Pins: c.Pins.List(), Flushed: c.hooks.Flushed()}
	if held.CanResume = c.hooks.Bases != nil; c.suspension != 0 {
		locked := c.cfg.Locks.Locked()
		held.Work = fs.Work{Suspension: c.suspension, Bases: append(c.hooks.Bases(held.Leases), backlog...),
			Locked: locked, MovesLocks: len(locked) > 0 && c.cfg.Mount.Courteous && c.Session() == s}
	}
	cached := held.Leases // those of mappings
	for _, b := range backlog {
		if !slices.ContainsFunc(cached, func(l fs.Lease) bool { return l.Ino == b.Ino }) {
			held.Leases = append(held.Leases, fs.Lease{Ino: b.Ino, Mode: b.Mode})
		}
	}
	st, err := c.meta.Attach(ctx, s.Session, held)
	if err == nil || errors.Is(err, fs.ErrBusy) {
		select {
		case c.admission <- err:
		default:
		}
	}
	if errors.Is(err, fs.ErrForeignNode) { // calls must fail now, and not wait for an acknowledgement
		c.Pins.AcknowledgeAll()
	}
	if err != nil {
		c.cache.ShedLeases(held.Pins)
		return nil, fmt.Errorf("attach session %d: %w", s.ID, err)
	}
	if c.releaseLapsed() { // a new leader must not be told of leases that the last one has taken
		_ = st.Close() // the stream is abandoned, so an error does not matter
		return nil, fmt.Errorf("attach session %d: its leases have expired meanwhile: %w", s.ID, fs.ErrTimeout)
	}
	c.Pins.Reattached()
	return st, nil
}

// releaseLapsed releases the leases that the leader may have taken from a courteous session while that
// was silent, and reports whether there are any.
func (c *Client) releaseLapsed() bool { return c.cfg.Mount.Courteous && c.cache.ReleaseLapsed() }

// receive passes on the leader's events until the stream breaks.
func (st *stream) receive(ctx context.Context) error {
	for {
		event, err := st.Recv()
		if err != nil {
			return err
		}
		select {
		case st.events <- event:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// keepAlive sends keepalives and handles the leader's events. If the leader is silent for half the
// session's time-out, it closes the stream. The other half is for finding a leader that replies.
func (c *Client) keepAlive(ctx context.Context, st *stream) (replied bool, err error) {
	silenceMax, period := st.session.Timeout()/2, st.session.Timeout()/keepalivesPerTimeout
	silence := time.AfterFunc(silenceMax, st.cancel)
	defer silence.Stop()
	tick := time.NewTicker(period)
	defer tick.Stop()
	var reservationsOver <-chan time.Time // other mounts wait for the keepalive that ends a reservation
	if period > fs.ReservationUse {
		reservationsOver = time.Tick(fs.ReservationUse)
	}
	for err = c.sendKeepalive(st); err == nil; {
		select {
		case <-tick.C:
			err = c.sendKeepalive(st)
		case <-reservationsOver:
			if c.Nodes.Limited() {
				err = c.sendKeepalive(st)
			}
		case <-c.Pins.Due:
			err = c.sendKeepalive(st)
		case <-c.cache.KeepaliveDue():
			err = c.sendKeepalive(st)
		case event := <-st.events:
			c.suspension = event.Suspension
			if event.Conflict {
				return false, errConflict
			}
			if c.suspension != 0 {
				return false, errSuspended
			}
			if event.Ack != 0 {
				silence.Reset(silenceMax)
				replied = true
			}
			event.Revocations = st.withoutBacklog(event.Revocations)
			c.handleEvent(st.session, &event)
			if event.Ack != 0 && st.onAck != nil {
				st.onAck()
			}
			if event.WriterCheck != 0 && c.hooks.IsWriting != nil {
				err = c.answerWriterCheck(st, &event)
			}
		case err = <-st.broken:
		case <-st.session.Over():
			err = fs.ErrFenced
		case <-ctx.Done():
			err = fmt.Errorf("no keepalive was answered for %v: %w", silenceMax, fs.ErrTimeout)
		}
	}
	return replied, err
}

func (c *Client) sendKeepalive(st *stream) error { return st.Send(c.nextKeepalive(st)) }

func (c *Client) answerWriterCheck(st *stream, event *fs.Event) error {
	k := c.nextKeepalive(st)
	k.WriterCheck = event.WriterCheck
	for _, ino := range event.WriterChecks {
		if c.hooks.IsWriting(ino) {
			k.Writing = append(k.Writing, ino)
		}
	}
	return st.Send(k)
}

// CheckWriter is that method of fs.WriterChecker. It does not call a leader of an older version, which
// would log that as a forbidden call.
func (c *Client) CheckWriter(ctx context.Context, s *session.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	checker, ok := c.meta.(fs.WriterChecker)
	if !ok || c.olderLeader.Load() {
		return fs.Writing{}, fs.ErrNotSupported
	}
	return checker.CheckWriter(ctx, s.Session, writer, inos)
}

func (c *Client) nextKeepalive(st *stream) fs.Keepalive {
	st.seq++
	// Releases come first: what is opened from now on is opened under leases that are not among
	// them.
	k := fs.Keepalive{Seq: st.seq, Releases: c.cache.BeginKeepalive(st.seq), Barrier: c.Nodes.Barrier(), Tidy: c.tidied.Load()}
	k.Unpins = c.Pins.TakeUnpinsWith(k.Seq, k.Releases...)
	k.Activity, k.Load = cmp.Or(c.cfg.Activity(), c.Gate.Activity()), c.Gate.Report(time.Now())
	k.Flushed, k.Late = c.hooks.Flushed(), c.Nodes.Limited() && c.hooks.Late()
	c.cfg.Locks.Unpinning(k.Seq, k.Unpins)
	if k.Pins = c.Pins.TakeUnreported(); k.Seq == 1 {
		k.Pins = journal.Distinct(append(k.Pins, c.Pins.Unlisted()...))
		k.Locks, k.ChecksLocks = c.cfg.Locks.Reclaim(st.session), c.hooks.CheckLocks != nil
		if donor := c.donor.Load(); donor != nil {
			k.Locks.From = donor.ID
		}
		k.Version, k.PID, k.Courteous = c.cfg.Mount.Version, c.cfg.Mount.PID, c.cfg.Mount.Courteous
		k.ChecksWriters = c.hooks.IsWriting != nil
	}
	return k
}

func (c *Client) handleEvent(s *session.Session, event *fs.Event) {
	s.NoteCommitted(event.Index)
	c.olderLeader.Store(!event.ChecksWriters)
	c.Nodes.update(event) // before the leases can be used
	if event.Nodes != nil {
		c.Gate.SetLimits(event.RateLimits)
	}
	if event.Barrier != 0 && c.Nodes.barrier.Swap(event.Barrier) != event.Barrier && c.hooks.DropReservations != nil {
		c.hooks.DropReservations()
		c.Pins.ReportNow()
	}
	if event.Tidy != 0 && c.tidyAsked.Swap(event.Tidy) != event.Tidy {
		broadcast.Notify(c.tidyDue)
	}
	for _, ino := range event.LostLocks {
		c.cfg.Logger.Error("the locks on a file are lost, because this mount may no longer open it", "ino", ino)
		c.cfg.Locks.LoseFile(ino)
	}
	c.cache.HandleEvent(event)
	c.hooks.Recall(event.LockRecalls)
	if len(event.LockChecks) > 0 {
		c.hooks.CheckLocks(event.LockChecks, event.LockCheck)
	}
	if event.Ack != 0 {
		c.Pins.Acknowledged(event.Ack)
		c.cfg.Locks.Acknowledged(event.Ack)
		c.releaseLapsed()
		c.cache.Renew(event.Ack, s.Timeout())
		c.noteContact()
	}
	c.cfg.Locks.Wake(event.Tickets)
}

func (c *Client) noteContact() {
	now := time.Now()
	c.lastContact.Store(&now)
}

// SinceContact returns how long ago the leader last acknowledged a keepalive. gone reports that
// there is no session, or that the leader has been silent for half of its time-out.
func (c *Client) SinceContact() (since time.Duration, gone bool) {
	since = time.Since(*c.lastContact.Load())
	s := cmp.Or(c.Session(), c.attached.Load())
	return since, s == nil || since > s.Timeout()/2
}

// tidyLoop answers fs.Event.Tidy until ctx ends.
func (c *Client) tidyLoop(ctx context.Context) {
	for {
		select {
		case <-c.tidyDue:
		case <-ctx.Done():
			return
		}
		number := c.tidyAsked.Load()
		if c.hooks.CommitDeletions != nil {
			c.hooks.CommitDeletions(ctx)
		}
		c.awaitClosedFiles(ctx)
		c.tidied.Store(number)
		c.Pins.ReportNow()
	}
}

// closedFilesWait bounds awaitClosedFiles: an unlock may wait for a flush that needs the space.
const closedFilesWait = 500 * time.Millisecond

// awaitClosedFiles waits until the locks of closed files are released. Until then these files are pinned,
// and count against their quotas even if they are deleted.
func (c *Client) awaitClosedFiles(ctx context.Context) {
	if c.cfg.Locks.Idle() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closedFilesWait)
	defer cancel()
	for _, ino := range c.Pins.All() {
		if c.cfg.Locks.AwaitClosed(ctx, ino) != nil {
			return
		}
	}
}
