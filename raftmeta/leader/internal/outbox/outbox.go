// Package outbox collects what the leader has to tell one mount, and combines it into events.
package outbox

import (
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/broadcast"
)

// revocationsMax is the number of revocations in one event, so that it fits into a message.
const revocationsMax = 1 << 16

// Outbox has the unsent events of one stream. Its memory is bounded. Any goroutine may call its
// methods, and only Next waits.
type Outbox struct {
	due  chan struct{} // has a token when there may be an event
	done chan struct{} // closed with err

	mu sync.Mutex
	// urgent has what the mount must release or check. It is sent first, in events of its own. The mount
	// counts the time for a release from its last acknowledgement, and the leader from the call of Revoke.
	// So no later acknowledgement may overtake a revocation.
	urgent  fs.Event
	nodes   fs.Event // the last argument of Tell
	ack     uint64
	tickets []uint64
	err     error
}

// New returns an empty Outbox.
func New() *Outbox { return &Outbox{due: make(chan struct{}, 1), done: make(chan struct{})} }

// Next waits for the next event. After End it returns the reason.
func (o *Outbox) Next() (fs.Event, error) {
	for {
		if event, ok, err := o.take(); ok || err != nil {
			return event, err
		}
		select {
		case <-o.due:
		case <-o.done:
		}
	}
}

func (o *Outbox) take() (event fs.Event, ok bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch u := &o.urgent; {
	case o.err != nil:
		return event, false, o.err
	case len(u.Revocations) > 0 || u.Extended || u.LockRecalls != nil || u.LockChecks != nil || u.LostLocks != nil ||
		u.WriterCheck != 0:
		n := min(len(u.Revocations), revocationsMax)
		event, o.urgent = *u, fs.Event{Revocations: u.Revocations[n:]}
		if len(o.urgent.Revocations) == 0 {
			o.urgent.Revocations = nil // frees the array
		}
		event.Revocations = event.Revocations[:n:n]
	case o.ack > 0 || o.nodes.Nodes != nil || o.nodes.Barrier != 0 || o.nodes.Tidy != 0 || o.tickets != nil:
		event = o.nodes
		event.Ack, event.Tickets = o.ack, o.tickets
		o.ack, o.nodes, o.tickets = 0, fs.Event{}, nil
	default:
		return event, false, nil
	}
	return event, true, nil
}

// queue calls add with mu held, and wakes Next. It does nothing after End.
func (o *Outbox) queue(add func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		add()
		broadcast.Notify(o.due)
	}
}

// Acknowledge replies to all keepalives up to a number.
func (o *Outbox) Acknowledge(seq uint64) { o.queue(func() { o.ack = max(o.ack, seq) }) }

// Revoke asks the mount to release leases. The caller revokes each lease at most twice, apart from
// optional revocations. These are dropped while a full event is unsent.
func (o *Outbox) Revoke(list []fs.Revocation) {
	o.queue(func() {
		for _, r := range list {
			if !r.Optional || len(o.urgent.Revocations) < revocationsMax {
				o.urgent.Revocations = append(o.urgent.Revocations, r)
			}
		}
	})
}

// Extend tells the mount, before the next event, that it has more time for earlier revocations.
func (o *Outbox) Extend() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.urgent.Extended = true
}

// RecallLocks asks the mount to return the delegation of an inode's locks.
func (o *Outbox) RecallLocks(ino fs.Ino) {
	o.queue(func() { o.urgent.LockRecalls = append(o.urgent.LockRecalls, ino) })
}

// TellLostLocks tells the mount that its locks on an inode were not accepted.
func (o *Outbox) TellLostLocks(ino fs.Ino) {
	o.queue(func() { o.urgent.LostLocks = append(o.urgent.LostLocks, ino) })
}

// CheckLocks sends the mount a lock check. Their numbers must rise.
func (o *Outbox) CheckLocks(ino fs.Ino, number uint64) {
	o.queue(func() {
		if o.urgent.LockCheck = number; !slices.Contains(o.urgent.LockChecks, ino) {
			o.urgent.LockChecks = append(o.urgent.LockChecks, ino)
		}
	})
}

// writerChecksMax bounds the files in the unsent writer checks.
const writerChecksMax = 64 * fs.WriterCheckMax

// CheckWriter sends the mount a writer check, unless too many are unsent. Their numbers must rise.
func (o *Outbox) CheckWriter(inos []fs.Ino, number uint64) (queued bool) {
	o.queue(func() {
		if queued = len(o.urgent.WriterChecks)+len(inos) <= writerChecksMax; queued {
			o.urgent.WriterChecks, o.urgent.WriterCheck = append(o.urgent.WriterChecks, inos...), number
		}
	})
	return queued
}

// Tell sends the state of the nodes: at once, or with the next acknowledgement. If the last state is
// still unsent, the new one replaces it, and is sent at once, too.
func (o *Outbox) Tell(nodes fs.Event, atOnce bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if atOnce || o.nodes.Nodes != nil {
		broadcast.Notify(o.due)
	}
	o.nodes = nodes
}

// TellTicket tells the mount that a queued lock request is worth repeating. It ends the stream of a
// mount that does not read its events.
func (o *Outbox) TellTicket(ticket uint64) {
	o.queue(func() {
		if o.tickets = append(o.tickets, ticket); len(o.tickets) > fs.LockWaitsMax {
			o.end(fmt.Errorf("the mount does not read its events: %w", fs.ErrUnavailable))
		}
	})
}

// End ends the stream, and drops all events. The first reason is kept.
func (o *Outbox) End(reason error) { o.queue(func() { o.end(reason) }) }

func (o *Outbox) end(reason error) {
	o.err = reason
	close(o.done)
}

// Err returns why the stream has ended, or nil.
func (o *Outbox) Err() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}
