package record

import "dfs/fs/wire"

// CodedDeadShareMin says that compaction leaves a coded blob alone if less than one part in so many is dead.
// The move also costs the rest of its stripe a new code.
const CodedDeadShareMin = 8

// CodedWaste adds up the bytes in stripes that no file needs, and that the leader frees when space is short.
// It lacks those from before LevelCodedWaste, so it may be too low, but never too high. It is no part of
// Counters, which "dfs backup" of older versions must be able to read.
type CodedWaste struct {
	Unused uint64 // data blobs without live bytes
	Dead   uint64 // parts of the other data blobs
}

// WasteOf returns what a blob adds to the CodedWaste.
func WasteOf(b *BlobRecord) CodedWaste {
	length := b.CodedBytes()
	switch {
	case b.LiveBytes == 0:
		return CodedWaste{Unused: length}
	case b.LiveBytes < length && (length-b.LiveBytes)*CodedDeadShareMin >= length:
		return CodedWaste{Dead: length - b.LiveBytes}
	}
	return CodedWaste{}
}

func (r *CodedWaste) Add(other CodedWaste) {
	r.Unused += other.Unused
	r.Dead += other.Dead
}

func (r *CodedWaste) wire(c *wire.Coder) {
	c.Uint64(&r.Unused)
	c.Uint64(&r.Dead)
}
