package membership

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
)

// A witness stands for election like any voter, because it may have entries that the remaining server
// lacks. It then hands over as soon as a server can lead. See DESIGN.md, "Witnesses".

// handOverAsWitness makes a server the leader if this node is a witness. A server that could not lead
// earlier in this term must have been able for Timings.Stable, so one that flaps causes few elections.
func (r *Manager) handOverAsWitness() {
	if !slices.ContainsFunc(r.Members(), func(m fs.NodeInfo) bool { return m.ID == r.ID && m.Witness }) {
		return
	}
	switch next := r.ServersToLead(); {
	case len(next) == 0:
		r.leadsUntil = time.Now().Add(r.Timings.Stable)
	case time.Now().After(r.leadsUntil):
		r.Logger.Info("a server should lead, because this node is a witness", "successor", next[0])
		r.log.HandOverTo(next)
		r.leadsUntil = time.Now().Add(r.Timings.Failed) // an attempt that fails holds up all commits
	}
}

// ServersToLead returns the other servers that can lead, those with the most space first. It returns none
// if the cluster has no witness. A server can lead if it votes, replies, has caught up, and has space.
func (r *Manager) ServersToLead() (ids []fs.NodeID) {
	nodes := r.Nodes()
	if !slices.ContainsFunc(nodes, func(n fs.NodeInfo) bool { return n.Witness }) {
		return nil
	}
	able, commit := map[fs.NodeID]bool{}, r.Raft().CommitIndex()
	for _, s := range r.Adapter.Servers() {
		id := consensus.NodeOf(s.ID)
		_, last, _ := r.Adapter.LastContact(r.term, s.ID)
		if s.ID != r.Server && s.Suffrage == raft.Voter && r.serverReplies(s.ID) &&
			min(last.LastLog, r.Applied(id))+maxTrailing >= commit {
			able[id] = true
		}
	}
	nodes = slices.DeleteFunc(nodes, func(n fs.NodeInfo) bool { return !able[n.ID] || n.Witness || n.Load.MetaFull })
	slices.SortStableFunc(nodes, func(a, b fs.NodeInfo) int { return cmp.Compare(b.Load.MetaFreeBytes, a.Load.MetaFreeBytes) })
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}
