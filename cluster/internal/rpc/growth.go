package rpc

import (
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// The most memory that the parts of a decoded message take.
	numberBytes  = 8
	fieldBytes   = 24 // the header of a slice
	messageBytes = 64 // without its fields

	// unmeasuredMax is the size up to which a request is too small to become large.
	unmeasuredMax = 256
	// packedMax limits the packed lists of a request. Protobuf copies a whole list for each further part
	// of it, so a million parts would take hours.
	packedMax = 64
)

// growthOf estimates from above how much more memory data takes once it is decoded into msg. It
// allocates nothing for the content.
func growthOf(data mem.BufferSlice, msg any) (int64, error) {
	m, ok := msg.(proto.Message)
	if !ok || data.Len() <= unmeasuredMax {
		return 0, nil
	}
	g := growth{input: data.Reader()}
	defer func() { _ = g.input.Close() }() // never fails
	err := g.addMessage(m.ProtoReflect().Descriptor().Fields(), data.Len())
	return g.bytes, err
}

type growth struct {
	input  *mem.Reader
	bytes  int64
	packed int
}

// addMessage reads a message of size bytes. No part of a request contains itself, which bounds the
// recursion.
func (g *growth) addMessage(fields protoreflect.FieldDescriptors, size int) error {
	g.bytes += int64(messageBytes + fields.Len()*fieldBytes)
	for end := g.input.Remaining() - size; g.input.Remaining() > end; {
		tag, err := binary.ReadUvarint(g.input)
		if err != nil {
			return err
		}
		number, encoding := protowire.DecodeTag(tag)
		length, err := g.readLength(encoding)
		if err != nil {
			return err
		}
		if left := g.input.Remaining() - end; left < 0 || length > uint64(left) {
			return io.ErrUnexpectedEOF
		}
		if err := g.addField(fields.ByNumber(number), encoding, int(length)); err != nil {
			return err
		}
	}
	return nil
}

// readLength reads the varint behind a tag, if there is one, and returns how many bytes of the field follow.
func (g *growth) readLength(encoding protowire.Type) (uint64, error) {
	switch encoding {
	case protowire.VarintType:
		_, err := binary.ReadUvarint(g.input)
		return 0, err
	case protowire.Fixed32Type:
		return 4, nil
	case protowire.Fixed64Type:
		return 8, nil
	case protowire.BytesType:
		return binary.ReadUvarint(g.input)
	}
	return 0, fmt.Errorf("a field has the wire type %d", encoding)
}

// addField reads the remaining size bytes of a field. field is nil if it is unknown.
func (g *growth) addField(field protoreflect.FieldDescriptor, encoding protowire.Type, size int) error {
	switch {
	case field == nil:
	case encoding == protowire.BytesType && field.Message() != nil:
		return g.addMessage(field.Message().Fields(), size)
	case encoding == protowire.BytesType && field.IsPacked():
		if g.packed++; g.packed > packedMax {
			return fmt.Errorf("it has more than %d lists of numbers", packedMax)
		}
		return g.addNumbers(size)
	case field.IsList():
		g.bytes += 2 * fieldBytes // append leaves spare capacity
	}
	_, err := g.input.Discard(size)
	return err
}

// addNumbers reads a packed list of size bytes, and counts the last byte of each varint. Numbers of a
// fixed size do not grow, so any count covers them.
func (g *growth) addNumbers(size int) error {
	for range size {
		b, err := g.input.ReadByte()
		if err != nil {
			return err
		}
		if b < 0x80 {
			g.bytes += numberBytes
		}
	}
	return nil
}
