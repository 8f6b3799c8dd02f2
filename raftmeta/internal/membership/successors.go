package membership

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/space"
)

// Successors chooses the next leader, whatever the reason for a hand-over is. It returns the other voters
// that reply, have caught up and have space, those with the most space first. lastResort has witnesses and
// slow nodes, which would soon hand over again.
func (r *Manager) Successors() (best, lastResort []fs.NodeID) {
	inStep, commit := map[fs.NodeID]bool{}, r.Raft().CommitIndex()
	for _, s := range r.Adapter.Servers() {
		id := consensus.NodeOf(s.ID)
		_, last, _ := r.Adapter.LastContact(r.term, s.ID)
		if s.ID != r.Server && s.Suffrage == raft.Voter && r.serverReplies(s.ID) &&
			min(last.LastLog, r.Applied(id))+maxTrailing >= commit {
			inStep[id] = true
		}
	}
	return rankSuccessors(slices.DeleteFunc(r.Nodes(), func(n fs.NodeInfo) bool { return !inStep[n.ID] }))
}

func rankSuccessors(replying []fs.NodeInfo) (best, lastResort []fs.NodeID) {
	slices.SortStableFunc(replying, func(a, b fs.NodeInfo) int { return cmp.Compare(b.Load.MetaFreeBytes, a.Load.MetaFreeBytes) })
	for _, n := range replying {
		n.State = fs.NodeAlive // its replies are newer than gossip
		if can := space.Of(&n); can.MayLead {
			best = append(best, n.ID)
		} else if can.TakesEntries {
			lastResort = append(lastResort, n.ID)
		}
	}
	return best, lastResort
}
