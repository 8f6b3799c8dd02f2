// Package leases is the leader's lease manager. It makes callers wait until other sessions have
// released the leases that conflict with their call, sends recalls to sessions, and finds out which
// inodes a transaction changes.
//
// Package fs/lease has the protocol and the table that decides. DESIGN.md explains what the manager
// adds.
package leases

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lease"
)

// Manager manages the leases of one leader term. Its methods may be called from any goroutine, also
// by callers that hold locks: it calls nobody but the functions given to Attach.
type Manager struct {
	term  uint64
	clock *Clock
	done  chan struct{} // closed by Close
	need  chan struct{} // see Needed

	mu       sync.Mutex
	closed   error // why, once done is closed
	table    *lease.Table
	sessions map[fs.SessionID]*session // the live ones; empty once done is closed
	waiters  map[*lease.Request]waiter
	silent   map[fs.SessionID]bool // see SetSilent; no false values
	names    map[fs.Name]*nameLock
	fresh    fresh
	budget   int64         // see SetBudget
	pauses   int           // calls of Pause that have not ended
	outage   time.Duration // of the last NoteOutage, by clock
}

// session is a live session.
type session struct {
	push   func([]fs.Revocation) // puts recalls on its newest stream; nil: it has none
	limit  time.Duration         // how long it may take to acknowledge a recall
	asked  map[fs.Ino]asked      // its recalls that are not acknowledged
	drains int                   // calls of Drain that have not ended
}

// New begins a term. The live sessions may hold leases from earlier terms, until they have told
// them (Attach, Told) or have ended (Drop).
func New(term uint64, clock *Clock, live []fs.SessionID) *Manager {
	m := &Manager{term: term, clock: clock, done: make(chan struct{}), table: lease.NewTable(live), fresh: newFresh(),
		sessions: map[fs.SessionID]*session{}, waiters: map[*lease.Request]waiter{}, names: map[fs.Name]*nameLock{},
		need: make(chan struct{}, 1), silent: map[fs.SessionID]bool{}, budget: BytesDefault}
	for _, s := range live {
		m.Open(s)
	}
	return m
}

// Open adds a session that was opened in this term and holds nothing yet. It may be repeated.
func (m *Manager) Open(s fs.SessionID) {
	_ = m.do(func() error {
		if m.sessions[s] == nil {
			m.sessions[s] = &session{asked: map[fs.Ino]asked{}}
		}
		return nil
	})
}

// Attach gives a session a stream. push queues recalls on it; it must neither block nor call the
// Manager, and may drop them if the stream has ended. limit is how long the session may take to
// acknowledge one. All recalls that the session has not acknowledged are sent again.
//
// ErrFenced: there is no such session. ErrUnavailable: the session has neither acknowledged a recall
// nor made progress (Extend) for longer than limit, and should end.
func (m *Manager) Attach(s fs.SessionID, limit time.Duration, push func([]fs.Revocation)) error {
	return m.do(func() error {
		one := m.sessions[s]
		if one == nil {
			return fenced(s)
		}
		if m.oldest(s, one, func(a asked) time.Duration { return a.moved }) > limit {
			return fmt.Errorf("session %d does not answer its recalls: %w", s, fs.ErrUnavailable)
		}
		one.push, one.limit = push, limit
		m.table.Again(s, slices.Sorted(maps.Keys(one.asked)))
		return nil
	})
}

// Told says which leases a session holds: the list that it has sent when it attached, after it has
// sent something on that stream. (An Attach whose caller has given up may arrive at any time later,
// with an old list, but nothing is ever sent on its stream.) The list counts only if the session
// has not told its leases in this term; else the table knows better. ErrUnavailable: the list
// contradicts that of another session, and this session should end.
func (m *Manager) Told(s fs.SessionID, held []fs.Lease) error {
	err := inSteps(m, s, held, func(l fs.Lease) error {
		if m.table.Owes(s) && l.Mode > fs.LeaseNone && !m.table.Reclaim(s, l.Ino, l.Mode) {
			return fmt.Errorf("session %d cannot hold inode %d %s: %w", s, l.Ino, l.Mode, fs.ErrUnavailable)
		}
		return nil
	})
	if err == nil {
		err = m.do(func() error {
			if m.sessions[s] == nil {
				return fenced(s)
			}
			if m.table.Told(s); len(m.silent) > 0 { // from now on its requests may need others
				broadcast.Notify(m.need)
			}
			return nil
		})
	}
	m.finish()
	return err
}

// Prune revokes the leases that a session has not listed when it attached again in the same term. The
// mount has released them, and the releases were lost with its stream. They cannot just be removed,
// because the list lacks the grants that were on their way.
func (m *Manager) Prune(s fs.SessionID, held []fs.Lease) {
	listed := make(map[fs.Ino]fs.LeaseMode, len(held))
	for _, l := range held {
		listed[l.Ino] = l.Mode
	}
	var inos []fs.Ino
	_ = m.do(func() error { inos = m.table.Leases(s); return nil })
	_ = inSteps(m, s, inos, func(ino fs.Ino) error { // an error: it has ended, and holds nothing any more
		m.table.Revoke(s, ino, listed[ino])
		return nil
	})
}

// Ack processes the leases that a session releases. After a mount has attached again in the same term,
// it releases its earlier leases with the Seq 0. The table must ignore that, because there may be a
// later grant. So the lease is revoked, and the mount acknowledges that with the right Seq.
func (m *Manager) Ack(s fs.SessionID, acks []fs.LeaseRelease) {
	_ = inSteps(m, s, acks, func(a fs.LeaseRelease) error { // an error: it has ended, and holds nothing any more
		if m.table.Ack(s, a); a.Seq == 0 {
			m.table.Revoke(s, a.Ino, a.Mode)
		}
		m.acknowledged(s, m.sessions[s], a.Ino)
		return nil
	})
}

// Drop removes a session after its end has been applied. It returns when nobody waits for a lease
// of the session any more.
func (m *Manager) Drop(s fs.SessionID) {
	var asked []fs.Ino
	_ = m.do(func() error {
		if one := m.sessions[s]; one != nil {
			asked = slices.Collect(maps.Keys(one.asked))
			delete(m.sessions, s)
			delete(m.silent, s)
			m.table.Drop(s)
		}
		return nil
	})
	for part := range slices.Chunk(asked, stepSize) { // first the leases that others wait for
		_ = m.do(func() error {
			m.table.Again(s, part) // recall releases them
			return nil
		})
	}
	m.finish()
}

// stepSize is how many leases are processed before other callers get the lock.
const stepSize = 1000

// inSteps calls fn for each element of a list that a session has sent, until there is an error. The
// lock is held during the calls, but not all the time. ErrFenced: there is no such session.
func inSteps[T any](m *Manager, s fs.SessionID, list []T, fn func(T) error) error {
	for part := range slices.Chunk(list, stepSize) {
		err := m.do(func() error {
			if m.sessions[s] == nil {
				return fenced(s)
			}
			for _, one := range part {
				if err := fn(one); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// finish does what the table has left to do, in steps.
func (m *Manager) finish() {
	for more := true; more; {
		if m.do(func() error { more = m.table.Step(); return nil }) != nil {
			return
		}
	}
}

// Close ends the term. All waiting callers get err, and there are no sessions any more: later calls
// of Open and Drop have no effect.
func (m *Manager) Close(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed == nil {
		m.closed = err
		clear(m.sessions)
		close(m.done)
	}
}

// Counts returns the number of a session's leases, the number of its unacknowledged recalls, and the
// age of the oldest of these.
func (m *Manager) Counts(s fs.SessionID) (leases, recalls int, oldest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if one := m.sessions[s]; one != nil {
		oldest = m.oldest(s, one, func(a asked) time.Duration { return a.first })
		recalls = len(one.asked)
	}
	return m.table.Count(s), recalls, oldest
}

// IsHeldByOthers reports whether a session other than s holds a lease on an inode.
func (m *Manager) IsHeldByOthers(s fs.SessionID, ino fs.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.table.IsHeldByOthers(s, ino)
}

// Overtaken is called after a read of some inodes, and reports whether it must be repeated; see
// lease.Table.Overtaken.
func (m *Manager) Overtaken(s fs.SessionID, inos ...fs.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(inos, func(ino fs.Ino) bool { return m.table.Overtaken(s, ino) })
}

// do calls fn with the lock held, and then sends the recalls that result from it.
func (m *Manager) do(fn func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed != nil {
		return m.closed
	}
	err := fn()
	for one, recalls := range m.take() {
		m.send(one, recalls)
	}
	return err
}

// take wakes the callers whose requests the table has decided, and returns the recalls to send. mu
// is held.
func (m *Manager) take() map[*session][]fs.Revocation {
	send := map[*session][]fs.Revocation{}
	for {
		recalls, decided := m.table.Take()
		if len(recalls)+len(decided) == 0 {
			return send
		}
		now := time.Now()
		for _, r := range decided {
			if r.Grant.Mode > fs.LeaseNone {
				m.fresh.add(r.Grant.Seq, now)
			}
			m.wake(r)
		}
		m.recall(send, recalls, now)
	}
}

// wake ends the wait for a request, if there is one. mu is held.
func (m *Manager) wake(r *lease.Request) {
	if w, ok := m.waiters[r]; ok {
		close(w.wake)
		delete(m.waiters, r)
	}
}

func fenced(s fs.SessionID) error { return fmt.Errorf("session %d: %w", s, fs.ErrFenced) }
