package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// NodeRecord is a member of the cluster. Its NodeInfo has only ID, Addr, Zone, Draining and Witness.
type NodeRecord struct {
	fs.NodeInfo
	Storing bool // it counts for MinReplicas
}

// NodeRecords returns the nodes by id.
func (v clusterView) NodeRecords() (list []NodeRecord, err error) {
	err = record.List(v.r, record.KeyNode, nil, func(key []byte, n *record.Node) bool {
		if !n.Removed {
			info := fs.NodeInfo{ID: fs.NodeID(key[1:]), Addr: n.Addr, Zone: n.Zone, Draining: n.Draining, Witness: n.Witness}
			list = append(list, NodeRecord{info, n.Storing})
		}
		return true
	})
	return list, err
}

// Nodes returns the nodes by id. They have only ID, Addr, Zone, Draining and Witness.
func (v clusterView) Nodes() ([]fs.NodeInfo, error) {
	records, err := v.NodeRecords()
	var list []fs.NodeInfo
	for i := range records {
		list = append(list, records[i].NodeInfo)
	}
	return list, err
}

// Removed reports whether a node was a member and has been removed.
func (v clusterView) Removed(id fs.NodeID) (bool, error) {
	var n record.Node
	_, err := record.Get(v.r, record.NodeKey(id), &n)
	return n.Removed, err
}

// ForgettingReplicas reports whether blobs may still list a removed node as a replica.
func (v clusterView) ForgettingReplicas() (bool, error) {
	id, _, err := record.ListedNode(v.r)
	return id != "", err
}
