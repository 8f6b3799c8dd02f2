package rpc

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"dfs/fs"
)

// boundedCodec refuses a request that is too large for its method before decoding it, and tracks
// when replies have been sent.
type boundedCodec struct{ encoding.CodecV2 }

// Marshal appends a marker to a reply, which tells when the reply has been sent.
func (c boundedCodec) Marshal(v any) (mem.BufferSlice, error) {
	o, ok := v.(*trackedReply)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	data, err := c.CodecV2.Marshal(o.msg)
	if err != nil {
		return nil, err
	}
	return append(data, o.budget.endMarker(data.Len())), nil
}

// boundedRequest is a request to be received, with its largest allowed size.
type boundedRequest struct {
	msg      any
	limit    requestLimit
	admitted bool                           // a requestBudget has memory for its bytes
	reserve  func(size, growth int64) error // called before it is decoded; may be nil

	decoded int64 // bytes in memory
	err     error // why the request was refused
}

// Unmarshal stores the reason of a refusal in the boundedRequest. If it returned the reason, gRPC
// would replace it by a status of its own.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, v any) error {
	s, ok := v.(*boundedRequest)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	s.err = c.decode(data, s)
	return nil
}

func (c boundedCodec) decode(data mem.BufferSlice, s *boundedRequest) error {
	size := int64(data.Len())
	if size > s.limit.size {
		return fmt.Errorf("the request has %d bytes, at most %d are allowed: %w", size, s.limit.size, fs.ErrTooLarge)
	}
	growth, err := growthOf(data, s.msg)
	if err != nil {
		return undecodable(err)
	}
	if growth > s.limit.growth {
		return fmt.Errorf("the lists of the request need %d bytes of memory, at most %d are allowed: %w",
			growth, s.limit.growth, fs.ErrTooLarge)
	}
	if s.reserve != nil {
		if err := s.reserve(size, growth); err != nil {
			return fmt.Errorf("wait for memory to decode the request: %w", err)
		}
	}
	s.decoded = size + growth
	if err := c.CodecV2.Unmarshal(data, s.msg); err != nil {
		return undecodable(err)
	}
	return nil
}

func undecodable(err error) error {
	return fmt.Errorf("the request cannot be decoded: %w: %w", err, fs.ErrInvalid)
}
