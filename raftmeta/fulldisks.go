package raftmeta

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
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
	// stateWriteBytes is more than a write to the state asks the disk for.
	stateWriteBytes = 12 << 20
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

// TakesEntries implements consensus.Space. The entries need space in the log and in the state,
// and the state may still lack earlier ones.
func (d *diskSpace) TakesEntries(size int64, isNeeded bool) bool {
	store := d.n.store
	applied, _ := d.n.progress.Now()
	return !store.Disk.Exhausted() || isNeeded && store.Disk.Fits(2*size+store.Log.BytesAfter(applied))
}

// TakesSnapshot implements consensus.Space. Even an exhausted disk has space to replace the state
// with one that is no larger, unless it has used that space. The snapshot replaces the old one, and
// then the new state is built beside the old state.
func (d *diskSpace) TakesSnapshot(size int64) bool {
	store, freed := d.n.store, int64(0)
	if old, err := store.Snapshots.List(); err == nil && len(old) > 0 { // the trimmer reports the error
		freed = min(old[0].Size, size)
	}
	return (!store.Disk.Exhausted() || size <= store.State.Size()) && store.Disk.Fits(2*size-freed)
}

// awaitSpace delays a follower's write to the state while that would fail for lack of space. The size
// of an entry does not tell how much it changes, and other programs may fill the disk. A leader does
// not wait, because that would block the cluster.
func (d *diskSpace) awaitSpace() {
	for errors.Is(d.n.store.Disk.Admit(stateWriteBytes), fs.ErrNoSpace) && !d.n.isRaftLeader() {
		if retry.Sleep(d.n.ctx, spaceAgeMax) != nil {
			return
		}
	}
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

// IsAside reports whether this node has refused the leader's last entries for lack of space. Its
// metadata may then be of any age, also for some seconds after space was freed.
func (n *Node) IsAside() bool { return n.adapter.IsAside() }

// LogSpace implements leader.Log.
func (r *leaderTerm) LogSpace() []leader.LogSpace { return r.n.space.view(r.term, 0).Limiting() }

// leaveWhenFull hands the leadership over if this node's disk is full, and others can go on without it.
// It also repeats a HandOverTo that has failed.
func (r *leaderTerm) leaveWhenFull() {
	n := r.n
	retry.Every(r.ctx, spaceAgeMax, func() {
		if !n.store.Disk.Low() {
			if r.isLeaving.Load() && retry.Sleep(r.ctx, handOverPause) == nil {
				n.transferLeadership()
			}
			return
		}
		if next := n.space.view(r.term, 0).FirstWithRoom(slices.Concat(r.members.Successors())); next != "" {
			n.logger.Warn("the disk is full: another node should lead", "successor", next)
			n.HandOverTo(next)
			_ = retry.Sleep(r.ctx, handOverPause) // it ends with the term
		}
	})
}
