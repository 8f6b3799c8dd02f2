package tables

import (
	"errors"
	"hash/crc32"
	"math/bits"
	"slices"

	"github.com/dgraph-io/badger/v4/y"
)

// filter is the Bloom filter of a table. If one of its bits is lost, Badger does not look for the
// keys that have set it. The filter is too large to be verified for each key, so it has a checksum
// for each piece.
type filter struct {
	bits   []byte // usually in the mapped file
	probes int    // how many bits a key sets
	sums   []uint32
}

const filterPiece = 256 // bytes

var errIndex = errors.New("its index is damaged")

// newFilter takes an intact filter as Badger stores it: the bits, and a byte with the number of
// probes.
func newFilter(stored []byte) filter {
	if len(stored) < 2 {
		return filter{}
	}
	f := filter{bits: stored[:len(stored)-1], probes: int(stored[len(stored)-1])}
	for piece := range slices.Chunk(f.bits, filterPiece) {
		f.sums = append(f.sums, crc32.Checksum(piece, y.CastagnoliCrcTable))
	}
	return f
}

// excludes reports whether the table lacks a key, given the filter as Badger reads it now. It
// returns an error if Badger skips the table, and the intact filter has no reason for that.
func (f *filter) excludes(now y.Filter, key []byte) (bool, error) {
	hash := y.Hash(key)
	if f.probes == 0 || now.MayContain(hash) {
		return false, nil
	}
	step := bits.RotateLeft32(hash, 15) // as in LevelDB's format
	for i := range uint32(f.probes) {
		bit := (hash + i*step) % uint32(8*len(f.bits))
		if f.bits[bit/8]>>(bit%8)&1 != 0 {
			continue
		}
		piece := int(bit / 8 / filterPiece)
		bits := f.bits[piece*filterPiece : min((piece+1)*filterPiece, len(f.bits))]
		if crc32.Checksum(bits, y.CastagnoliCrcTable) == f.sums[piece] {
			return true, nil
		}
	}
	return false, errIndex
}
