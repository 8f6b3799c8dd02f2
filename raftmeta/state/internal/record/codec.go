package record

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
)

// recordVersion is the first byte of every stored value, except in records that implement
// versioned.
const recordVersion = 1

// versioned is a record with several format versions. Its wire method reads all of them.
type versioned interface{ version() byte }

// version2If returns the format version of a record with two formats. The record stays in the first
// format unless it needs the second, so that older versions of dfs can read it.
func version2If(needed bool) byte {
	if needed {
		return 2
	}
	return recordVersion
}

// newestVersion returns the newest format version of a record that this build can read.
func newestVersion(r Value) byte {
	// partial: the other records have one version
	switch r.(type) {
	case *SessionRecord, *Inode:
		return 5
	case *Counters, *Accounting:
		return 4
	case *BlobRecord, *Node, *Account:
		return 3
	case versioned:
		return 2
	}
	return recordVersion
}

// ErrFormat means that a stored record has a format version that this build cannot read. The node
// must stop and be upgraded.
var ErrFormat = errors.New("the stored record has an unknown format version; upgrade this node")

// ErrBroken means that the stored state contradicts itself. The node must stop and be rebuilt from
// the other nodes.
var ErrBroken = errors.New("the stored metadata is inconsistent")

func Corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrBroken, fmt.Sprintf(format, args...))
}

// Refusal is the error of a command that breaks a rule. It has its own type so that Apply never
// mistakes an error of the store for a refusal, even if that error wraps an fs sentinel.
type Refusal struct{ Sentinel *fs.Error }

func (r Refusal) Error() string { return r.Sentinel.Error() }

func (r Refusal) Unwrap() error { return r.Sentinel }

func Refuse(sentinel *fs.Error) error { return Refusal{sentinel} }

// Value is a stored value. One method encodes and decodes it.
type Value interface{ wire(c *wire.Coder) }

func Encode(r Value) []byte {
	version := byte(recordVersion)
	if v, ok := r.(versioned); ok {
		version = v.version()
	}
	c := wire.Encoder(append(make([]byte, 0, 96), version))
	r.wire(c)
	return c.Bytes()
}

func Decode(data []byte, r Value) error {
	_, data = SplitEra(data)
	if len(data) == 0 || data[0] < recordVersion || data[0] > newestVersion(r) {
		return fmt.Errorf("%T: %w", r, ErrFormat)
	}
	c := wire.Decoder(data[1:])
	r.wire(c)
	if v, ok := r.(versioned); ok && c.Err() == nil && v.version() != data[0] {
		return fmt.Errorf("%w: %T with format version %d needs version %d", ErrBroken, r, data[0], v.version())
	}
	if err := c.End(); err != nil {
		return fmt.Errorf("%w: %T: %w", ErrBroken, r, err)
	}
	return nil
}

// Get decodes the value of key into r, unless r is nil, and reports whether the key exists.
func Get(kv Reader, key []byte, r Value) (bool, error) {
	data, err := kv.Get(key)
	if err != nil {
		return false, fmt.Errorf("read key %x: %w", key, err)
	}
	if data == nil || r == nil {
		return data != nil, nil
	}
	if err := Decode(data, r); err != nil {
		return false, fmt.Errorf("key %x: %w", key, err)
	}
	return true, nil
}

type Pointer[T any] interface {
	*T
	Value
}

// List calls fn with the decoded records of one kind, until it returns false. If past is not nil,
// it starts after that key.
func List[T any, P Pointer[T]](r Reader, kind byte, past []byte, fn func(key []byte, record P) bool) error {
	return Each(r, kind, past, func(key, value []byte) (bool, error) {
		record := P(new(T))
		err := Decode(value, record)
		return err == nil && fn(key, record), err
	})
}

func Has(kv Reader, key []byte) (bool, error) { return Get(kv, key, nil) }

// Empty is the value of keys that carry all information themselves.
type Empty struct{}

func (*Empty) wire(*wire.Coder) {}
