package leases

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lease"
)

// listWait is how long a listing waits for the attributes of what others hold exclusively.
const listWait = 100 * time.Millisecond

// pending is a request, and a channel that is closed when it is decided; nil if it was decided at
// once.
type pending struct {
	*lease.Request
	wake chan struct{}
}

// guess lists inodes on which a session will probably want leases of some mode; see
// lease.Table.Guess.
type guess struct {
	mode fs.LeaseMode
	inos []fs.Ino
}

// Read waits until a session may read some inodes, and returns the leases that it is granted: want
// or a stronger one, or none if that is not possible. Session 0 gets none. The caller must take its
// snapshot afterwards. ErrFenced: there is no such session. Otherwise the error is that of ctx or
// Close.
func (m *Manager) Read(ctx context.Context, s fs.SessionID, want fs.LeaseMode, inos ...fs.Ino) ([]fs.Lease, error) {
	return m.read(ctx, s, inos, guess{}, func(fs.Ino) fs.LeaseMode { return want })
}

// read calls want with mu held.
func (m *Manager) read(ctx context.Context, s fs.SessionID, inos []fs.Ino, g guess,
	want func(fs.Ino) fs.LeaseMode) ([]fs.Lease, error) {
	list, err := m.askAndGuess(s, inos, g, required, func(ino fs.Ino) *lease.Request { return m.reading(s, want(ino), ino) })
	if err == nil {
		err = m.wait(ctx, list)
	}
	if err != nil {
		m.abandon(list)
		return nil, err
	}
	return grants(list), nil
}

// pageWait is how long a page waits for its turn. The kernel that is to have it holds it locked
// meanwhile.
const pageWait = time.Second

// Wish says which session reads, and which leases it asks for; see fs.LeaseCall.
type Wish struct {
	Session fs.SessionID
	Want    fs.LeaseMode
	Page    bool
	Upgrade []fs.Ino
}

// ReadAs is ReadWith for the arguments in an fs.LeaseCall.
//
// Deprecated: Use ReadWith.
func (m *Manager) ReadAs(ctx context.Context, c fs.LeaseCall, inos ...fs.Ino) ([]fs.Lease, error) {
	return m.ReadWith(ctx, Wish{c.Session, c.Want, c.Page, c.Upgrade}, inos...)
}

// ReadWith is Read with the options of a call. A page fault first waits for its turn, for at most
// pageWait; then it is served without a lease. call.Upgrade causes optional revocations, and the caller
// gets these leases from Upgrade afterwards.
func (m *Manager) ReadWith(ctx context.Context, call Wish, inos ...fs.Ino) ([]fs.Lease, error) {
	if call.Page {
		list, err := m.page(ctx, call.Session, inos)
		if err != nil || len(list) > 0 {
			return list, err
		}
	}
	return m.read(ctx, call.Session, inos, guess{fs.LeaseExclusive, call.Upgrade}, func(ino fs.Ino) fs.LeaseMode {
		if call.Want == fs.LeaseExclusive { // write(2) cannot do without
			return call.Want
		}
		return m.affordable(call.Session, call.Want, ino)
	})
}

// Upgrade makes a session's shared leases on some inodes exclusive, where no other session holds or
// wants a lease. It neither revokes nor waits.
func (m *Manager) Upgrade(s fs.SessionID, inos []fs.Ino) ([]fs.Lease, error) {
	list, err := m.ask(s, inos, func(ino fs.Ino) *lease.Request {
		if m.table.Holds(s, ino) != fs.LeaseShared || m.table.Available(s, ino) != fs.LeaseExclusive {
			return nil
		}
		return m.reading(s, fs.LeaseExclusive, ino)
	})
	return grants(list), err
}

// page returns the shared leases for page faults, or none if their turn has not come in time.
func (m *Manager) page(ctx context.Context, s fs.SessionID, inos []fs.Ino) ([]fs.Lease, error) {
	list, err := m.ask(s, inos, func(ino fs.Ino) *lease.Request {
		r := m.reading(s, fs.LeaseShared, ino)
		r.Page = r.Kind == lease.Hold
		return r
	})
	if err != nil {
		return nil, err
	}
	return m.within(ctx, pageWait, list)
}

// List is Read for the inodes in a directory listing. It grants exclusive leases where no other
// session wants anything, so that a mount that changes all of them asks only once, and shared ones
// elsewhere. For inodes that others hold exclusively it waits for listWait in all. The rest comes
// without leases, and its attributes may be old. It does not wait for silent sessions at all.
func (m *Manager) List(ctx context.Context, s fs.SessionID, want fs.LeaseMode, inos []fs.Ino) ([]fs.Lease, error) {
	return m.ListBefore(ctx, s, want, inos, nil)
}

// ListBefore is List for a session that will probably read the inodes in next afterwards. These get
// optional revocations, and the caller gets their leases from Available.
func (m *Manager) ListBefore(ctx context.Context, s fs.SessionID, want fs.LeaseMode, inos, next []fs.Ino) ([]fs.Lease, error) {
	list, err := m.askAndGuess(s, inos, guess{fs.LeaseShared, next}, optional, func(ino fs.Ino) *lease.Request {
		mode := min(m.affordable(s, want, ino), fs.LeaseShared)
		if mode == fs.LeaseShared && m.table.Available(s, ino) == fs.LeaseExclusive {
			mode = fs.LeaseExclusive
		}
		return m.reading(s, mode, ino)
	})
	if err != nil {
		return nil, err
	}
	return m.within(ctx, listWait, list)
}

// Available is List for a listing that no program has asked for (fs.LeaseCall.Speculative). It neither
// revokes nor waits. It grants the mode want where that is possible, and a shared lease elsewhere. It
// skips the inodes on which the session has such a lease, or for which it would have to wait.
func (m *Manager) Available(s fs.SessionID, want fs.LeaseMode, inos []fs.Ino) ([]fs.Lease, error) {
	list, err := m.ask(s, inos, func(ino fs.Ino) *lease.Request {
		mode := min(m.affordable(s, want, ino), m.table.Available(s, ino))
		if mode <= m.table.Holds(s, ino) {
			return nil
		}
		return m.reading(s, mode, ino)
	})
	return grants(list), err
}

// Share grants a session shared leases where that needs neither a revocation nor a wait. Unlike
// Available, it also grants anew the leases that the session has.
func (m *Manager) Share(s fs.SessionID, inos []fs.Ino) ([]fs.Lease, error) {
	list, err := m.ask(s, inos, func(ino fs.Ino) *lease.Request {
		if m.table.Available(s, ino) == fs.LeaseNone {
			return nil
		}
		return m.reading(s, m.affordable(s, fs.LeaseShared, ino), ino)
	})
	return grants(list), err
}

// within waits for a limited time and returns the leases granted by then. It withdraws the other
// requests.
func (m *Manager) within(ctx context.Context, moment time.Duration, list []pending) ([]fs.Lease, error) {
	short, cancel := context.WithTimeout(ctx, moment)
	defer cancel()
	if err := m.wait(short, list); err != nil {
		m.abandon(list)
		if short.Err() == nil || ctx.Err() != nil { // not just the moment that is over
			return nil, err
		}
	}
	return grants(list), nil
}

// reading makes the request for a read. mu is held. A session gets no lease if it has
// fs.ManyLeasesMax already.
func (m *Manager) reading(s fs.SessionID, want fs.LeaseMode, ino fs.Ino) *lease.Request {
	r := &lease.Request{Session: s, Ino: ino}
	if s != 0 && want > fs.LeaseNone && m.mayGet(m.sessions[s], want) &&
		(m.table.Count(s) < fs.ManyLeasesMax || m.table.Holds(s, ino) >= want) {
		r.Kind, r.Mode = lease.Hold, want
	}
	return r
}

// mayGet is false without a stream to which a recall could be sent, and for exclusive leases during
// a Drain or a Pause.
func (m *Manager) mayGet(s *session, mode fs.LeaseMode) bool {
	return s.push != nil && (mode < fs.LeaseExclusive || s.drains+m.pauses == 0)
}

func grants(list []pending) (leases []fs.Lease) {
	for _, p := range list {
		if p.Decided() && p.Grant.Mode > fs.LeaseNone {
			leases = append(leases, p.Grant)
		}
	}
	return leases
}

// ask makes a request for each inode for which make returns one.
func (m *Manager) ask(s fs.SessionID, inos []fs.Ino, make func(fs.Ino) *lease.Request) ([]pending, error) {
	return m.askAndGuess(s, inos, guess{}, required, make)
}

// askAndGuess is ask that adds optional revocations to the revocations that the requests cause.
func (m *Manager) askAndGuess(s fs.SessionID, inos []fs.Ino, g guess, u urgency,
	make func(fs.Ino) *lease.Request) (list []pending, err error) {
	err = m.do(func() error {
		if s != 0 && m.sessions[s] == nil {
			return fenced(s)
		}
		for _, ino := range inos {
			if u != required && m.isHeldBySilent(ino, s) {
				continue
			}
			if r := make(ino); r != nil {
				m.table.Ask(r)
				list = append(list, m.watch(r, u))
			}
		}
		if len(g.inos) > 0 {
			m.table.Guess(s, g.mode, g.inos)
		}
		return nil
	})
	return list, err
}

// watch registers the channel on which take reports that a request is decided. mu is held.
func (m *Manager) watch(r *lease.Request, u urgency) pending {
	p := pending{Request: r}
	if !r.Decided() {
		p.wake = make(chan struct{})
		m.waiters[r] = waiter{p.wake, u}
		m.announceNeed(r, u)
	}
	return p
}

// wait returns when all requests are decided.
func (m *Manager) wait(ctx context.Context, list []pending) error {
	for _, p := range list {
		if p.wake == nil {
			continue
		}
		select {
		case <-p.wake:
		case <-m.done:
			return m.closed
		case <-ctx.Done():
			err := context.Cause(ctx)
			if m.progresses(p) {
				err = fs.ErrStillFlushing
			}
			return fmt.Errorf("wait until other mounts release their leases on inode %d: %w", p.Ino, err)
		}
	}
	for _, p := range list {
		if p.Ended {
			return fenced(p.Session)
		}
	}
	return nil
}

// abandon withdraws requests, and ends those of transactions. Granted leases stay granted.
func (m *Manager) abandon(list []pending) {
	_ = m.do(func() error {
		for _, p := range list {
			delete(m.waiters, p.Request)
			m.table.Cancel(p.Request)
			m.table.End(p.Request)
		}
		return nil
	})
}
