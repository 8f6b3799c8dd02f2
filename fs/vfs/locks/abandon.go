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
// the caller has it after all. Otherwise the request is undone in the background.
func (m *Manager) abandon(r *request, err error) (fs.LockState, error) {
	var decided atomic.Bool // the first of the two goroutines that sets it handles the outcome
	outcome := make(chan fs.LockState, 1)
	started := m.beforeNextRequest(r.lock, func(o *locktable.Owner) {
		state := m.cancel(o, r)
		if !decided.Swap(true) {
			outcome <- state
			return
		}
		if state == fs.LockGranted {
			m.undo(o, r)
		}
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

// cancel withdraws a request at the leader. The state is LockGranted if the lock is held
// nevertheless.
func (m *Manager) cancel(o *locktable.Owner, r *request) fs.LockState {
	l, state := r.lock, fs.LockBusy
	m.untilReply(o, func() error {
		reply, err := m.callFor(m.life, o, r, fs.LockCall{Action: fs.LockCancel, Ticket: r.ticket, Lock: *l})
		if err != nil {
			return err
		}
		state = reply
		if l.Kind == fs.LockFlock && !m.table.Holds(o, 0, fs.LockEnd) { // the leader may have the lock that was to be converted
			_, err = m.call(m.life, o, fs.LockCall{Action: fs.LockUnlock, Lock: *l}, func(fs.LockState) {})
		}
		return err
	})
	m.table.Requested(o, l, state == fs.LockGranted)
	return state
}

// undo takes back a grant that the program does not know of. The owner keeps the locks that it had before.
func (m *Manager) undo(o *locktable.Owner, r *request) {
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
	if len(converted) > 0 && (l.Type == fs.LockRead || !m.client.Nodes.Downgrades()) {
		m.table.LoseHandles(o) // an older leader cannot restore them, and the program must learn that
		gained, converted = lock.Ranges{{End: fs.LockEnd}}, nil
	}
	for _, x := range gained {
		l.Start, l.End = x.Start, x.End
		m.release(r.Inode, o, fs.LockUnlock, &l)
	}
	for _, x := range converted {
		l.Start, l.End = x.Start, x.End
		m.release(r.Inode, o, fs.LockDowngrade, &l)
	}
}
