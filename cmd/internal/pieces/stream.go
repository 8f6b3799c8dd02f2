package pieces

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sort"

	"dfs/fs"
)

// A stream has three fields for each leaf: its first key, its ID, and its content, which is empty if the
// receiver has it. An empty key and the SHA-256 of all keys and IDs end the stream.

// Known is a sorted list of IDs, in the form of fs.PiecesRequest.
type Known []byte

// KnownMax bounds the IDs in a Known. One map with so many pieces has about 250 million files.
const KnownMax = fs.KnownPiecesBytesMax / len(ID{})

// Add appends an ID that is greater than all others. Beyond KnownMax it does nothing, and the piece is
// then sent again.
func (k *Known) Add(id ID) {
	if len(*k)/len(id) < KnownMax {
		*k = append(*k, id[:]...)
	}
}

func (k Known) has(id ID) bool {
	_, found := sort.Find(len(k)/len(id), func(i int) int { return bytes.Compare(id[:], k[i*len(id):][:len(id)]) })
	return found
}

// Records calls a function for the records of a map, in the order of their keys, until that fails.
type Records func(func(key, value []byte) error) error

// Send cuts a map into leaves, and writes them for Receive. The stream is complete only if records
// returns nil.
func Send(to io.Writer, key Key, known Known, records Records) error {
	out, sum := bufio.NewWriterSize(to, 256<<10), sha256.New()
	c := &cutter{key: key, emit: func(p Piece) error {
		if known.has(p.ID) {
			p.Content = nil
		}
		head := appendField(appendField(nil, p.First), p.ID[:])
		sum.Write(head) // a hash never fails
		_, err := out.Write(appendField(head, p.Content))
		return err
	}}
	if err := records(c.add); err != nil {
		return err
	}
	if err := c.flush(); err != nil {
		return err
	}
	if _, err := out.Write(appendField(appendField(nil, nil), sum.Sum(nil))); err != nil {
		return err
	}
	return out.Flush()
}

var errBadStream = fmt.Errorf("the metadata was damaged on its way from the node: %w", fs.ErrCorrupt)

// Receive calls fn for each leaf of a stream, and verifies the contents. The leaves are those of a whole
// map only if it returns nil.
func Receive(from io.Reader, key Key, fn func(Piece) error) error {
	in, sum := bufio.NewReader(from), sha256.New()
	for {
		first, err := readField(in)
		if err != nil {
			return err
		}
		hash, err := readField(in)
		if err != nil || len(first) == 0 && bytes.Equal(hash, sum.Sum(nil)) {
			return err
		}
		if len(first) == 0 || len(hash) != len(ID{}) {
			return errBadStream
		}
		sum.Write(appendField(appendField(nil, first), hash)) // a hash never fails
		p := Piece{First: first, ID: ID(hash)}
		if p.Content, err = readField(in); err != nil {
			return err
		}
		if p.Content != nil && key.IDOf(p.Content) != p.ID {
			return errBadStream
		}
		if err := fn(p); err != nil {
			return err
		}
	}
}

// readField returns nil for an empty field.
func readField(in *bufio.Reader) (field []byte, err error) {
	n, err := binary.ReadUvarint(in)
	if err == nil && n > BytesMax {
		return nil, errBadStream
	}
	if err == nil && n > 0 {
		field = make([]byte, n)
		_, err = io.ReadFull(in, field)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("%w: %w", errBadStream, err)
	}
	return field, err
}
