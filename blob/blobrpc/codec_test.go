package blobrpc

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"dfs/blob/blobpb"
	"dfs/fs"
)

func stageRequest(n int) *blobpb.StageRequest {
	return &blobpb.StageRequest{
		Tx: &blobpb.Tx{Session: 1, Seq: 2, Epoch: 3}, Id: &blobpb.BlobID{Session: 4, Counter: 5},
		Sums: []uint32{6, 7}, Data: bytes.Repeat([]byte{8}, n),
	}
}

func TestCodec_EncodesStandardProtobuf(t *testing.T) {
	for _, n := range []int{0, 1, 100, 70_000, fs.BlobMax} {
		want := stageRequest(n)
		bulk := &stageMessage{req: &blobpb.StageRequest{Tx: want.Tx, Id: want.Id, Sums: want.Sums}, data: want.Data}
		encoded, err := Codec().Marshal(bulk)
		if err != nil {
			t.Fatal(err)
		}
		var got blobpb.StageRequest
		if err := proto.Unmarshal(encoded.Materialize(), &got); err != nil || !proto.Equal(&got, want) {
			t.Fatalf("%d bytes: protobuf reads another message (%v)", n, err)
		}
		reply := &blobpb.GetReply{Off: 65536, Sums: want.Sums, Data: want.Data}
		if encoded, err = Codec().Marshal(reply); err != nil {
			t.Fatal(err)
		}
		var gotReply blobpb.GetReply
		if err := proto.Unmarshal(encoded.Materialize(), &gotReply); err != nil || !proto.Equal(&gotReply, reply) {
			t.Fatalf("%d bytes: protobuf reads another reply (%v)", n, err)
		}
	}
}

func TestCodec_PassesOtherMessagesToTheStandardCodec(t *testing.T) {
	want := &blobpb.ListRequest{After: &blobpb.BlobID{Session: 1, Counter: 2}, Limit: 3}
	encoded, err := Codec().Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got blobpb.ListRequest
	if err := Codec().Unmarshal(encoded, &got); err != nil || !proto.Equal(&got, want) {
		t.Fatalf("read back %v, %v", &got, err)
	}
}

// scribbler is a pool that overwrites what it gets back.
type scribbler struct{}

func (scribbler) Get(n int) *[]byte { b := make([]byte, n); return &b }
func (scribbler) Put(b *[]byte)     { clear(*b) }

func TestCodec_LeavesReceivedDataWhereItIs(t *testing.T) {
	for name, order := range map[string][]int{"data last": {0, 1}, "data first": {1, 0}} {
		for _, n := range []int{0, 1, 100, 70_000, fs.BlobMax} {
			reply := &blobpb.GetReply{Off: 65536, Sums: []uint32{6, 7}}
			request := stageRequest(0)
			for _, m := range []struct{ head, data, want, got proto.Message }{
				{reply, &blobpb.GetReply{Data: bytes.Repeat([]byte{8}, n)}, &blobpb.GetReply{Off: reply.Off,
					Sums: reply.Sums, Data: bytes.Repeat([]byte{8}, n)}, new(blobpb.GetReply)},
				{request, &blobpb.StageRequest{Data: bytes.Repeat([]byte{8}, n)}, stageRequest(n), new(blobpb.StageRequest)},
			} {
				fields := make([][]byte, 2)
				var err error
				for i, part := range []proto.Message{m.head, m.data} {
					if fields[i], err = proto.Marshal(part); err != nil {
						t.Fatal(err)
					}
				}
				message := append(bytes.Clone(fields[order[0]]), fields[order[1]]...)
				received := mem.BufferSlice{mem.NewBuffer(&message, scribbler{})}
				err = Codec().Unmarshal(received, m.got)
				received.Free()
				if err != nil || !proto.Equal(m.got, m.want) {
					t.Errorf("%s, %d bytes: got another %T (%v)", name, n, m.got, err)
				}
			}
		}
	}
	message := bytes.Repeat([]byte{0xff}, 5000)
	if err := Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(message)}, new(blobpb.GetReply)); err == nil {
		t.Error("a malformed message is accepted")
	}
}

func TestGRPC_NeverReleasesSmallBuffers(t *testing.T) {
	pool, data := &pieces{released: make(chan struct{})}, make([]byte, 100)
	pool.inUse.Store(1)
	mem.NewBuffer(&data, pool).Free()
	if pool.inUse.Load() == 0 {
		t.Error("gRPC has released a small buffer: stageMessage.buffers need not copy small blobs any more")
	}
}
