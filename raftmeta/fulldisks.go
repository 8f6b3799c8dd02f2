package raftmeta

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/fulldisk"
	"dfs/raftmeta/leader"
)

const (
	// spaceAgeMax is how long the leader uses one view of the members' disks for its messages.
	spaceAgeMax = 250 * time.Millisecond
	// silencesMax is how long the leader counts on a silent voter, in units of Adapter.SilenceMax. A
	// short hiccup must not make a full follower spend its reserve.
	silencesMax = 3
	// handOverPause is the time between two attempts of a leader with a full disk to hand over.
	handOverPause = 10 * time.Second
)

// diskSpace lets a cluster go on while the disks of a minority are full. It implements
// consensus.Space. See storage/DESIGN.md, "Full disks".
type diskSpace struct {
	n *Node

	mu      sync.Mutex
	term    uint64    // the newest in which this node has led
	began   time.Time // of that term
	members fulldisk.Members
	seen    time.Time // when members was made
}

// TakesEntries implements consensus.Space.
func (d *diskSpace) TakesEntries() bool { return !d.n.store.Disk.Exhausted() }

// TakesSnapshot implements consensus.Space. Even an exhausted disk has space to replace the state
// with one that is no larger.
func (d *diskSpace) TakesSnapshot(size int64) bool {
	return d.TakesEntries() || size <= d.n.store.State.Size()
}

// CanSpare implements consensus.Space.
func (d *diskSpace) CanSpare(term uint64, id raft.ServerID) bool {
	return d.view(term, spaceAgeMax).CanSpare(consensus.NodeOf(id))
}

// view returns the members as the leader of a term has seen them, less than ageMax ago.
func (d *diskSpace) view(term uint64, ageMax time.Duration) fulldisk.Members {
	d.mu.Lock()
	defer d.mu.Unlock()
	if term > d.term {
		d.term, d.began, d.seen = term, time.Now(), time.Time{}
	}
	if time.Since(d.seen) >= ageMax {
		d.members, d.seen = d.survey(), time.Now()
	}
	return d.members
}

// survey describes the servers in Raft's configuration. They tell how much space they have by gossip,
// which is late. The caller holds mu.
func (d *diskSpace) survey() (members fulldisk.Members) {
	n, heard := d.n, d.n.roster.Heard()
	for _, s := range n.adapter.Servers() {
		m := fulldisk.Member{Voter: s.Suffrage == raft.Voter, Leader: s.ID == n.server}
		m.Node = consensus.NodeOf(s.ID)
		if m.Leader {
			var err error
			m.Bytes, m.Full, err = n.store.Disk.Free()
			m.Tells, m.Answers = err == nil, true
		} else if g := heard[m.Node]; g.State.Works() {
			m.Bytes, m.Full = g.Load.MetaFreeBytes, g.Load.MetaFull
			m.Behind = n.store.Log.BytesAfter(n.cfg.Details(m.Node).Applied)
			m.Tells, m.Answers = m.Bytes > 0 || m.Full, d.answers(s.ID)
		}
		members = append(members, m)
	}
	return members
}

// answers reports whether a server replies to heartbeats, or has had no time for it yet.
func (d *diskSpace) answers(id raft.ServerID) bool {
	last, _, ok := d.n.adapter.LastContact(d.term, id)
	if !ok {
		last = d.began
	}
	return time.Since(last) < silencesMax*d.n.adapter.SilenceMax()
}

// LogSpace implements leader.Log.
func (r *leaderTerm) LogSpace() []leader.LogSpace { return r.n.space.view(r.term, 0).Limiting() }

// leaveWhenFull hands the leadership over if this node's disk is full, and others can go on without it.
func (r *leaderTerm) leaveWhenFull() {
	n := r.n
	retry.Every(r.ctx, spaceAgeMax, func() {
		if !n.store.Disk.Low() {
			return
		}
		next := n.space.view(r.term, 0).Successor()
		for _, s := range n.adapter.Servers() {
			if next != "" && consensus.NodeOf(s.ID) == next {
				n.logger.Warn("the disk is full: another node should lead", "successor", next)
				n.handOver(func(rf *consensus.Raft) raft.Future { return rf.LeadershipTransferToServer(s.ID, s.Address) })
				_ = retry.Sleep(r.ctx, handOverPause) // it ends with the term
				return
			}
		}
	})
}
