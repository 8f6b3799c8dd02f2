package membership

import (
	"slices"
	"time"

	"dfs/fs"
)

// A witness stands for election like any voter, because it may have entries that the remaining server
// lacks. It then hands over as soon as a server can lead. See DESIGN.md, "Witnesses".

// handOverAsWitness makes a server the leader if this node is a witness. A server that could not lead
// earlier in this term must have been able for Timings.Stable, so one that flaps causes few elections.
func (r *Manager) handOverAsWitness() {
	if !slices.ContainsFunc(r.Members(), func(m fs.NodeInfo) bool { return m.ID == r.ID && m.Witness }) {
		return
	}
	switch next, _ := r.Successors(); {
	case len(next) == 0:
		r.leadsUntil = time.Now().Add(r.Timings.Stable)
	case time.Now().After(r.leadsUntil):
		r.Logger.Info("a server should lead, because this node is a witness", "successor", next[0])
		r.log.HandOverTo(next)
		r.leadsUntil = time.Now().Add(r.Timings.Failed) // an attempt that fails holds up all commits
	}
}
