package locks

import (
	"context"
	"errors"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/lock"
	"dfs/fs/vfs/locktable"
)

// Lock requests a lock; see vfs.Handle.Lock. l.Ino is the inode of h.
func (m *Manager) Lock(ctx context.Context, h *Handle, l *fs.Lock, wait bool) (fs.LockState, error) {
	if err := m.awaitClosed(ctx, l.Ino); err != nil {
		return 0, err
	}
	o := m.table.Use(l)
	defer m.table.Release(o)
	switch refused, err := m.mayLoseStores(ctx, o, h, l.PID); {
	case err != nil:
		return 0, err
	case refused:
		return fs.LockFull, nil
	}
	if l.Type == fs.LockRead && !m.hasSharedAll(h.Inode, o, l) { // it may replace a write lock
		if err := m.shareWritten(m.waitContext(ctx), h.Inode, o, l); err != nil {
			return 0, err
		}
	}
	if l.Type == fs.LockRead && l.Kind == fs.LockRange && m.client.Nodes.Downgrades() {
		return m.lockForReading(ctx, o, h, l, wait)
	}
	return m.acquire(ctx, o, h, l, wait)
}

// lockForReading first gets the bytes that the owner lacks, and then downgrades its write locks. So a
// request that fails has cost no write lock, even if its outcome at the leader is unknown.
func (m *Manager) lockForReading(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock,
	wait bool) (fs.LockState, error) {
	held, all := m.table.Held(o)
	lowered, hasWrites := held.Lowered(l.Start, l.End)
	// If there are gaps, the leader counts the ranges when it fills them. The downgrade then adds none.
	hasAll := held.Covers(l.Start, l.End, fs.LockReadAtLeast)
	if more := len(lowered) - len(held); hasAll && more > 0 && all+more > fs.LocksMax-fs.LocksHereMax {
		return fs.LockFull, nil
	}
	atLeast := *l
	atLeast.Type = fs.LockReadAtLeast
	if !hasWrites || !hasAll || !m.cfg.Cache.Valid() {
		if state, err := m.acquire(ctx, o, h, &atLeast, wait); err != nil || state != fs.LockGranted {
			return state, err
		}
	}
	if hasWrites, _ = m.table.HoldsWrite(o, l.Start, l.End); hasWrites {
		m.downgrade(ctx, h.Inode, l)
	}
	return fs.LockGranted, h.Lost()
}

// request is a program's request for a lock.
type request struct {
	*Handle
	lock   *fs.Lock
	ticket uint64
	before lock.Ranges // the owner's locks before the last call to the leader
}

// acquire gets a lock, or leaves the owner's locks as they were.
func (m *Manager) acquire(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock, wait bool) (fs.LockState, error) {
	ticket, again := m.table.NewTicket()
	defer m.table.DropTicket(ticket)
	r := &request{Handle: h, lock: l, ticket: ticket}
	call := fs.LockCall{Action: fs.LockTry, Lock: *l}
	if wait {
		call.Action, call.Ticket = fs.LockWait, ticket
	}
	state, err := m.ask(ctx, o, r, call, again)
	if err != nil && !errors.Is(err, errLost) {
		state, err = m.abandon(r, err)
	} else {
		m.table.Requested(o, l, state == fs.LockGranted)
		if wait && state == fs.LockDeadlock { // it may have been granted before, and partly unlocked by another thread
			m.inNextTurn(l, func(o *locktable.Owner) {
				r.before, _ = m.table.Held(o)
				m.undo(o, r, state)
			})
		}
	}
	if err != nil || state != fs.LockGranted {
		return state, err
	}
	// It is still the owner's turn, so no other thread can come to rely on the grant.
	if err := m.dropStalePages(ctx, l.Ino); err != nil {
		undo := func(o *locktable.Owner) {
			defer o.End()
			m.undo(o, r, state)
		}
		if !m.beforeNextRequest(l, undo) {
			o.End()
		}
		return 0, err
	}
	o.End()
	return state, nil
}

// Test asks for a lock of another owner that conflicts with l. There is one if the state is
// LockBusy.
func (m *Manager) Test(ctx context.Context, l fs.Lock) (fs.LockAnswer, error) {
	o := m.table.Use(&l)
	defer m.table.Release(o)
	if err := m.awaitClosed(ctx, l.Ino); err != nil {
		return fs.LockAnswer{}, err
	}
	return m.call(ctx, o, fs.LockCall{Action: fs.LockTest, Lock: l}, func(fs.LockState) {})
}

// ask asks the leader for a lock. While the request is queued there, it asks again when the
// leader says that it is worth it, and when another leader, or a new stream to the same one, may
// have forgotten the request. After a grant it is the owner's turn, and the caller must end that.
func (m *Manager) ask(ctx context.Context, o *locktable.Owner, r *request, c fs.LockCall,
	again <-chan struct{}) (fs.LockState, error) {
	for {
		_, changed := m.table.Generation()
		state, err := m.askOnce(ctx, o, r, c)
		if err != nil || state != fs.LockQueued {
			return state, err
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

func (m *Manager) askOnce(ctx context.Context, o *locktable.Owner, r *request, c fs.LockCall) (state fs.LockState, err error) {
	short, cancel := lazycontext.WithTimeout(ctx, m.cfg.OpTimeout) // another call of the owner may be looking for a leader
	defer cancel()
	if err := o.Begin(short); err != nil {
		return 0, err
	}
	defer func() {
		if err != nil || state != fs.LockGranted {
			o.End()
		}
	}()
	if r.lost.Load() {
		return 0, errLost
	}
	m.table.Requesting(o, r.lock)
	return m.callFor(ctx, o, r, c)
}

// callFor makes a call whose reply may grant a request. It is the owner's turn.
func (m *Manager) callFor(ctx context.Context, o *locktable.Owner, r *request, c fs.LockCall) (fs.LockState, error) {
	r.before, _ = m.table.Held(o)
	a, err := m.call(ctx, o, c, func(state fs.LockState) {
		if state == fs.LockGranted {
			m.table.Grant(o, r.Handle, r.lock)
		}
	})
	return a.State, err
}
