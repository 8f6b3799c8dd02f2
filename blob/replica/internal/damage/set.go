// Package damage remembers data that could not be repaired. A [List] has the copies of one node that
// are missing or damaged, and survives restarts. [Unreadable] has the blobs for which a node has asked
// all sources in vain, so that it does not ask again.
//
// Caveat: memory grows with the damage, by less than a byte for each blob with neighbouring ids, and
// by about 50 bytes for each scattered one.
package damage

import (
	"iter"
	"maps"
	"math/bits"

	"dfs/fs"
)

// Set is a sparse bitmap of blob ids, because a lost disk has millions. The zero value is empty. It
// is not safe for concurrent use.
type Set struct {
	words map[fs.BlobID]uint64 // by the id of the lowest bit; none is zero
	count int
}

func locate(id fs.BlobID) (word fs.BlobID, bit uint64) {
	return fs.BlobID{Session: id.Session, Counter: id.Counter &^ 63}, 1 << (id.Counter & 63)
}

func (s *Set) Has(id fs.BlobID) bool {
	word, bit := locate(id)
	return s.words[word]&bit != 0
}

func (s *Set) Add(id fs.BlobID) {
	word, bit := locate(id)
	s.put(word, s.words[word]|bit)
}

func (s *Set) Remove(id fs.BlobID) {
	word, bit := locate(id)
	s.put(word, s.words[word]&^bit)
}

func (s *Set) put(word fs.BlobID, value uint64) {
	s.count += bits.OnesCount64(value) - bits.OnesCount64(s.words[word])
	switch {
	case s.count == 0:
		s.words = nil // a map never shrinks
	case value == 0:
		delete(s.words, word)
	case s.words == nil:
		s.words = map[fs.BlobID]uint64{word: value}
	default:
		s.words[word] = value
	}
}

// All yields the ids in no particular order.
func (s *Set) All() iter.Seq[fs.BlobID] {
	return func(yield func(fs.BlobID) bool) {
		for word, value := range s.words {
			for ; value != 0; value &= value - 1 {
				if !yield(fs.BlobID{Session: word.Session, Counter: word.Counter + uint64(bits.TrailingZeros64(value))}) {
					return
				}
			}
		}
	}
}

func (s *Set) clone() *Set { return &Set{maps.Clone(s.words), s.count} }
