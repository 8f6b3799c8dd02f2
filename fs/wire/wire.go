// Package wire is a small binary encoding. One function describes both directions: a [Coder] either
// appends fields to a buffer, or reads them from one. So the encoder and the decoder of a type
// cannot differ.
//
// Integers are varints; strings and byte slices start with their length. A decoding Coder never
// reads beyond its input, and allocates at most in proportion to it (a slice starts with a capacity
// of 1,024 items). After the first error all further fields are zero, and Err returns that error.
//
// An encoding Coder only reads the fields, so other goroutines may read them meanwhile.
//
// A type grows by tagged fields; see [Required].
//
// Caveat: the encoding contains no version. A format that may change has to store one.
package wire

import (
	"cmp"
	"encoding/binary"
	"errors"
)

// ErrMalformed means that the input is truncated or inconsistent.
var ErrMalformed = errors.New("malformed encoding")

// Coder encodes or decodes fields, one after the other.
type Coder struct {
	buf      []byte // the bytes written so far, or the bytes left to decode
	decoding bool
	err      error

	tagged     bool   // see UseTags
	hasTags    bool   // see HasTags
	lastNumber uint64 // of the last tagged field of the current type, present or not
}

// Encoder returns a Coder that appends to buf, which may be nil.
func Encoder(buf []byte) *Coder { return &Coder{buf: buf} }

// Decoder returns a Coder that reads data. It returns byte slices as copies, except for View.
func Decoder(data []byte) *Coder { return &Coder{buf: data, decoding: true} }

// Decoding reports whether the Coder decodes.
func (c *Coder) Decoding() bool { return c.decoding }

// Bytes returns the bytes that have been encoded so far.
func (c *Coder) Bytes() []byte { return c.buf }

// Left returns the number of bytes that are left to decode. It is for finding the end of a
// sequence of values. To add a field to a type, use [Required] or [Skippable] instead.
func (c *Coder) Left() int { return len(c.buf) }

// Err returns the first error, or nil.
func (c *Coder) Err() error { return c.err }

// End returns Err. A decoder returns ErrMalformed if it has input left, or if it has read a tagged
// form without a tagged field.
func (c *Coder) End() error {
	if c.err == nil && c.decoding && (len(c.buf) > 0 || c.tagged && !c.hasTags) {
		c.Fail(ErrMalformed)
	}
	return c.err
}

// Fail records an error that the caller has found, such as a value out of range, and ends the
// decoding.
func (c *Coder) Fail(err error) {
	c.err = cmp.Or(c.err, err)
	if c.decoding {
		c.buf = nil
	}
}

// Uint64 encodes or decodes v as a varint.
func (c *Coder) Uint64(v *uint64) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, *v)
		return
	}
	*v = 0
	if c.err != nil {
		return
	}
	x, n := binary.Uvarint(c.buf)
	if n <= 0 || n > 1 && c.buf[n-1] == 0 { // no encoder pads a number
		c.Fail(ErrMalformed)
		return
	}
	*v, c.buf = x, c.buf[n:]
}

// Int64 encodes or decodes v as a zigzag varint.
func (c *Coder) Int64(v *int64) {
	u := uint64(*v<<1) ^ uint64(*v>>63)
	if c.Uint64(&u); c.decoding {
		*v = int64(u>>1) ^ -int64(u&1)
	}
}

// Fixed32 encodes or decodes v in four bytes, little-endian.
func (c *Coder) Fixed32(v *uint32) {
	if !c.decoding {
		c.buf = binary.LittleEndian.AppendUint32(c.buf, *v)
		return
	}
	*v = 0
	if b := c.take(4); b != nil {
		*v = binary.LittleEndian.Uint32(b)
	}
}

// Bool encodes or decodes v as one byte, 0 or 1.
func (c *Coder) Bool(v *bool) {
	var u uint64
	if *v {
		u = 1
	}
	c.Uint64(&u)
	if u > 1 {
		c.Fail(ErrMalformed)
	}
	if c.decoding {
		*v = u == 1
	}
}

// String encodes or decodes v with its length.
func (c *Coder) String(v *string) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
		return
	}
	*v = string(c.take(c.length()))
}

// Blob encodes or decodes v with its length. An empty slice is decoded as nil.
func (c *Coder) Blob(v *[]byte) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
		return
	}
	*v = nil
	if b := c.take(c.length()); len(b) > 0 {
		*v = append([]byte(nil), b...)
	}
}

// View is Blob, but a decoded value is a part of the input.
func (c *Coder) View(v *[]byte) {
	if !c.decoding {
		c.Blob(v)
		return
	}
	*v = nil
	if b := c.take(c.length()); len(b) > 0 {
		*v = b[:len(b):len(b)]
	}
}

// Uint encodes or decodes any unsigned integer. If a decoded value does not fit its type, that is
// an error.
func Uint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *Coder, v *T) {
	u := uint64(*v)
	c.Uint64(&u)
	if c.decoding {
		*v = T(u)
	}
	if uint64(*v) != u {
		c.Fail(ErrMalformed)
	}
}

// Int encodes or decodes any signed integer. If a decoded value does not fit its type, that is an
// error.
func Int[T ~int | ~int32 | ~int64](c *Coder, v *T) {
	i := int64(*v)
	c.Int64(&i)
	if c.decoding {
		*v = T(i)
	}
	if int64(*v) != i {
		c.Fail(ErrMalformed)
	}
}

// Slice encodes or decodes the length of v, and then each element with item. Every element must
// take at least one byte, so that a short input cannot claim to hold a long slice.
func Slice[T any](c *Coder, v *[]T, item func(*Coder, *T)) {
	n := uint64(len(*v))
	c.Uint64(&n)
	if c.decoding {
		*v = nil
		if n > uint64(len(c.buf)) {
			c.Fail(ErrMalformed)
			return
		}
		if n == 0 {
			return
		}
		*v = make([]T, 0, min(n, 1024))
		for range n {
			var t T
			item(c, &t)
			if c.err != nil {
				*v = nil
				return
			}
			*v = append(*v, t)
		}
		return
	}
	for i := range *v {
		item(c, &(*v)[i])
	}
}

// length decodes a length that must not exceed the remaining input.
func (c *Coder) length() int {
	var n uint64
	c.Uint64(&n)
	if n > uint64(len(c.buf)) {
		c.Fail(ErrMalformed)
		return 0
	}
	return int(n)
}

// take returns the next n bytes of the input, or nil if there are too few.
func (c *Coder) take(n int) []byte {
	if c.err != nil {
		return nil
	}
	if n > len(c.buf) {
		c.Fail(ErrMalformed)
		return nil
	}
	b := c.buf[:n]
	c.buf = c.buf[n:]
	return b
}
