package membership

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
)

// MakeSoleVoter raises Raft's term to a multiple of termsPerRecovery, which tells the time. The term thus
// tells when the cluster was recovered last, and Raft tells it to all members. Elections never get that
// far. The keepers' labels have only the lower 20 bits of a term (blob/catalog/label.go).
const termsPerRecovery = 1 << 20

// firstRecovery is 2026-01-01, from which the time is counted, in Unix seconds.
const firstRecovery = 1_767_225_600

// RecoveredAt returns when MakeSoleVoter was used last before a term, in seconds since firstRecovery; 0:
// never.
func RecoveredAt(term uint64) uint64 { return term / termsPerRecovery }

// TermAfter returns the first term in which a leader can be elected after a recovery.
func TermAfter(recovered uint64) uint64 { return recovered*termsPerRecovery + 1 }

// RecoveryTerm returns the term with which MakeSoleVoter continues after term. It is higher than that of
// all earlier recoveries, also of those that this node does not know: the first node that was to be the
// only voter may have failed, and come back after another one has taken its place.
func RecoveryTerm(term uint64, now time.Time) uint64 {
	return max(RecoveredAt(term)+1, uint64(max(now.Unix()-firstRecovery, 0))) * termsPerRecovery
}

// refuseOutdated returns fs.ErrConflict for a node that wants to join with metadata from before the
// last recovery of the cluster, or has followed such metadata. A server in Raft's configuration is never
// outdated, although it may not know the present term yet: a recovery removes all servers but one.
//
// If the node knows of a later recovery, this leader is outdated itself, and the error is
// fs.ErrUnavailable. Such a leader must not tell others to delete their metadata.
func (r *Manager) refuseOutdated(node fs.NodeInfo) error {
	known, own := RecoveredAt(node.Term), RecoveredAt(r.Raft().CurrentTerm())
	isServer := func(s raft.Server) bool { return s.ID == consensus.ServerOf(node) }
	switch {
	case node.Term == 0, known == own: // zero: the node is new, or has an older version, which does not tell
		return nil
	case slices.ContainsFunc(r.Adapter.Servers(), isServer):
		return nil
	case known > own:
		return fmt.Errorf("the cluster was recovered without the leader %s: %w", r.ID, fs.ErrUnavailable)
	}
	return ErrOutdated
}

// ErrOutdated means that a node has metadata from before the last recovery of its cluster. It is an
// fs.ErrConflict.
var ErrOutdated = fmt.Errorf("the node's metadata is from before the recovery of the cluster (\"dfs recover\"), "+
	"and may contradict that of the other nodes: %w", fs.ErrConflict)
