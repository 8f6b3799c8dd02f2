package consensus

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs/broadcast"
)

// contacts records on the leader when it sent the last heartbeat that each server has replied to in the
// newest term. A server that replies to a heartbeat still followed this leader after that time, and had
// not voted in a newer term.
//
// Promises for read leases count from the last heartbeat but one. The reply to the later heartbeat
// shows that the server was not leaving its leader when it replied to the earlier one. See DESIGN.md,
// "Read leases".
type contacts struct {
	mu       sync.Mutex
	term     uint64
	sent     map[raft.ServerID]time.Time
	promised map[raft.ServerID]time.Time // when the heartbeat before sent was sent
	reports  map[raft.ServerID]Report    // from the last replies
	changed  broadcast.Change            // announced at each reply
}

// Report is what a server says about itself in its replies to heartbeats.
type Report struct {
	LastLog uint64 // index of its last log entry
	Level   uint64 // the newest feature level that it knows; see level.go
	// Deprecated: Resting is always false.
	Resting bool
}

func newContacts() *contacts {
	return &contacts{sent: map[raft.ServerID]time.Time{}, promised: map[raft.ServerID]time.Time{},
		reports: map[raft.ServerID]Report{}}
}

// replied records that a server has accepted a heartbeat.
func (c *contacts) replied(term uint64, id raft.ServerID, sent time.Time, report Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term < c.term {
		return
	}
	if term > c.term {
		c.term = term
		clear(c.sent)
		clear(c.promised)
		clear(c.reports)
	}
	c.reports[id] = report
	if sent.After(c.sent[id]) {
		c.promised[id], c.sent[id] = c.sent[id], sent
	}
	c.changed.Announce()
}

// followedAt returns the latest time at which a majority of the voters certainly followed self as the
// leader of term; zero if there is none. The channel is closed at the next reply.
func (c *contacts) followedAt(term uint64, voters []raft.ServerID, self raft.ServerID) (time.Time, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.majority(c.sent, term, voters, self), c.changed.Next()
}

// promisedSince returns the time since which a majority of the voters has promised to follow no other
// leader. Each promise lasts for one heartbeat time-out.
func (c *contacts) promisedSince(term uint64, voters []raft.ServerID, self raft.ServerID) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.majority(c.promised, term, voters, self)
}

// majority returns the latest time that at least a majority of the voters has reached. For self that
// is the present time. The caller holds mu.
func (c *contacts) majority(of map[raft.ServerID]time.Time, term uint64, voters []raft.ServerID, self raft.ServerID) time.Time {
	times := make([]time.Time, 0, 8)
	for _, id := range voters {
		switch {
		case id == self:
			times = append(times, time.Now())
		case c.term == term:
			times = append(times, of[id])
		default:
			times = append(times, time.Time{})
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}

// of describes the last heartbeat to which the server has replied in term: when the leader sent it, and
// the server's reply. ok is false if the server has not replied in that term.
func (c *contacts) of(term uint64, id raft.ServerID) (sent time.Time, last Report, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term != term {
		return time.Time{}, Report{}, false
	}
	sent, ok = c.sent[id]
	return sent, c.reports[id], ok
}
