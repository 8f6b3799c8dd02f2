package record

import (
	"encoding/binary"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// BlobChanges lists the blobs for which one Raft entry has changed a setting of the policy. See
// DESIGN.md, "Change logs".
type BlobChanges struct {
	// Since is a Raft index. Blobs has all changes after it, up to the index in the key.
	Since uint64
	Total uint64 // blobs in this record and all earlier ones, also those that are deleted
	Blobs []fs.BlobID
}

func (r *BlobChanges) wire(c *wire.Coder) {
	c.Uint64(&r.Since)
	c.Uint64(&r.Total)
	wire.Slice(c, &r.Blobs, command.WireBlobID)
}

// ChangesKey returns the key of a BlobChanges. log is KeyRezoned or KeyRecompressed.
func ChangesKey(log string, index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(log), index)
}

// ScanChanges calls fn for the records of a log after a Raft index, until fn returns false.
func ScanChanges(r Reader, log string, after uint64, fn func(index uint64, changes *BlobChanges) bool) error {
	return Scan(r, ChangesKey(log, after+1), PrefixEnd([]byte(log)), func(key, value []byte) (bool, error) {
		var changes BlobChanges
		index, err := KeyNumber(key, len(log))
		if err == nil {
			err = Decode(value, &changes)
		}
		return err == nil && fn(index, &changes), err
	})
}
