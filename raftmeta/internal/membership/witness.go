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
	switch next := r.ServerToLead(); {
	case next == "":
		r.leadsUntil = time.Now().Add(r.Timings.Stable)
	case time.Now().After(r.leadsUntil):
		r.Logger.Info("a server should lead, because this node is a witness", "successor", next)
		r.log.HandOverTo(next)
		r.leadsUntil = time.Now().Add(r.Timings.Failed) // an attempt that fails holds up all commits
	}
}

// ServerToLead returns the best other voter to lead in a cluster with a witness. It returns "" if there is
// no witness, or if no server can lead. A server can if it replies, has caught up, and has space.
func (r *Manager) ServerToLead() fs.NodeID {
	nodes := r.Nodes()
	if !slices.ContainsFunc(nodes, func(n fs.NodeInfo) bool { return n.Witness }) {
		return ""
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
	if len(nodes) == 0 {
		return ""
	}
	return slices.MaxFunc(nodes, func(a, b fs.NodeInfo) int { return cmp.Compare(a.Load.MetaFreeBytes, b.Load.MetaFreeBytes) }).ID
}
