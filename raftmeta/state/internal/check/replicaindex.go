package check

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// isIndexed reports whether the replica index must have all replicas of a blob.
func (a *audit) isIndexed(id fs.BlobID) bool {
	return a.n.Level >= record.LevelRepair && (a.indexing == nil || !a.indexing.Past.Less(id))
}

// checkReplicaIndex compares the index with the blobs of a part, in both directions.
func (a *audit) checkReplicaIndex(p *blobPart) error {
	keys := map[fs.BlobID]int{}
	err := a.scanAll(record.KeyReplica, func(key, value []byte) error {
		node, id, err := record.SplitReplicaKey(key)
		if err != nil || !p.contains(id) {
			return err
		}
		if b := p.blobs[id]; b == nil || !slices.Contains(b.Replicas, node) {
			a.fault("the index has a replica of blob %v on node %s, but the blob table does not", id, node)
		}
		keys[id]++
		return record.Decode(value, &record.Empty{})
	})
	for id, b := range p.blobs {
		if a.isIndexed(id) && keys[id] != len(b.Replicas) {
			a.fault("the index has %d replicas of blob %v, listed are %v", keys[id], id, b.Replicas)
		}
	}
	return err
}
