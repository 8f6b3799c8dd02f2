package record

import (
	"bytes"
	"cmp"

	"github.com/google/btree"
)

// Reader reads an ordered map. The caller must not modify the keys and values that it returns.
type Reader interface {
	// Get returns the value of key, or nil if there is none. Stored values are never empty.
	Get(key []byte) ([]byte, error)
	// Scan calls fn for the keys in [from, to), in rising order, until fn returns false. Key and
	// value are valid only during the call. fn may call Get, but neither Scan nor a method that
	// changes the map.
	Scan(from, to []byte, fn func(key, value []byte) (more bool)) error
}

// KV is an ordered map. It may keep the slices that it is given, so the caller must not modify them
// afterwards.
type KV interface {
	Reader
	Set(key, value []byte) error
	// Delete removes key. Deleting an absent key is no error.
	Delete(key []byte) error
}

// Scan is Reader.Scan for callbacks that can fail.
func Scan(r Reader, from, to []byte, fn func(key, value []byte) (more bool, err error)) error {
	var failed error
	err := r.Scan(from, to, func(key, value []byte) bool {
		more, err := fn(key, value)
		failed = err
		return more && err == nil
	})
	return cmp.Or(failed, err)
}

// Each scans the keys of one kind. If past is not nil it starts after that key.
func Each(r Reader, kind byte, past []byte, fn func(key, value []byte) (bool, error)) error {
	from := []byte{kind}
	to := PrefixEnd(from)
	if past != nil {
		from = After(past)
	}
	return Scan(r, from, to, fn)
}

// Item is a key with its value. gone marks a deletion that an Overlay has buffered.
type Item struct {
	Key, Value []byte
	Gone       bool
}

func (a Item) less(b Item) bool { return bytes.Compare(a.Key, b.Key) < 0 }

const treeDegree = 32

// Memory is a [KV] in memory, for tests, fuzzing and simulation. It is not safe for concurrent use.
type Memory struct{ tree BTree[Item] }

func NewMemory() *Memory { return &Memory{tree: btree.NewG(treeDegree, Item.less)} }

// Clone returns an independent copy, in constant time.
func (m *Memory) Clone() *Memory { return &Memory{tree: m.tree.(*btree.BTreeG[Item]).Clone()} }

func (m *Memory) Len() int { return m.tree.Len() }

func (m *Memory) Get(key []byte) ([]byte, error) {
	it, _ := m.tree.Get(Item{Key: key})
	return it.Value, nil
}

func (m *Memory) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	ascendRange(m.tree, from, to, func(it Item) bool { return fn(it.Key, it.Value) })
	return nil
}

func (m *Memory) Set(key, value []byte) error {
	m.tree.ReplaceOrInsert(Item{Key: key, Value: value})
	return nil
}

func (m *Memory) Delete(key []byte) error {
	m.tree.Delete(Item{Key: key})
	return nil
}
