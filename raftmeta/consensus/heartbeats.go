package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatState is what the leader keeps between two of Raft's heartbeats to a server.
type heartbeatState struct {
	term    uint64
	heard   time.Time           // the last reply, or else the first heartbeat of the term
	failed  bool                // the last heartbeat got no reply
	pending chan heartbeatReply // of the one heartbeat that is in flight; nil if there is none
}

type heartbeatReply struct {
	resp     raft.AppendEntriesResponse
	err      error
	sent, at time.Time
}

// heartbeat sends one of Raft's heartbeats, and keeps a leader on a busy machine from stepping down.
//
// Raft steps down when a majority was silent for LeaderLeaseTimeout, which cannot be reloaded. So as
// long as a server has been silent for less than delays.extra, heartbeat reports success in its
// place, and the next call goes on waiting for the real reply. Raft uses this result only for that
// time-out and for VerifyLeader. Commits do not depend on it, and proofs of leadership use contacts,
// which records real replies only.
func (a *Adapter) heartbeat(id raft.ServerID, at raft.ServerAddress, req raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	last, _ := a.heartbeats.LoadAndDelete(id)
	h, _ := last.(*heartbeatState)
	if h == nil || h.term != req.Term {
		h = &heartbeatState{term: req.Term, heard: time.Now()}
	}
	defer a.heartbeats.Store(id, h)
	if len(h.pending) > 0 { // it has ended between two calls
		h.finish(<-h.pending, a.delays)
	}
	if h.pending == nil {
		pending := make(chan heartbeatReply, 1)
		h.pending = pending
		go func() { pending <- a.sendHeartbeat(id, at, &req) }() // ends at the transport's time-out
	}
	excused := func() bool { return time.Since(h.heard) < a.delays.extra() }
	for waiting := true; waiting; {
		select {
		case reply := <-h.pending:
			if h.finish(reply, a.delays); reply.err == nil || !excused() {
				*resp = reply.resp
				return reply.err
			}
			waiting = false
		case <-time.After(a.cfg.Timings.Heartbeat / 10):
			waiting = !excused()
		}
	}
	*resp = raft.AppendEntriesResponse{Term: h.term, Success: true}
	return nil
}

// finish records the outcome of the pending heartbeat. The first reply after a failure says nothing
// about the load, because it may have waited for a broken link to be mended.
func (h *heartbeatState) finish(reply heartbeatReply, d *delays) {
	if !h.failed && reply.err == nil && reply.resp.Success {
		d.add(reply.at.Sub(reply.sent))
	}
	if h.pending, h.failed = nil, reply.err != nil; !h.failed {
		h.heard = reply.at
	}
}

// sendHeartbeat sends a heartbeat, and records the reply.
func (a *Adapter) sendHeartbeat(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest) heartbeatReply {
	var resp raft.AppendEntriesResponse
	sent := time.Now()
	err := a.call(id, at, func(to raft.ServerAddress) error { return a.Transport.AppendEntries(id, to, req, &resp) })
	if err == nil && resp.Success && resp.Term == req.Term {
		a.contacts.replied(req.Term, id, sent, Report{LastLog: resp.LastLog, Level: parseLevel(resp.ID)})
		a.comparison.replied(id, &resp)
	}
	return heartbeatReply{resp, err, sent, time.Now()}
}
