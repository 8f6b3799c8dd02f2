package leader

import (
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader/internal/lifecycle"
	"dfs/raftmeta/leases"
)

// Probe shows a leader's memory to the tests of other packages. Nothing else uses it.
type Probe struct{ l *Leader }

// Probe is for tests.
func (l *Leader) Probe() Probe { return Probe{l} }

// Leases returns the lease manager of the term.
func (p Probe) Leases() *leases.Manager { return p.l.sessions.leases }

// Event returns what all mounts are told now.
func (p Probe) Event() fs.Event { return p.l.announcer.event() }

// PinCount returns how many sessions pin an inode.
func (p Probe) PinCount(ino fs.Ino) int {
	p.l.sessions.mu.Lock()
	defer p.l.sessions.mu.Unlock()
	return p.l.sessions.pins.counts[ino]
}

// Pins lists the inodes that a session pins.
func (p Probe) Pins(s fs.SessionID) []fs.Ino {
	p.l.sessions.mu.Lock()
	defer p.l.sessions.mu.Unlock()
	return slices.Sorted(maps.Keys(p.l.sessions.sessions[s].pins))
}

// NothingPinned reports whether no inode is pinned or being reaped.
func (p Probe) NothingPinned() bool {
	p.l.sessions.mu.Lock()
	defer p.l.sessions.mu.Unlock()
	return len(p.l.sessions.pins.counts) == 0 && len(p.l.sessions.pins.reaping) == 0
}

// NothingReserved reports whether no session has a reservation.
func (p Probe) NothingReserved() bool { return p.l.reservations.IsEmpty() }

// Reapable reports whether the reaper could free an inode now, if it is an orphan.
func (p Probe) Reapable(ino fs.Ino) bool {
	marked := p.l.sessions.pins.beginReap([]fs.Ino{ino})
	p.l.sessions.pins.endReap(marked)
	return len(marked) > 0
}

// TellNothing says for all sessions without a stream that they hold no leases.
func (p Probe) TellNothing() {
	t := p.l.sessions
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.sessions {
		if e.stream == nil {
			_ = t.leases.Attach(id, time.Hour, func([]fs.Revocation) {}) // else the term is over
			_ = t.leases.Told(id, nil)
		}
	}
}

// Silence pretends that a session was last heard of so long ago, and checks the silent sessions as
// the leader does. It returns the session if that makes it end.
func (p Probe) Silence(s fs.SessionID, d time.Duration) (marked []fs.SessionID) {
	t := p.l.sessions
	t.mu.Lock()
	e := t.sessions[s]
	before := e.life.Phase()
	e.heard = t.clock.Now() - d
	t.mu.Unlock()
	t.checkSilent()
	t.mu.Lock()
	defer t.mu.Unlock()
	if before < lifecycle.Ending && e.life.Phase() >= lifecycle.Ending {
		marked = append(marked, s)
	}
	return marked
}

// LogSpace returns for how many bytes of log entries all members have space. full: a member takes
// accepted data only. empty: a member takes nothing.
func (p Probe) LogSpace() (left int64, full, empty bool) {
	g := &p.l.logSpace
	return g.left.Load(), g.full.Load() != nil, g.empty.Load() != nil
}

// Expire ends a session as the leader does when it hears nothing from it.
func (p Probe) Expire(s fs.Session) error {
	return p.l.sessions.end(p.l.ctx, s, true)
}

// Reap frees all orphans that no session pins, without waiting for Config.Reap.
func (p Probe) Reap() error {
	for before := -1; ; {
		orphans, err := p.l.listOrphans(0)
		if err != nil || len(orphans) == 0 || len(orphans) == before {
			return err
		}
		before = len(orphans)
		p.l.reapPiece(orphans) // directories may become free for the next round
	}
}

// SendEvent sends the state of the nodes to all streams now.
func (p Probe) SendEvent() { p.l.announcer.announce() }
