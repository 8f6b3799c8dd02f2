package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/session"
)

// Continue is Open for a mount whose earlier process has left or died. It makes no call. With used, the
// latest session goes on. If used is nil, the client opens a new one after Start, and ends the latest.
func Continue(cfg Config, before *ledger.Sessions, used *ledger.Session) *Client {
	c := newClient(cfg)
	c.latest.Store(&before.Latest)
	c.cache.SetSquash(before.Latest.Squash)
	if used != nil {
		c.sessions = session.NewCurrent(session.Continue(before.Latest, used))
	} else {
		c.sessions, c.abandoned = session.NewCurrent(nil), append(before.Abandoned, before.Latest)
	}
	c.noteContact()
	return c
}

// After is Continue for a client that opens a new session after Start, and leaves the latest one alone.
func After(cfg Config, before *ledger.Sessions) *Client {
	c := Continue(cfg, before, nil)
	c.abandoned = slices.Clone(before.Abandoned)
	return c
}

// Recover is Continue for a process that has died, and has left a redo log. The latest session goes
// on once that is delivered, unless it has ended meanwhile.
func Recover(cfg Config, before *ledger.Sessions) *Client {
	c := After(cfg, before)
	s := session.Inherit(before.Latest, cfg.Ledger.FirstNumber())
	if before.IsMovingLocks { // others may have had the locks
		s.Abandon()
	}
	c.starting.Store(s)
	return c
}

// Inherited returns the session that goes on from the process before, or nil. It is called before
// Start.
func (c *Client) Inherited() *session.Session { return cmp.Or(c.Session(), c.starting.Load()) }

// recordSessions writes the sessions into the ledger, before the latest one holds anything.
func (c *Client) recordSessions() {
	c.cfg.Ledger.Sessions.Set(&ledger.Sessions{Latest: *c.latest.Load(), Abandoned: c.formerSessions(),
		IsMovingLocks: c.donor.Load() != nil,
		Asked:         fs.Scope{Subtree: c.cfg.Mount.Subtree, ReadOnly: c.cfg.Mount.ReadOnly}})
}

// endAbandoned ends the sessions that no process uses, so that nobody waits for their leases and locks.
// The new session first pins the open files, because some may have no name. It does that by Attach: Pin
// would wait for these leases.
func (c *Client) endAbandoned(ctx context.Context, next *session.Session) error {
	if len(c.abandoned) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.OpTimeout)
	defer cancel()
	stream, err := c.meta.Attach(ctx, next.Session, fs.Held{Pins: c.Pins.All()})
	if err != nil {
		return fmt.Errorf("pin the open files: %w", err)
	}
	_ = stream.Close() // the pins stay
	if c.hooks.AwaitDrops != nil {
		c.hooks.AwaitDrops()
	}
	return c.closeAbandoned(ctx)
}

func (c *Client) closeAbandoned(ctx context.Context) error {
	for _, s := range c.abandoned {
		if err := c.meta.CloseSession(ctx, s); err != nil && fs.CodeOf(err) != fs.CodePermission { // of an earlier certificate
			return fmt.Errorf("end the earlier session %d: %w", s.ID, err)
		}
	}
	c.abandoned = nil
	c.recordSessions()
	return nil
}

// Detach stops all keepalives, and calls save while no session ends. The session is nil if there is
// none. The client must not be used afterwards.
func (c *Client) Detach(save func(*session.Session)) {
	c.cfg.Tasks.Abandon() // tasks that drop pages may wait for a reply of the next process
	c.keeping.Wait()
	c.turnover.Lock()
	defer c.turnover.Unlock()
	if donor := c.donor.Load(); donor != nil { // the next process closes it
		c.loseLocks(donor)
	}
	save(c.Session())
}

// Save adds to a Handover what the mount must know before it accepts a change.
func (n *Nodes) Save(h *ledger.Handover) {
	h.Limits, h.ReservesInodes, h.Journal = n.Limited(), n.ReserveInodes(), n.AcceptJournal()
	h.Downgrades = n.Downgrades()
}

// Restore is the opposite of Save. It is called before the client starts.
func (n *Nodes) Restore(h *ledger.Handover) {
	n.last.Limits, n.last.ReservesInodes = h.Limits, h.ReservesInodes
	n.journal.Store(h.Journal)
	n.downgrades.Store(h.Downgrades)
}
