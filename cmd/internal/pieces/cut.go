package pieces

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// sizes says where pieces end. Beyond least bytes, a piece ends after meanMore further ones on average.
type sizes struct{ least, meanMore, most int }

// A changed record costs a leaf and the pieces above it. Their IDs do not compress, so these are smaller.
var (
	leafSizes  = sizes{4 << 10, 12 << 10, 64 << 10}
	upperSizes = sizes{512, 1 << 10, 8 << 10}
)

// cutter makes the pieces of one level.
type cutter struct {
	key   Key
	level byte
	emit  func(Piece) error // owns the piece

	open    Piece
	records int    // in open
	last    []byte // the key of the last record
	hashed  []byte // a buffer
}

func (c *cutter) add(key, value []byte) error {
	if bytes.Compare(c.last, key) >= 0 {
		return fmt.Errorf("cut the metadata into pieces: the key %x follows %x", key, c.last)
	}
	// The first byte of a key is its kind. Some kinds change all the time, and others are read alone.
	if c.level == 0 && c.records > 0 && key[0] != c.last[0] {
		if err := c.flush(); err != nil {
			return err
		}
	}
	if c.records == 0 {
		c.open = Piece{First: bytes.Clone(key), Content: []byte{c.level}}
	}
	before := len(c.open.Content)
	c.open.Content = appendField(appendField(c.open.Content, key), value)
	c.records++
	c.last = append(c.last[:0], key...)
	if c.endsAfter(key, len(c.open.Content)-before) {
		return c.flush()
	}
	return nil
}

// endsAfter reports whether the open piece ends after a record. The chance grows with the record's size,
// but a changed value seldom changes the outcome.
func (c *cutter) endsAfter(key []byte, recordBytes int) bool {
	s, size := leafSizes, len(c.open.Content)
	if c.level > 0 {
		s = upperSizes
	}
	if size < s.least || c.level > 0 && c.records < 2 { // each level must be smaller than the one below
		return false
	}
	c.hashed = append(append(append(c.hashed[:0], c.key...), c.level), key...)
	sum := sha256.Sum256(c.hashed)
	return size >= s.most || int(binary.BigEndian.Uint32(sum[:])%uint32(s.meanMore)) < recordBytes
}

func (c *cutter) flush() error {
	if c.records == 0 {
		return nil
	}
	c.records = 0
	c.open.ID = c.key.IDOf(c.open.Content)
	return c.emit(c.open)
}

// Builder makes the upper pieces of a tree from its leaves.
type Builder struct {
	key    Key
	emit   func(Piece) error
	levels []*level // the first one gets the leaves
}

type level struct {
	cutter
	children  int
	lastChild ID
}

// NewBuilder returns a Builder that gives each upper piece to emit, after all pieces below it.
func NewBuilder(key Key, emit func(Piece) error) *Builder { return &Builder{key: key, emit: emit} }

// Add adds the next leaf. It does not need the content.
func (b *Builder) Add(leaf Piece) error { return b.add(0, leaf) }

func (b *Builder) add(n int, child Piece) error {
	if n == len(b.levels) {
		b.levels = append(b.levels, &level{cutter: cutter{key: b.key, level: byte(n + 1), emit: func(p Piece) error {
			if err := b.emit(p); err != nil {
				return err
			}
			return b.add(n+1, p)
		}}})
	}
	l := b.levels[n]
	l.children++
	l.lastChild = child.ID
	return l.add(child.First, child.ID[:])
}

// Finish emits the remaining pieces, and returns the root.
func (b *Builder) Finish() (ID, error) {
	for n := 0; n < len(b.levels); n++ { // flush may add a level
		if l := b.levels[n]; l.children == 1 {
			return l.lastChild, nil
		} else if err := l.flush(); err != nil {
			return ID{}, err
		}
	}
	return ID{}, errors.New("the metadata has no records")
}
