package machine

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// updateUncoded keeps the blob's key in the index of uncoded blobs.
func (c *blobTable) updateUncoded(b *blob) error {
	key := record.UncodedKey(&b.BlobRecord)
	if c.n.Level < record.LevelClasses || bytes.Equal(key, b.wasUncoded) {
		return nil
	}
	if err := c.loadUncoded(); err != nil || !c.uncoded.Takes(int(b.Length)) {
		return err
	}
	return c.replaceKey(b.wasUncoded, key)
}

func (c *blobTable) loadUncoded() (err error) {
	if c.uncoded == nil {
		c.uncoded = &record.UncodedIndex{}
		_, err = record.Get(c.KV, []byte(record.KeyUncodedIndex), c.uncoded)
	}
	return err
}

// indexUncoded gives their keys to the next blobs that are older than the index.
func (c *blobTable) indexUncoded(m *command.IndexUncoded) error {
	if c.n.Level < record.LevelClasses {
		return record.Refuse(fs.ErrNotSupported)
	}
	if m.BytesMin < 1 || m.Blobs < 1 {
		return record.Refuse(fs.ErrInvalid)
	}
	if err := c.loadUncoded(); err != nil {
		return err
	}
	index := c.uncoded
	if !index.Takes(m.BytesMin) {
		*index = record.UncodedIndex{BytesMin: m.BytesMin}
	} else if index.Complete {
		return nil
	}
	var keys [][]byte
	left, past := m.Blobs, record.BlobKey(record.KeyBlob, index.Past)
	err := record.List(c.KV, record.KeyBlob, past, func(_ []byte, b *record.BlobRecord) bool {
		if index.Takes(int(b.Length)) {
			keys = append(keys, record.UncodedKey(b))
		}
		index.Past, left = b.ID, left-1
		return left > 0
	})
	for i := 0; i < len(keys) && err == nil; i++ {
		err = c.replaceKey(nil, keys[i])
	}
	if err != nil {
		return err
	}
	index.Complete = left > 0
	return c.Put([]byte(record.KeyUncodedIndex), index)
}
