// Package fulldisk decides what a leader does about members whose disks are full. Its functions do
// no I/O. The rule is that a majority of the voters, including the leader, must have space for what
// is committed. See raftmeta/storage/DESIGN.md, "Full disks".
//
// Caveat: the figures come from gossip, and are a second or two old. A wrong decision may delay or
// refuse a commit, or stop a node. It never loses a commit: Raft counts only what was written.
package fulldisk

import (
	"cmp"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/space"
)

// ampleBytes is the space for log entries that a successor needs. It is well above that of a full
// member, so that nodes with equal disks do not pass the leadership around.
const ampleBytes = 3 * space.Accepted

// Member is a server in Raft's configuration.
type Member struct {
	leader.LogSpace
	Voter, Leader bool
	Tells         bool // it is alive and reports its space, which old versions do not
	Answers       bool // it is alive and replies to heartbeats
}

// left returns the space that a member will have when it has caught up.
func (m Member) left() int64 {
	if !m.Tells {
		return math.MaxInt64
	}
	return int64(min(m.Bytes, math.MaxInt64)) - m.Behind
}

// isShort reports whether a member would make the leader refuse or delay new files.
func (m Member) isShort() bool { return m.Tells && (m.Full || m.left() < space.Accepted) }

// Members are all servers in Raft's configuration.
type Members []Member

func (ms Members) majority() int {
	return ms.count(func(m Member) bool { return m.Voter })/2 + 1
}

func (ms Members) count(is func(Member) bool) (n int) {
	for _, m := range ms {
		if is(m) {
			n++
		}
	}
	return n
}

// followers returns the other voters that answer, those with the most space first.
func (ms Members) followers() Members {
	list := slices.DeleteFunc(slices.Clone(ms), func(m Member) bool { return m.Leader || !m.Voter || !m.Answers })
	slices.SortStableFunc(list, func(a, b Member) int { return cmp.Compare(b.left(), a.left()) })
	return list
}

// Limiting returns the members whose space limits the log. A member that is short of space is left
// out, unless the leader needs it for a majority.
func (ms Members) Limiting() (list []leader.LogSpace) {
	best, want := ms.followers(), ms.majority()-1
	isNeeded := func(m Member) bool {
		return m.Leader || m.Voter && (len(best) < want || slices.Contains(best[:want], m))
	}
	for _, m := range ms {
		if m.Tells && (!m.isShort() || isNeeded(m)) {
			list = append(list, m.LogSpace)
		}
	}
	return list
}

// CanSpare reports whether a majority of the voters can write the log without a member, and without
// the space that they keep for removals.
func (ms Members) CanSpare(id fs.NodeID) bool {
	writes := func(m Member) bool { return m.Voter && m.Node != id && m.Answers && (!m.Tells || m.Bytes > 0) }
	return ms.count(writes) >= ms.majority()
}

// FirstWithRoom returns the first of some successors that could replace a leader whose disk is full. It
// returns "" if they would have to refuse new files, too.
func (ms Members) FirstWithRoom(successors []fs.NodeID) fs.NodeID {
	roomy := slices.DeleteFunc(ms.followers(), Member.isShort)
	for _, id := range successors {
		isAmple := func(m Member) bool { return m.Node == id && m.left() >= ampleBytes }
		if len(roomy) >= ms.majority() && slices.ContainsFunc(roomy, isAmple) {
			return id
		}
	}
	return ""
}
