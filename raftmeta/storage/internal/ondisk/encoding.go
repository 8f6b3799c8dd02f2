package ondisk

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"dfs/fs"
)

// Position is a place in the Raft log.
type Position struct {
	Index uint64
	Term  uint64 // of the entry at Index
}

// PositionSize is the length in bytes of an encoded Position.
const PositionSize = 16

// EncodePosition returns the stored form of p.
func EncodePosition(p Position) []byte { return append(BE64(p.Index), BE64(p.Term)...) }

// ParsePosition is the reverse of EncodePosition. b has at least PositionSize bytes.
func ParsePosition(b []byte) Position {
	return Position{Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:])}
}

// BE64 encodes a number as 8 bytes, big-endian.
func BE64(v uint64) []byte { return binary.BigEndian.AppendUint64(nil, v) }

// ParseBE64 is the reverse of BE64. It returns ErrCorrupt for data of another length.
func ParseBE64(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("want a number of 8 bytes, got %d bytes: %w", len(b), fs.ErrCorrupt)
	}
	return binary.BigEndian.Uint64(b), nil
}

// ChecksumSize is the length in bytes of the checksum that is stored behind each log entry and
// each value.
const ChecksumSize = 4

// Castagnoli returns the table for CRC-32C. The hash/crc32 package builds it only once.
func Castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// EncodeValue returns value with a checksum of key and value behind it. The stable store and the
// state database keep values in this form.
func EncodeValue(key, value []byte) []byte {
	stored := append(make([]byte, 0, len(value)+ChecksumSize), value...)
	return binary.BigEndian.AppendUint32(stored, valueChecksum(key, value))
}

// DecodeValue checks what was stored for key and returns the value. The value is a part of stored,
// not a copy.
func DecodeValue(key, stored []byte) ([]byte, error) {
	n := len(stored) - ChecksumSize
	if n < 0 || valueChecksum(key, stored[:n]) != binary.BigEndian.Uint32(stored[n:]) {
		return nil, fmt.Errorf("the value of %q does not match its checksum: %w", key, fs.ErrCorrupt)
	}
	return stored[:n:n], nil
}

// ChecksumIn returns the checksum in a result of EncodeValue.
func ChecksumIn(stored []byte) uint32 {
	return binary.BigEndian.Uint32(stored[len(stored)-ChecksumSize:])
}

func valueChecksum(key, value []byte) uint32 {
	var n [4]byte
	binary.BigEndian.PutUint32(n[:], uint32(len(key)))
	sum := crc32.Update(0, Castagnoli(), n[:])
	sum = crc32.Update(sum, Castagnoli(), key)
	return crc32.Update(sum, Castagnoli(), value)
}
