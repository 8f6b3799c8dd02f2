package leases

import (
	"math"
	"slices"
	"time"

	"dfs/fs"
)

// overtaking is how long a grant may be on its way to the mount. Its recall is not sent earlier: on
// the stream it could arrive first, and make the grant useless.
const overtaking = 2 * time.Millisecond

// asked is an unacknowledged recall. Its times are those of Manager.clock.
type asked struct {
	seq   uint64
	first time.Duration // when the table wanted it
	moved time.Duration // when it was extended last; first before that
	last  time.Duration // when it was sent, on the newest stream, or extended

	excused time.Duration // when the leader last delayed a transaction of the session
}

// unsent is asked.last until the recall is on the session's stream. It cannot be overdue before.
const unsent = time.Duration(math.MaxInt64)

// recall records which leases the table wants back, and adds the requests that are due now to send.
// If one of them has to wait, all do: a mount flushes small files that it releases together into
// common blobs.
// A lease of a session that has ended is released at once. The table may then have granted others,
// so the caller must look at its results again. mu is held.
func (m *Manager) recall(send map[*session][]fs.Revocation, recalls []fs.Revocation, now time.Time) {
	m.fresh.forget(now)
	clock := m.clock.Now()
	wait := time.Duration(0)
	for _, r := range recalls {
		wait = max(wait, m.fresh.left(r.Seq, now))
	}
	late := map[fs.SessionID][]fs.Revocation{}
	for _, r := range recalls {
		one := m.sessions[r.Session]
		if one == nil {
			m.table.Ack(r.Session, fs.LeaseRelease{Ino: r.Ino, Seq: r.Seq})
			continue
		}
		if !r.Optional {
			a, ok := one.asked[r.Ino]
			if !ok || a.seq != r.Seq {
				a = asked{seq: r.Seq, first: clock, moved: clock}
			}
			if a.last = unsent; one.push == nil { // without a stream, nothing prolongs its leases
				a.last = clock + wait
			}
			one.asked[r.Ino] = a
		}
		if wait > 0 {
			late[r.Session] = append(late[r.Session], r)
		} else if one.push != nil {
			r.Session = 0
			send[one] = append(send[one], r)
		}
	}
	for s, list := range late {
		time.AfterFunc(wait, func() { m.sendLate(s, list) })
	}
}

// sendLate sends delayed recalls to a session, without those that have been acknowledged.
func (m *Manager) sendLate(s fs.SessionID, recalls []fs.Revocation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var due []fs.Revocation
	for _, r := range recalls {
		if r.Optional || m.table.Recalled(s, r.Ino, r.Seq) {
			r.Session = 0
			due = append(due, r)
		}
	}
	if one := m.sessions[s]; one != nil && one.push != nil && len(due) > 0 {
		m.send(one, due)
	}
}

// send puts recalls on a session's stream, and only then starts their time. Until then the replies to
// keepalives prolong the mount's leases, however long the leader is delayed. mu is held.
func (m *Manager) send(one *session, recalls []fs.Revocation) {
	one.push(recalls)
	now := m.clock.Now()
	for _, r := range recalls {
		if a, ok := one.asked[r.Ino]; ok && !r.Optional && a.seq == r.Seq {
			a.last = now
			one.asked[r.Ino] = a
		}
	}
}

// acknowledged removes a recall that the table no longer waits for. mu is held.
func (m *Manager) acknowledged(s fs.SessionID, one *session, ino fs.Ino) {
	if a, ok := one.asked[ino]; ok && !m.table.Recalled(s, ino, a.seq) {
		delete(one.asked, ino)
	}
}

// oldest returns the age of a session's oldest unacknowledged recall, counted from the time that when
// selects. mu is held.
func (m *Manager) oldest(s fs.SessionID, one *session, when func(asked) time.Duration) (age time.Duration) {
	now := m.clock.Now()
	for ino, a := range one.asked {
		m.acknowledged(s, one, ino)
		if _, ok := one.asked[ino]; ok {
			age = max(age, now-when(a))
		}
	}
	return age
}

// extensionsMax bounds, in time limits of a session, for how long a recall may be extended. With the
// default time-out of 10 s that is two minutes. In that time a mount whose link has just become
// slow can flush all that it may hold, 64 MiB in three copies, at 13 Mbit/s. A mount that has
// measured its link holds far less (vfs/writeback/DESIGN.md, Slow links).
const extensionsMax = 12

// Extend lets the time limit of a session's recalls begin anew, since it makes progress with what
// it has to flush for them. It reports whether there are any; the session's mount must then be
// told, before any later reply (fs.Event.Extended). A recall that is older than extensionsMax
// limits is not extended: a mount that flushes slowly must not hold up others for ever.
func (m *Manager) Extend(s fs.SessionID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	one := m.sessions[s]
	counted := func(a asked) time.Duration { return max(a.excused, min(max(a.first, m.outage), a.first+outageMax)) }
	if one == nil || len(one.asked) == 0 || m.oldest(s, one, counted) > extensionsMax*one.limit {
		return false
	}
	now := m.clock.Now()
	for ino, a := range one.asked {
		a.moved = now
		a.last = max(a.last, now) // it may be yet to be sent
		one.asked[ino] = a
	}
	return len(one.asked) > 0
}

// IsHeldUp reports whether a session is slow to release a lease, and itself waits for another session.
// A call keeps its leases while it waits for further ones, so that wait may cause the delay.
func (m *Manager) IsHeldUp(s fs.SessionID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	one := m.sessions[s]
	if one == nil || len(one.asked) == 0 {
		return false
	}
	for r, w := range m.waiters {
		if r.Session == s && w.urgency != optional && len(m.table.Blockers(r)) > 0 {
			return m.oldest(s, one, func(a asked) time.Duration { return a.last }) > one.limit/4
		}
	}
	return false
}

// Excuse says that the leader itself delays a transaction of the session. The time until now does
// not count for extensionsMax.
func (m *Manager) Excuse(s fs.SessionID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if one := m.sessions[s]; one != nil {
		for ino, a := range one.asked {
			a.excused = m.clock.Now()
			one.asked[ino] = a
		}
	}
}

// outageMax is enough for the machines of a cluster to restart. Other mounts cannot read the file meanwhile.
const outageMax = 10 * time.Minute

// NoteOutage says that too few storage nodes work now for any mount to flush. The time until now does
// not count for extensionsMax, up to outageMax: a mount that waits for the nodes is not to blame.
func (m *Manager) NoteOutage() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outage = m.clock.Now()
}

// progresses reports whether the recall that a request waits for has been extended, or has just ended.
func (m *Manager) progresses(p pending) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, one := range m.sessions {
		if a, ok := one.asked[p.Ino]; ok && a.moved > a.first {
			return true
		}
	}
	return p.Decided()
}

// Overdue lists the sessions that have left a recall unacknowledged for longer than they may. The
// time counts from when the recall was last sent or extended: until then the mount may have
// received other acknowledgements, which prolong its leases.
func (m *Manager) Overdue() (list []fs.SessionID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s, one := range m.sessions {
		if len(one.asked) > 0 && m.oldest(s, one, func(a asked) time.Duration { return a.last }) > one.limit {
			list = append(list, s)
		}
	}
	slices.Sort(list)
	return list
}

// fresh holds the leases that were granted a moment ago.
type fresh struct {
	at    map[uint64]time.Time // by their numbers
	order []uint64             // the same, older ones first; a number may be there twice
}

func newFresh() fresh { return fresh{at: map[uint64]time.Time{}} }

func (f *fresh) add(seq uint64, now time.Time) {
	f.forget(now)
	f.at[seq] = now
	f.order = append(f.order, seq)
}

// left returns how much longer a grant may be on its way.
func (f *fresh) left(seq uint64, now time.Time) time.Duration {
	at, ok := f.at[seq]
	if !ok {
		return 0
	}
	return max(0, overtaking-now.Sub(at))
}

// forget removes the leases that are no longer fresh.
func (f *fresh) forget(now time.Time) {
	for len(f.order) > 0 {
		seq := f.order[0]
		if at, ok := f.at[seq]; ok && now.Sub(at) < overtaking {
			return
		}
		delete(f.at, seq)
		f.order = f.order[1:]
	}
}
