package badgerstore

import (
	"encoding/binary"
	"fmt"

	"dfs/fs"
)

// keyOf returns the key of a blob. Keys sort like ids: by session, then by counter.
func keyOf(prefix byte, id fs.BlobID) []byte {
	k := make([]byte, 0, keyLen)
	k = append(k, prefix)
	k = binary.BigEndian.AppendUint64(k, uint64(id.Session))
	return binary.BigEndian.AppendUint64(k, id.Counter)
}

func idOf(key []byte) (fs.BlobID, error) {
	if len(key) != keyLen {
		return fs.BlobID{}, fmt.Errorf("key %x is not the key of a blob: %w", key, fs.ErrCorrupt)
	}
	return fs.BlobID{
		Session: fs.SessionID(binary.BigEndian.Uint64(key[1:])),
		Counter: binary.BigEndian.Uint64(key[9:]),
	}, nil
}
