package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
)

// HasReadLease reports whether this node leads in a term, and no other node can have been elected
// when a call was sent. The call must have arrived. Without a send time there is no lease.
//
// The lease must be valid by this node's clock and by the caller's, because either may have stood
// still. See DESIGN.md, "Read leases".
func (a *Adapter) HasReadLease(term uint64, sent fs.SendTime) bool {
	if a.cfg.NoReadLease || sent.Clock == 0 {
		return false
	}
	length := a.cfg.Timings.ReadLease
	earlier := a.callers.earlierArrival(sent, length)
	since := a.contacts.promisedSince(term, a.Voters(), a.cfg.Self)
	r := a.cfg.Raft()
	// The clock is read first. So if the lease is still there afterwards, it was there at that time.
	return since.After(earlier) && a.cfg.Since(since) < length && r.State() == raft.Leader && r.CurrentTerm() == term &&
		a.handover.Load() != term
}

// callersMax bounds the number of callers' clocks that a node remembers.
const callersMax = 16384

// callers relates the clocks of callers to the order of events on this node.
type callers struct {
	mu    sync.Mutex
	calls map[uint64]timedCall // one for each fs.SendTime.Clock
}

// timedCall is a call that was sent at one time by the caller's clock, and had arrived at another
// time by this node's clock.
type timedCall struct {
	sent    time.Duration
	arrived time.Time
}

// earlierArrival returns when a call had arrived that the same caller sent less than length before
// this one, or later. If it remembers none, it takes this call, and remembers that instead.
func (c *callers) earlierArrival(sent fs.SendTime, length time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	call, ok := c.calls[sent.Clock]
	if ok && sent.At-call.sent < length {
		return call.arrived
	}
	if c.calls == nil || len(c.calls) == callersMax {
		c.calls = map[uint64]timedCall{} // this costs each caller two rounds of heartbeats
	}
	call = timedCall{sent: sent.At, arrived: time.Now()}
	c.calls[sent.Clock] = call
	return call.arrived
}
