package blobrpc

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"dfs/blob/blobpb"
	"dfs/fs/buffers"
)

// Codec returns a gRPC codec for protobuf messages that sends and receives the data field of
// the messages with file data without a copy. It leaves all else to the standard codec. The encoding
// is standard protobuf, so the other side may use the standard codec.
//
// [Client] uses this codec by itself. For a server, pass it to grpc.ForceServerCodecV2.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2("proto")} }

type codec struct{ encoding.CodecV2 }

// Numbers of the data fields in the .proto files. Marshal puts each at the end of its message.
const (
	stageDataField = protowire.Number(4)
	getDataField   = protowire.Number(3)
	chainDataField = protowire.Number(6)
	pieceDataField = protowire.Number(1)
)

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *stageMessage:
		return appendData(m.req, stageDataField, m.buffers())
	case *uploadMessage:
		return appendData(&blobpb.ChainRequest{}, chainDataField, m.buffers())
	case *blobpb.Piece:
		data := m.Data // as in a GetReply
		return appendData(&blobpb.Piece{}, pieceDataField, mem.BufferSlice{mem.NewBuffer(&data, &buffers.Shared)})
	case *blobpb.GetReply:
		data := m.Data // belongs to the server, which uses it for nothing else
		return appendData(&blobpb.GetReply{Off: m.Off, Sums: m.Sums, HeadSum: m.HeadSum, TailSum: m.TailSum,
			UserShare: m.UserShare, DelayNanos: m.DelayNanos, Verified: m.Verified}, getDataField,
			mem.BufferSlice{mem.NewBuffer(&data, &buffers.Shared)})
	}
	return c.CodecV2.Marshal(v)
}

// Unmarshal leaves the data in the buffer in which it was received. gRPC does not return the buffer to
// its pool. The receiver may pass the data to buffers.Shared when nobody uses it any more. Otherwise the
// garbage collector frees it.
func (c codec) Unmarshal(message mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case *blobpb.StageRequest:
		return c.unmarshal(message, m, stageDataField, &m.Data)
	case *blobpb.GetReply:
		return c.unmarshal(message, m, getDataField, &m.Data)
	case *blobpb.ChainRequest:
		return c.unmarshalPiece(message, m, chainDataField, &m.Data)
	case *blobpb.Piece:
		return c.unmarshalPiece(message, m, pieceDataField, &m.Data)
	}
	return c.CodecV2.Unmarshal(message, v)
}

// unmarshalPiece is unmarshal for a message of a stream, which arrives in several buffers. It joins them
// in one from buffers.Shared.
func (c codec) unmarshalPiece(message mem.BufferSlice, m proto.Message, field protowire.Number, to *[]byte) error {
	joined := message.MaterializeToBuffer(&buffers.Shared)
	defer joined.Free()
	return c.unmarshal(mem.BufferSlice{joined}, m, field, to)
}

func (c codec) unmarshal(message mem.BufferSlice, m proto.Message, field protowire.Number, to *[]byte) error {
	if len(message) != 1 || mem.IsBelowBufferPoolingThreshold(message.Len()) {
		return c.CodecV2.Unmarshal(message, m)
	}
	head, data, ok := splitData(message[0].ReadOnlyData(), field)
	if !ok {
		return c.CodecV2.Unmarshal(message, m)
	}
	if err := proto.Unmarshal(head, m); err != nil {
		return fmt.Errorf("unmarshal %T: %w", m, err)
	}
	message.Ref()
	*to = data
	return nil
}

// splitData splits a message whose last field has the data into the fields before it and the data. ok
// is false if the message has another form.
func splitData(message []byte, field protowire.Number) (head, data []byte, ok bool) {
	for at := 0; at < len(message); {
		number, kind, n := protowire.ConsumeTag(message[at:])
		if n < 0 {
			break
		}
		if number == field && kind == protowire.BytesType {
			data, size := protowire.ConsumeBytes(message[at+n:])
			return message[:at], data, size >= 0 && at+n+size == len(message)
		}
		size := protowire.ConsumeFieldValue(number, kind, message[at+n:])
		if size < 0 {
			break
		}
		at += n + size
	}
	return nil, nil, false
}

// appendData encodes m, whose data field is empty, and appends the data field.
func appendData(m proto.Message, field protowire.Number, data mem.BufferSlice) (mem.BufferSlice, error) {
	head, err := proto.Marshal(m)
	if err != nil {
		data.Free()
		return nil, fmt.Errorf("marshal %T: %w", m, err)
	}
	if data.Len() == 0 {
		data.Free()
		return mem.BufferSlice{mem.SliceBuffer(head)}, nil
	}
	head = protowire.AppendTag(head, field, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(data.Len()))
	return append(mem.BufferSlice{mem.SliceBuffer(head)}, data...), nil
}
