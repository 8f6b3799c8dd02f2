package locks

import (
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/lock"
	"dfs/fs/vfs/locktable"
)

// abandonMax bounds how long a caller waits to learn the outcome of a request that it has given up.
const abandonMax = 2 * time.Second

// abandon makes sure that a lock is not held without anybody knowing, after a request for it
// has ended with err and without an outcome. If the lock turns out to be held within abandonMax,
// the caller has it after all, with the owner's turn. Otherwise the request is undone in the background.
func (m *Manager) abandon(r *request, err error) (fs.LockState, error) {
	var decided atomic.Bool // the first of the two goroutines that sets it handles the outcome
	outcome := make(chan fs.LockState, 1)
	started := m.beforeNextRequest(r.lock, func(o *locktable.Owner) {
		if o.Begin(m.life) != nil {
			return
		}
		state := m.cancel(o, r)
		if !decided.Swap(true) {
			if outcome <- state; state == fs.LockGranted {
				return
			}
		}
		defer o.End()
		m.undo(o, r, state)
	})
	if !started {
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

// beforeNextRequest is background for a task that releases locks. Later requests on the file wait for
// it: they must not get a lock that the task then releases.
func (m *Manager) beforeNextRequest(l *fs.Lock, task func(*locktable.Owner)) (started bool) {
	m.table.Closing(l.Ino)
	started = m.background(l, func(o *locktable.Owner) {
		defer m.table.Closed(l.Ino)
		task(o)
	})
	if !started {
		m.table.Closed(l.Ino)
	}
	return started
}

// inNextTurn is beforeNextRequest for a task that needs the owner's turn.
func (m *Manager) inNextTurn(l *fs.Lock, task func(*locktable.Owner)) {
	m.beforeNextRequest(l, func(o *locktable.Owner) {
		if o.Begin(m.life) == nil {
			defer o.End()
			task(o)
		}
	})
}

// cancel withdraws a request at the leader, in the owner's turn. The state is LockGranted if the lock is
// held nevertheless.
func (m *Manager) cancel(o *locktable.Owner, r *request) fs.LockState {
	state := fs.LockBusy
	m.untilDone(func() error {
		reply, err := m.callFor(m.life, o, r, fs.LockCall{Action: fs.LockCancel, Ticket: r.ticket, Lock: *r.lock})
		if err == nil {
			state = reply
		}
		return err
	})
	m.table.Requested(o, r.lock, state == fs.LockGranted)
	return state
}

// undo leaves the owner with the locks that it had before a request that has failed for the program. It is
// the owner's turn, and state is the leader's last reply. The leader may have locks without a grant in that
// reply: a part of an earlier grant, or a flock that was to be converted.
func (m *Manager) undo(o *locktable.Owner, r *request, state fs.LockState) {
	l := *r.lock
	gained := lock.Ranges{{Start: l.Start, End: l.End, Type: l.Type}}
	var converted lock.Ranges
	for _, x := range r.before {
		if x.End < l.Start || l.End < x.Start {
			continue
		}
		gained = gained.Clear(x.Start, x.End)
		if x.Type != l.Type && l.Type != fs.LockReadAtLeast {
			converted = append(converted, lock.Range{Start: max(x.Start, l.Start), End: min(x.End, l.End)})
		}
	}
	if len(converted) > 0 && (l.Type == fs.LockRead || !m.client.Nodes.Downgrades()) { // an older leader cannot restore them
		if converted = nil; state == fs.LockGranted {
			m.table.LoseHandles(o)
			gained = lock.Ranges{{End: fs.LockEnd}}
		}
	}
	release := func(action fs.LockAction, ranges lock.Ranges) {
		for _, x := range ranges {
			l.Start, l.End = x.Start, x.End
			m.forget(r.Inode, o, action, &l)
			m.tell(o, action, &l)
		}
	}
	release(fs.LockUnlock, gained)
	release(fs.LockDowngrade, converted)
}
