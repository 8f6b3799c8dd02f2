package record

import (
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
)

// taggedVersion is the first byte of a value in the tagged form. Other values begin with the
// version of a frozen form; see frozen.go.
const taggedVersion = 16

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

// Value is a stored value. One method encodes and decodes it: first its fixed fields, and then its
// tagged ones. The caller ends the tags.
type Value interface{ wire(c *wire.Coder) }

// Encode returns all fields of a record: in the tagged form if a tagged field is set, and otherwise
// in a frozen form.
func Encode(r Value) []byte { return encode(new(wire.Coder), r) }

func encode(c *wire.Coder, r Value) []byte {
	*c = *wire.Encoder(append(make([]byte, 0, typicalBytes), taggedVersion))
	c.UseTags()
	r.wire(c)
	if c.EndTags(); c.HasTags() {
		return c.Bytes()
	}
	*c = *wire.Encoder(c.Bytes()[:0])
	return encodeFrozen(c, r)
}

// typicalBytes is enough for most records.
const typicalBytes = 96

// Encoder uses one Coder for many records, which saves an allocation for each. It is not safe for
// concurrent use.
type Encoder struct{ coder wire.Coder }

// EncodeAt returns a record as the state stores it at a feature level. The caller owns the result.
func (e *Encoder) EncodeAt(level uint64, r Value) []byte {
	if level < LevelTags {
		return EncodeFrozen(r)
	}
	return encode(&e.coder, r)
}

// Decode decodes a stored value of any form.
func Decode(data []byte, r Value) error {
	_, data = SplitEra(data)
	if len(data) == 0 || data[0] != taggedVersion && (data[0] < recordVersion || data[0] > newestVersion(r)) {
		return fmt.Errorf("%T: %w", r, ErrFormat)
	}
	c := wire.Decoder(data[1:])
	if data[0] == taggedVersion {
		c.UseTags()
		r.wire(c)
		c.EndTags()
	} else {
		decodeFrozen(c, data[0], r)
	}
	switch err := c.End(); {
	case errors.Is(err, wire.ErrUnknownTag):
		return fmt.Errorf("%T has %w: %w", r, err, ErrFormat)
	case err != nil:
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
