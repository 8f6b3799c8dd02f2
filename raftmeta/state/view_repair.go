package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// RepairSettings returns what the operator has set.
func (v clusterView) RepairSettings() (fs.RepairSettings, error) {
	var r record.Repair
	_, err := record.Get(v.r, []byte(record.KeyRepair), &r)
	return r.RepairSettings, err
}

// IndexingReplicas reports whether command.IndexReplicas has work left.
func (v clusterView) IndexingReplicas() (bool, error) {
	return record.Has(v.r, []byte(record.KeyIndexing))
}

// BlobsOn is like Blobs, but leaves out the blobs that do not list a node, at no cost. Until the
// replica index is complete, it leaves out none.
func (v clusterView) BlobsOn(node fs.NodeID, past fs.BlobID, limit int) ([]BlobRecord, error) {
	level, err := v.Level()
	if err != nil {
		return nil, err
	}
	if indexed, err := record.HasReplicaIndex(v.r, level); err != nil {
		return nil, err
	} else if !indexed || limit < 1 {
		return v.Blobs(past, limit)
	}
	ids, err := record.IndexedBlobs(v.r, node, past, limit)
	list := make([]BlobRecord, len(ids))
	for i := 0; i < len(ids) && err == nil; i++ {
		var found bool
		if list[i], found, err = v.BlobRecord(ids[i]); err == nil && !found {
			err = record.Corrupt("the replica index has blob %v, which is not in the blob table", ids[i])
		}
	}
	return list, err
}

// UnderReplicatedRecords is UnderReplicated with whole records.
func (v clusterView) UnderReplicatedRecords(past fs.BlobID, limit int) ([]BlobRecord, error) {
	return v.listedRecords(record.KeyUnderReplicated, past, limit)
}

// Misplaced returns at most limit blobs with ids above past that have more replicas than they want,
// or replicas outside of the zones of their policy.
func (v clusterView) Misplaced(past fs.BlobID, limit int) ([]BlobRecord, error) {
	return v.listedRecords(record.KeyMisplaced, past, limit)
}

func (v clusterView) listedRecords(kind byte, past fs.BlobID, limit int) (list []BlobRecord, err error) {
	err = v.listedBlobs(kind, past, limit, func(b BlobRecord, _ []byte) error {
		list = append(list, b)
		return nil
	})
	return list, err
}
