package rpc

import (
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"dfs/raftmeta/metapb"
)

func FuzzGrowth_CoversTheDecodedLists(f *testing.F) {
	for _, h := range []*metapb.Hello{
		{Pins: make([]uint64, 1000)},
		{Bases: slices.Repeat([]*metapb.Base{{}}, 1000)},
		{Leases: &metapb.Leases{Keys: make([][]byte, 1000)}},
	} {
		data, _ := proto.Marshal(h)
		f.Add(data)
		f.Add(data[:len(data)-1])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		h, half := &metapb.Hello{}, len(data)/2
		got, err := growthOf(mem.BufferSlice{mem.SliceBuffer(data[:half]), mem.SliceBuffer(data[half:])}, h)
		if err != nil || len(data) <= unmeasuredMax {
			return
		}
		_ = proto.Unmarshal(data, h) // what it decodes before an error counts, too
		if least := 8*len(h.Pins) + 88*len(h.Bases) + 24*len(h.GetLeases().GetKeys()); got < int64(least) {
			t.Errorf("estimated %d bytes, but the lists take %d", got, least)
		}
	})
}

func TestGrowth_OfAListDependsOnlyOnItsLength(t *testing.T) {
	for _, ino := range []uint64{1, 1 << 63} {
		h := &metapb.Hello{Pins: slices.Repeat([]uint64{ino}, 1000)}
		data, _ := proto.Marshal(h)
		if got, err := growthOf(mem.BufferSlice{mem.SliceBuffer(data)}, h); err != nil || got < 8000 || got > 9000 {
			t.Errorf("1000 times %d: %d bytes, %v", ino, got, err)
		}
	}
}
