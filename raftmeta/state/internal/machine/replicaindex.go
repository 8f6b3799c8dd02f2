package machine

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// updateIndex changes the replica index after the replicas of a blob have changed.
func (c *blobTable) updateIndex(id fs.BlobID, before, after []fs.NodeID) (err error) {
	if c.n.Level < record.LevelRepair {
		return nil
	}
	for _, node := range before {
		if err == nil && !slices.Contains(after, node) {
			err = c.KV.Delete(record.ReplicaKey(node, id))
		}
	}
	for _, node := range after {
		if err == nil && !slices.Contains(before, node) {
			err = c.Put(record.ReplicaKey(node, id), &record.Empty{})
		}
	}
	return err
}

// indexReplicas adds the next blobs from before LevelRepair to the index.
func (c *blobTable) indexReplicas(m *command.IndexReplicas) error {
	if m.Blobs < 1 {
		return record.Refuse(fs.ErrInvalid)
	}
	var at record.Indexing
	if building, err := record.Get(c.KV, []byte(record.KeyIndexing), &at); err != nil || !building {
		return err
	}
	var page []fs.BlobInfo
	err := record.List(c.KV, record.KeyBlob, record.BlobKey(record.KeyBlob, at.Past), func(_ []byte, b *record.BlobRecord) bool {
		page = append(page, b.BlobInfo)
		return len(page) < m.Blobs
	})
	if err != nil {
		return err
	}
	for _, b := range page {
		if err := c.updateIndex(b.ID, nil, b.Replicas); err != nil {
			return err
		}
		at.Past = b.ID
	}
	if len(page) < m.Blobs {
		return c.KV.Delete([]byte(record.KeyIndexing))
	}
	return c.Put([]byte(record.KeyIndexing), &at)
}
