package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// Tagged fields let a type grow. In the tagged form, the fixed fields of a type are followed by
//
//	{ tag, length, value } ... 0
//
// A tag is twice the number of the field, plus 1 if a reader may skip the field. Each value has
// exactly one encoding: the numbers rise, and a field whose encoding has only zero bytes is left out.

// ErrUnknownTag means that the input has a field that this program neither knows nor may skip.
var ErrUnknownTag = errors.New("a field of a newer version")

// tag is the number of a field, with skipBit.
type tag uint64

const (
	endTag  tag = 0
	skipBit tag = 1
)

func (t tag) number() uint64 { return uint64(t >> 1) }

// UseTags selects the tagged form, before the first field. Without it, [Required], [Skippable] and
// [Coder.EndTags] take no bytes. The caller must store which form it has used.
//
// The tagged form is only valid if it has a tagged field, so that no value has two forms. An encoder
// must check [Coder.HasTags] at its end, and otherwise encode the value again without tags.
func (c *Coder) UseTags() { c.tagged = true }

// Tagged reports whether the Coder uses the tagged form.
func (c *Coder) Tagged() bool { return c.tagged }

// HasTags reports whether a tagged field has been encoded, decoded or skipped, at any depth.
func (c *Coder) HasTags() bool { return c.hasTags }

// Required encodes or decodes a tagged field with code. A reader that does not know the field fails
// with [ErrUnknownTag]. A missing field is decoded as zero.
//
// The tagged fields of a type come after its fixed ones, with rising numbers from 1, and
// [Coder.EndTags] follows them. A number is stored, so it must never get another meaning.
func Required[T any](c *Coder, number uint32, v *T, code func(*Coder, *T)) {
	field(c, tag(number)<<1, v, code)
}

// Skippable is like [Required], but a reader that does not know the field ignores it.
func Skippable[T any](c *Coder, number uint32, v *T, code func(*Coder, *T)) {
	field(c, tag(number)<<1|skipBit, v, code)
}

// EndTags ends a type that has tagged fields, or may get some later.
func (c *Coder) EndTags() {
	if !c.tagged {
		return
	}
	if c.decoding {
		c.skipBefore(^tag(0))
	}
	end := endTag
	if Uint(c, &end); end != endTag {
		c.Fail(ErrMalformed)
	}
	c.lastNumber = 0
}

func field[T any](c *Coder, t tag, v *T, code func(*Coder, *T)) {
	if c.decoding {
		var zero T
		*v = zero
	}
	if !c.tagged {
		return
	}
	if t.number() <= c.lastNumber && c.err == nil {
		panic(fmt.Sprintf("wire: field %d comes after field %d", t.number(), c.lastNumber))
	}
	if !c.decoding {
		start := len(c.buf)
		c.lastNumber = 0 // the value may have tagged fields of its own
		code(c, v)
		c.prefix(start, t)
	} else if value := c.find(t); value != nil {
		rest := c.buf
		c.buf, c.lastNumber = value, 0
		if code(c, v); c.End() == nil {
			c.buf = rest
		}
	}
	c.lastNumber = t.number()
}

// prefix puts a tag and a length before the value that was encoded from start on, or removes a zero value.
func (c *Coder) prefix(start int, t tag) {
	if isZero(c.buf[start:]) {
		c.buf = c.buf[:start]
		return
	}
	var space [2 * binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(binary.AppendUvarint(space[:0], uint64(t)), uint64(len(c.buf)-start))
	c.buf, c.hasTags = slices.Insert(c.buf, start, head...), true
}

// find returns the encoded value of a field, or nil if the input lacks the field.
func (c *Coder) find(t tag) []byte {
	switch next := c.skipBefore(t); {
	case next == t:
		return c.takeField()
	case next.number() == t.number():
		c.Fail(ErrMalformed)
	}
	return nil
}

// skipBefore skips the fields whose numbers are below that of t, and returns the next tag.
func (c *Coder) skipBefore(t tag) tag {
	for {
		next := c.peekTag()
		switch {
		case next == endTag:
			return endTag
		case next.number() <= c.lastNumber:
			c.Fail(ErrMalformed)
		case next.number() >= t.number():
			return next
		case next&skipBit == 0:
			c.Fail(fmt.Errorf("%w, with number %d", ErrUnknownTag, next.number()))
		default:
			c.takeField()
			c.lastNumber = next.number()
		}
	}
}

// peekTag returns the next tag without consuming it, or endTag after an error.
func (c *Coder) peekTag() (t tag) {
	rest := c.buf
	if Uint(c, &t); c.err == nil {
		c.buf = rest
	}
	return t
}

// takeField consumes the next tagged field, and returns its encoded value, or nil after an error.
func (c *Coder) takeField() []byte {
	var t tag
	Uint(c, &t)
	value := c.take(c.length())
	if isZero(value) {
		c.Fail(ErrMalformed)
		return nil
	}
	c.hasTags = true
	return value
}

func isZero(encoded []byte) bool {
	return !slices.ContainsFunc(encoded, func(b byte) bool { return b != 0 })
}
