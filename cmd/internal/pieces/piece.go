package pieces

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"sort"

	"dfs/fs"
)

// BytesMax bounds the content of a piece. The largest record has fs.TxBytesMax.
const BytesMax = 16 << 20

// ID names the content of a piece.
type ID [20]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Compare orders IDs like their strings.
func (id ID) Compare(other ID) int { return bytes.Compare(id[:], other[:]) }

// ParseID is the inverse of ID.String.
func ParseID(text string) (id ID, ok bool) {
	data, err := hex.DecodeString(text)
	copy(id[:], data)
	return id, err == nil && id.String() == text
}

// Key makes the IDs and the boundaries of pieces unpredictable for those who do not have it. It may be empty.
type Key []byte

// IDOf returns the ID of a content.
func (k Key) IDOf(content []byte) ID {
	mac := hmac.New(sha256.New, k)
	mac.Write(content) // a hash never fails
	return ID(mac.Sum(nil))
}

// Piece is a part of a tree. Its content is one byte with its level, 0 for a leaf, and then the records.
// A record is a key and a value, each behind its length as a varint.
type Piece struct {
	First   []byte // the key of its first record
	ID      ID
	Content []byte // nil: the receiver has it already
}

func appendField(to, field []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(field))), field...)
}

func cutField(data []byte) (field, rest []byte, ok bool) {
	n, length := binary.Uvarint(data)
	if length <= 0 || n > uint64(len(data)-length) {
		return nil, nil, false
	}
	end := length + int(n)
	return data[length:end:end], data[end:], true
}

// decoded is a piece in which records can be searched. It has at least one.
type decoded struct {
	content []byte
	starts  []uint32 // of the records
}

var errMalformed = fmt.Errorf("a piece of the metadata is malformed: %w", fs.ErrCorrupt)

func decode(content []byte) (*decoded, error) {
	if len(content) < 2 {
		return nil, errMalformed
	}
	d := &decoded{content: content}
	var last []byte
	for rest := content[1:]; len(rest) > 0; {
		d.starts = append(d.starts, uint32(len(content)-len(rest)))
		key, afterKey, hasKey := cutField(rest)
		value, afterValue, hasValue := cutField(afterKey)
		if !hasKey || !hasValue || bytes.Compare(last, key) >= 0 || !d.isLeaf() && len(value) != len(ID{}) {
			return nil, errMalformed
		}
		last, rest = key, afterValue
	}
	return d, nil
}

func (d *decoded) isLeaf() bool { return d.content[0] == 0 }

func (d *decoded) len() int { return len(d.starts) }

func (d *decoded) at(i int) (key, value []byte) {
	key, rest, _ := cutField(d.content[d.starts[i]:]) // decode has checked both
	value, _, _ = cutField(rest)
	return key, value
}

func (d *decoded) child(i int) ID {
	_, value := d.at(i)
	return ID(value)
}

// floor returns the last record whose key is not after key, or -1.
func (d *decoded) floor(key []byte) int {
	return sort.Search(d.len(), func(i int) bool {
		at, _ := d.at(i)
		return bytes.Compare(at, key) > 0
	}) - 1
}

// Children returns the IDs of the pieces that a piece refers to, and whether those are leaves.
func Children(content []byte) (ids []ID, areLeaves bool, err error) {
	d, err := decode(content)
	for i := 0; err == nil && !d.isLeaf() && i < d.len(); i++ {
		ids = append(ids, d.child(i))
	}
	return ids, err == nil && content[0] == 1, err
}
