package world

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/plan"
)

// blockCodec is the size of a block in bytes. All calls use whole blocks, and each block is filled with
// its tag. So a wrong read says which write its bytes came from.
type blockCodec int

// tag is the id of a write times 256, plus the number of the block within the write. Zeros have tag 0.
type tag uint32

// garbage is the tag of a block that no call has written.
const garbage = ^tag(0)

func (t tag) String() string {
	switch t {
	case 0:
		return "0"
	case garbage:
		return "garbage"
	}
	return fmt.Sprintf("#%d.%d", t>>8, t&0xff)
}

func codecFor(p *plan.Plan) blockCodec {
	switch {
	case p.Has(largeBlocks):
		return 20 << 10
	case p.Has(tinyBlocks):
		return 100
	}
	return 1 << 10
}

func (size blockCodec) bytes(blocks int) uint64 { return uint64(blocks) * uint64(size) }

func (size blockCodec) encode(call, count int) (data []byte) {
	for i := range count {
		data = append(data, bytes.Repeat(binary.LittleEndian.AppendUint32(nil, uint32(call<<8+i)), int(size)/4)...)
	}
	return data
}

func (size blockCodec) decode(data []byte) (tags []tag) {
	for block := range slices.Chunk(data, int(size)) {
		if len(block) == int(size) && bytes.Equal(block[4:], block[:size-4]) {
			tags = append(tags, tag(binary.LittleEndian.Uint32(block)))
		} else {
			tags = append(tags, garbage)
		}
	}
	return tags
}

// values maps tags to the model's values. Tags that share a value can hide a fault, but cannot feign one.
func values(tags []tag) []model.Values {
	list := make([]model.Values, len(tags))
	for i, t := range tags {
		if t == 0 {
			list[i] = model.Is(0)
		} else if t != garbage {
			list[i] = model.Is(1 + int(t%61))
		}
	}
	return list
}
