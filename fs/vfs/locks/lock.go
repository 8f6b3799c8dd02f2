package locks

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/writeback"
)

// Lock requests a lock; see vfs.Handle.Lock. l.Ino is the inode of h.
func (m *Manager) Lock(ctx context.Context, h *Handle, l *fs.Lock, wait bool) (fs.LockState, error) {
	if err := m.awaitClosed(ctx, l.Ino); err != nil {
		return 0, err
	}
	o := m.table.Use(l)
	defer m.table.Release(o)
	switch refused, err := m.mayLoseStores(ctx, o, h); {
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
	ticket, again := m.table.NewTicket()
	defer m.table.DropTicket(ticket)
	call := fs.LockCall{Action: fs.LockTry, Lock: *l}
	if wait {
		call.Action, call.Ticket = fs.LockWait, ticket
	}
	heldSome := m.table.Holds(o, l.Start, l.End)
	state, err := m.request(ctx, o, h, l, call, again)
	if err != nil && !errors.Is(err, errLost) {
		state, err = m.abandon(h, l, ticket, err)
	} else {
		m.table.Requested(o, l, state == fs.LockGranted)
	}
	if err == nil && state == fs.LockGranted {
		if err := m.dropStalePages(ctx, l.Ino); err != nil {
			m.background(l, func(o *locktable.Owner) { m.releaseUnwanted(o, h.Inode, l, heldSome) })
			return 0, err
		}
	}
	return state, err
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

// request asks the leader for a lock. While the request is queued there, it asks again when the
// leader says that it is worth it, and when another leader, or a new stream to the same one, may
// have forgotten the request.
func (m *Manager) request(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock, c fs.LockCall,
	again <-chan struct{}) (fs.LockState, error) {
	for {
		_, changed := m.table.Generation()
		state, err := m.requestOnce(ctx, o, h, l, c)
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

func (m *Manager) requestOnce(ctx context.Context, o *locktable.Owner, h *Handle, l *fs.Lock,
	c fs.LockCall) (fs.LockState, error) {
	short, cancel := lazycontext.WithTimeout(ctx, m.cfg.OpTimeout) // another call of the owner may be looking for a leader
	defer cancel()
	if err := o.Begin(short); err != nil {
		return 0, err
	}
	defer o.End()
	if h.lost.Load() {
		return 0, errLost
	}
	m.table.Requesting(o, l)
	a, err := m.call(ctx, o, c, m.grantTo(o, h, l))
	return a.State, err
}

// grantTo returns what call does with the reply to a request for l.
func (m *Manager) grantTo(o *locktable.Owner, h *Handle, l *fs.Lock) func(fs.LockState) {
	return func(state fs.LockState) {
		if state == fs.LockGranted {
			m.table.Grant(o, h, l)
		}
	}
}

// abandonMax bounds how long a caller waits to learn the outcome of a request that it has given up.
const abandonMax = 2 * time.Second

// abandon makes sure that a lock is not held without anybody knowing, after a request for it
// has ended with err and without an outcome. If the lock turns out to be held within abandonMax,
// the caller has it after all. Otherwise it is released in the background.
func (m *Manager) abandon(h *Handle, l *fs.Lock, ticket uint64, err error) (fs.LockState, error) {
	var decided atomic.Bool // the first of the two goroutines that sets it handles the outcome
	outcome := make(chan fs.LockState, 1)
	m.table.Closing(l.Ino) // a repeated request must not get the lock before it is released here
	started := m.background(l, func(o *locktable.Owner) {
		defer m.table.Closed(l.Ino)
		state, heldSome := m.cancel(o, h, l, ticket)
		if !decided.Swap(true) {
			outcome <- state
			return
		}
		if state == fs.LockGranted {
			m.releaseUnwanted(o, h.Inode, l, heldSome)
		}
	})
	if !started {
		m.table.Closed(l.Ino)
		return 0, fs.ErrClosed
	}
	timer := time.NewTimer(abandonMax)
	defer timer.Stop()
	select {
	case state := <-outcome:
		return grantedOr(state, err)
	case <-timer.C:
	}
	if decided.Swap(true) {
		return grantedOr(<-outcome, err)
	}
	return 0, err
}

func grantedOr(state fs.LockState, err error) (fs.LockState, error) {
	if state == fs.LockGranted {
		return state, nil
	}
	return 0, err
}

// cancel withdraws a request at the leader. The state is LockGranted if the lock is held
// nevertheless. heldSome reports whether the owner held a part of it before.
func (m *Manager) cancel(o *locktable.Owner, h *Handle, l *fs.Lock, ticket uint64) (state fs.LockState, heldSome bool) {
	state = fs.LockBusy
	m.untilReply(o, func() error {
		heldSome = m.table.Holds(o, l.Start, l.End)
		a, err := m.call(m.life, o, fs.LockCall{Action: fs.LockCancel, Ticket: ticket, Lock: *l}, m.grantTo(o, h, l))
		if err != nil {
			return err
		}
		state = a.State
		if l.Kind == fs.LockFlock && !m.table.Holds(o, 0, fs.LockEnd) { // the leader may have the lock that was to be converted
			_, err = m.call(m.life, o, fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {})
		}
		return err
	})
	m.table.Requested(o, l, state == fs.LockGranted)
	return state, heldSome
}

// releaseUnwanted releases a lock that its caller does not know of. If the caller held a part of it
// before, that part goes with it. Then all locks of the owner are released, and its handles become
// useless, so that the caller learns of the loss.
func (m *Manager) releaseUnwanted(o *locktable.Owner, n *writeback.Inode, l *fs.Lock, heldSome bool) {
	unwanted := *l
	if heldSome {
		m.table.LoseHandles(o)
		unwanted.Start, unwanted.End = 0, fs.LockEnd
	}
	m.unlock(n, o, &unwanted)
}
