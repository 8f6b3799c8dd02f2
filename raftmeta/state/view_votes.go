package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// VoidedAt returns the index of the last log entry that has voided a node's votes, or 0.
func (v clusterView) VoidedAt(id fs.NodeID) (uint64, error) {
	var n record.Node
	_, err := record.Get(v.r, record.NodeKey(id), &n)
	return n.VoidedAt, err
}
