// Package succession ends a leader's term on purpose. A sound leader hands over to a successor
// (transfer.go). A leader that cannot commit gives way, and the others hold an election (stall.go,
// link.go). See raftmeta/consensus/DESIGN.md, "Handing over leadership" and the section after it.
//
// Caveat: no code may call the leadership transfer of hashicorp/raft. If the successor lags, that
// transfer may never end, and the node then refuses all entries in each later term that it leads.
package succession

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
)

// Term is one term in which this node leads.
type Term struct {
	Number    uint64
	Self      raft.ServerID
	Raft      *consensus.Raft
	Adapter   *consensus.Adapter
	Heartbeat time.Duration // consensus.Timings.Heartbeat
	// IsHeldUp reports whether the node has entries that it cannot even add to its log.
	IsHeldUp func() bool
	// Heard returns what gossip knows about the nodes.
	Heard func() map[fs.NodeID]fs.NodeInfo
}

func (t Term) lasts() bool { return t.Raft.State() == raft.Leader && t.Raft.CurrentTerm() == t.Number }

// follower is another voter.
type follower struct {
	raft.Server
	replies bool   // to heartbeats
	lastLog uint64 // the index at which its log ended at its last reply
}

// followers also returns the size of a majority of all voters.
func (t Term) followers() (list []follower, majority int) {
	voters := 0
	for _, s := range t.Adapter.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID != t.Self {
			sent, report, ok := t.Adapter.LastContact(t.Number, s.ID)
			list = append(list, follower{s, ok && time.Since(sent) < t.Adapter.SilenceMax(), report.LastLog})
		}
	}
	return list, voters/2 + 1
}

func replying(list []follower) []follower {
	return slices.DeleteFunc(slices.Clone(list), func(f follower) bool { return !f.replies })
}

// able returns the followers that run and have space for entries. Gossip speaks for a silent one,
// because the leader's own link may be at fault.
func (t Term) able(list []follower) []follower {
	heard := t.Heard()
	return slices.DeleteFunc(slices.Clone(list), func(f follower) bool {
		n := heard[consensus.NodeOf(f.ID)]
		return !f.replies && !n.State.Works() || n.Load.MetaFull && n.Load.MetaFreeBytes == 0
	})
}

// areReady reports whether enough followers could take entries now. If the followers are what holds up
// commits, a new leader could not commit its barrier, and so would not even serve reads.
func (t Term) areReady(ctx context.Context, list []follower, enough int) bool {
	list = t.able(list)
	if len(list) < enough {
		return false
	}
	results := make(chan bool, len(list))
	for _, f := range list {
		go func() { results <- !f.replies || t.probe(ctx, f.Server) != noReply }() // a busy one delays no other
	}
	for range list {
		if <-results {
			enough--
		}
		if enough == 0 {
			return true
		}
	}
	return false
}

func (t Term) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.Self),
		Addr: t.Adapter.EncodePeer(t.Self, t.Adapter.LocalAddr())}
}

// lastEntry returns the index of the leader's last entry, or false if that entry is not of this term.
// It reads nothing from the disk, which may hang.
func (t Term) lastEntry() (index uint64, ok bool) {
	stats := t.Raft.Stats()
	index, err := strconv.ParseUint(stats["last_log_index"], 10, 64)
	return index, err == nil && stats["last_log_term"] == strconv.FormatUint(t.Number, 10)
}

// probeResult is what a probe tells about a follower.
type probeResult int

const (
	noReply      probeResult = iota // it is unreachable, or waits for its disk, a snapshot or its state machine
	lacksEntries                    // it is free to take entries
	hasWholeLog
)

// probe sends a follower an AppendEntries request without entries, for the end of the leader's log.
// Unlike a heartbeat, it waits in the same queue as entries do. It changes nothing at the follower.
func (t Term) probe(ctx context.Context, s raft.Server) probeResult {
	last, ok := t.lastEntry()
	if !ok {
		return noReply
	}
	req := raft.AppendEntriesRequest{RPCHeader: t.header(), Term: t.Number, PrevLogEntry: last, PrevLogTerm: t.Number}
	var resp raft.AppendEntriesResponse
	err := t.call(ctx, func() error { return t.Adapter.AppendEntries(s.ID, s.Address, &req, &resp) })
	switch {
	case err != nil || resp.Term != t.Number:
		return noReply
	case resp.Success:
		return hasWholeLog
	}
	return lacksEntries
}

// call sends a message, and waits for the reply for as long as a live node may be silent.
func (t Term) call(ctx context.Context, send func() error) error {
	ctx, cancel := context.WithTimeout(ctx, t.Adapter.SilenceMax())
	defer cancel()
	return consensus.Await(ctx, message(send)) // its goroutine ends at the transport's time-out
}

// message is a raft.Future that sends a message and returns the result.
type message func() error

func (m message) Error() error { return m() }
