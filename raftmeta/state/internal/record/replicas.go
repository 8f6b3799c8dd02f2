package record

import (
	"encoding/binary"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// ReplicaKey is the key of the replica index which says that a blob lists a node.
func ReplicaKey(node fs.NodeID, id fs.BlobID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(replicaPrefix(node), uint64(id.Session)), id.Counter)
}

// replicaPrefix has the length of the name, because one name may begin with another.
func replicaPrefix(node fs.NodeID) []byte {
	return append(append(make([]byte, 0, 18+len(node)), KeyReplica, byte(len(node))), node...)
}

// SplitReplicaKey is the inverse of ReplicaKey.
func SplitReplicaKey(key []byte) (fs.NodeID, fs.BlobID, error) {
	if len(key) < 2 || len(key) != 18+int(key[1]) {
		return "", fs.BlobID{}, Corrupt("key %x has the wrong length", key)
	}
	id, err := KeyBlobID(key[len(key)-17:])
	return fs.NodeID(key[2 : len(key)-16]), id, err
}

// IndexedBlobs returns at most limit blobs with ids above past that the index has for a node.
func IndexedBlobs(r Reader, node fs.NodeID, past fs.BlobID, limit int) (ids []fs.BlobID, err error) {
	err = Scan(r, After(ReplicaKey(node, past)), PrefixEnd(replicaPrefix(node)), func(key, _ []byte) (bool, error) {
		_, id, err := SplitReplicaKey(key)
		ids = append(ids, id)
		return len(ids) < limit, err
	})
	return ids, err
}

// HasReplicaIndex reports whether the index is complete in a state with this feature level.
func HasReplicaIndex(r Reader, level uint64) (bool, error) {
	building, err := Has(r, []byte(KeyIndexing))
	return level >= LevelRepair && !building, err
}

// Indexing exists while the replica index is built. Blobs with ids above Past may lack keys.
type Indexing struct{ Past fs.BlobID }

func (r *Indexing) wire(c *wire.Coder) { command.WireBlobID(c, &r.Past) }

// Repair has the settings of the last command.SetRepair.
type Repair struct{ fs.RepairSettings }

func (r *Repair) wire(c *wire.Coder) {
	c.Uint64(&r.BytesPerSecond)
	wire.Int(c, &r.PausedUntil)
}
