package fs

import "cmp"

// RaftStatus is one node's view of Raft. Only the leader knows the logs of other members.
type RaftStatus struct {
	Cluster  string
	Node     NodeID // the responding node
	State    string // leader, follower, candidate or shutdown
	Term     uint64
	Leader   NodeID // empty: unknown
	Quorum   bool   // the responding node has just verified that there is a leader
	Commit   uint64 // index up to which the log is committed
	Applied  uint64 // index up to which the node has applied the log
	First    uint64 // index of the first log entry that is still stored; 0: none
	Last     uint64 // index of the last log entry
	LastTerm uint64 // term of the last log entry; 0 from nodes of older versions
	Snapshot uint64 // index of the last entry in the newest snapshot; 0: no snapshot
	// ContactMillis is the time since the node last heard from the leader, milliseconds; 0 on the
	// leader itself, -1: never.
	ContactMillis int64
	Servers       []RaftServer // by id
	// LastTime is when a leader wrote the last log entry, by that leader's clock; 0: unknown.
	LastTime Time `json:"LastTime"`
	// Restored says that the node runs on a copy of its metadata directory, and has not caught up
	// with a leader since. Until then it votes only while all other voters respond.
	Restored bool `json:"Restored"`
}

// LogEnd is the last entry of a node's Raft log.
type LogEnd struct{ Last, LastTerm uint64 }

// End returns the end of the node's log.
func (s *RaftStatus) End() LogEnd { return LogEnd{s.Last, s.LastTerm} }

// Compare returns which log contains more: -1 if that is other, 0 if both are equal, or else 1. Of the
// members that are left, the one with the greatest end has all changes that any of them has stored and
// that were acknowledged.
func (e LogEnd) Compare(other LogEnd) int {
	return cmp.Or(cmp.Compare(e.LastTerm, other.LastTerm), cmp.Compare(e.Last, other.Last))
}

// RaftServer describes one member in RaftStatus.
type RaftServer struct {
	ID      NodeID
	Addr    string
	Voter   bool
	Last    uint64 // index of its last log entry, as the leader knows it; 0: unknown
	Applied uint64 // index up to which it has applied the log, by gossip; 0: unknown
	// ContactMillis is the age of the last heartbeat of this leader that the member acknowledged,
	// milliseconds; 0 for the leader itself, -1: unknown.
	ContactMillis int64
}
