package statedb

import (
	"encoding/binary"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/storage/internal/ondisk"
)

// Position is a place in the Raft log.
type Position = ondisk.Position

// StateChecksum is a checksum of the whole state that each write updates: the number of keys, and
// the sum of the checksums of all key-value pairs (see ondisk.EncodeValue).
//
// It is stored in the same batch as the changes. A scan of the state that gives another
// checksum has found damage: Badger skips the keys in a damaged block, and then shows older values
// that the block had replaced.
type StateChecksum struct {
	Keys uint64
	Sum  uint64 // modulo 2^64
}

func (c *StateChecksum) add(sum uint32) { c.Keys, c.Sum = c.Keys+1, c.Sum+uint64(sum) }

func (c *StateChecksum) remove(sum uint32) { c.Keys, c.Sum = c.Keys-1, c.Sum-uint64(sum) }

// Checkpoint says what the state is after a log entry. All healthy nodes have the same checksum at
// the same position.
type Checkpoint struct {
	Position
	StateChecksum
}

const checkpointSize = 32 // bytes

// Encode returns the checkpoint as ParseCheckpoint reads it. The format is stored on disk and sent
// to other nodes.
func (c *Checkpoint) Encode() []byte {
	return append(append(ondisk.EncodePosition(c.Position), ondisk.BE64(c.Keys)...), ondisk.BE64(c.Sum)...)
}

// ParseCheckpoint is the reverse of Encode. It returns ErrCorrupt for data of another length.
func ParseCheckpoint(b []byte) (c Checkpoint, err error) {
	if len(b) != checkpointSize {
		return c, fmt.Errorf("want a checkpoint of %d bytes, got %d bytes: %w", checkpointSize, len(b), fs.ErrCorrupt)
	}
	sum := StateChecksum{binary.BigEndian.Uint64(b[16:]), binary.BigEndian.Uint64(b[24:])}
	return Checkpoint{ondisk.ParsePosition(b), sum}, nil
}
