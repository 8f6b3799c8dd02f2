package rpc

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/protobuf/proto"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/pki"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/metapb"
	"dfs/test/must"
)

// echoSessions replies to each message of a session.
type echoSessions struct{ metapb.UnimplementedMetaServer }

func (echoSessions) Attach(stream metapb.Meta_AttachServer) error {
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
		if err := stream.Send(&metapb.Notice{}); err != nil {
			return err
		}
	}
}

func (h *testServer) attach(t *testing.T, d *Dialer, opts ...grpc.CallOption) metapb.Meta_AttachClient {
	t.Helper()
	conn, err := d.DialGRPC(h.tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	stream, err := metapb.NewMetaClient(conn).Attach(clustertest.Context(t, time.Minute), opts...)
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

func exchange(stream metapb.Meta_AttachClient, m *metapb.FromMount) error {
	_ = stream.Send(m) // Recv returns the reason
	_, err := stream.Recv()
	return rpcerr.FromStatus(err)
}

func helloOf(h *metapb.Hello) *metapb.FromMount {
	return &metapb.FromMount{Kind: &metapb.FromMount_Hello{Hello: h}}
}

// isUnused reports whether no peer holds memory of a class.
func (h *testServer) isUnused(c class) bool {
	all := h.server.admission.total[c]
	if !all.TryAcquire(budgets[c].all) {
		return false
	}
	all.Release(budgets[c].all)
	return true
}

func TestIncompleteKeepalives_StayWithinTheirBudget(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "bad")
	small := h.attach(t, d)
	incomplete := append(message(0, nil), message(4<<20, make([]byte, 4<<20-1))...)
	var all []*badClient
	for range budgets[keepalives].peer/(4<<20) + 1 {
		bad := newBadClient(t, d, h.tr.Addr())
		bad.send(bad.open(metaAttach), incomplete)
		all = append(all, bad)
	}
	h.mustLog(t, "the memory for incomplete keepalives is used up", `from="mount bad"`)
	for range 2 {
		if err := exchange(small, &metapb.FromMount{}); err != nil {
			t.Errorf("a small keepalive of the same peer: %v", err)
		}
	}
	for _, bad := range all {
		_ = bad.conn.Close()
	}
	must.Happen(t, time.Minute, "the memory is returned", func() bool { return h.isUnused(keepalives) })
}

func TestRequestInTinyFrames_EndsItsConnection(t *testing.T) {
	h := newTestServer(t, nil)
	bad := newBadClient(t, h.peer(t, pki.RoleMount, "bad"), h.tr.Addr())
	id := bad.open(stageMethod)
	bad.send(id, message(4<<20, nil))
	for range 1000 {
		bad.send(id, make([]byte, 1025))
	}
	h.mustLog(t, "the message has too many frames")
	bad.awaitDisconnect(10 * time.Second)
}

func TestLargestHello_HoldsMemoryUntilTheFirstKeepalive(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "m")
	hello := helloOf(&metapb.Hello{Bases: slices.Repeat([]*metapb.Base{{Ino: 1}}, fs.LeasesMax),
		Pins: slices.Repeat([]uint64{1 << 48}, 1<<19)})
	beat := &metapb.FromMount{Kind: &metapb.FromMount_Beat{Beat: &metapb.Beat{Pins: hello.GetHello().Pins}}}
	for _, end := range []func(metapb.Meta_AttachClient) error{
		func(s metapb.Meta_AttachClient) error { return exchange(s, beat) },
		metapb.Meta_AttachClient.CloseSend,
	} {
		stream := h.attach(t, d)
		if err := exchange(stream, hello); err != nil || h.isUnused(decodedHellos) {
			t.Fatalf("the hello holds no memory: %v", err)
		}
		if err := end(stream); err != nil {
			t.Fatal(err)
		}
		must.Happen(t, 30*time.Second, "the memory is returned", func() bool {
			return h.isUnused(decodedHellos) && h.isUnused(decodedKeepalives) && h.isUnused(keepalives)
		})
	}
}

func TestLargeKeepalive_DoesNotWaitForHellos(t *testing.T) {
	h := newTestServer(t, nil)
	stream := h.attach(t, h.peer(t, pki.RoleMount, "m"))
	must.Succeed(t, exchange(stream, helloOf(&metapb.Hello{})),
		h.server.admission.total[decodedHellos].Acquire(t.Context(), budgets[decodedHellos].all),
		exchange(stream, &metapb.FromMount{Kind: &metapb.FromMount_Beat{Beat: &metapb.Beat{Unpins: make([]uint64, 1<<14)}}}))
}

func TestLongLists_AreRefusedBeforeTheyAreDecoded(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "bad")
	commit := func(open []uint64, parts int) error {
		request, err := proto.Marshal(&metapb.CommitRequest{Wish: &metapb.Wish{Open: open}})
		if err != nil {
			t.Fatal(err)
		}
		return callRaw(t, d, h.tr.Addr(), "/dfs.meta.v1.Meta/Commit", bytes.Repeat(request, parts))
	}
	hello := helloOf(&metapb.Hello{Bases: slices.Repeat([]*metapb.Base{{}}, 1<<20)})
	if err := exchange(h.attach(t, d), hello); !errors.Is(err, fs.ErrTooLarge) {
		t.Errorf("a hello: %v", err)
	}
	if err := commit(make([]uint64, 1<<20), 1); !errors.Is(err, fs.ErrTooLarge) {
		t.Errorf("a wish: %v", err)
	}
	if err := commit([]uint64{1}, 1000); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("a list in many parts: %v", err)
	}
	if n := h.decoded.Load(); n != 0 {
		t.Fatalf("%d messages were decoded", n)
	}
	err := commit(slices.Repeat([]uint64{math.MaxUint64}, 4*fs.TxOpsMax+2*fs.GuessMax+fs.AlsoMax), 1)
	if h.decoded.Load() != 1 {
		t.Errorf("the largest valid wish: %v", err)
	}
}

func TestCompressedMessage_IsRefused(t *testing.T) {
	h := newTestServer(t, nil)
	stream := h.attach(t, h.peer(t, pki.RoleMount, "bad"), grpc.UseCompressor(gzip.Name))
	if err := exchange(stream, helloOf(&metapb.Hello{})); err == nil || !strings.Contains(err.Error(), "decompress") {
		t.Errorf("got %v", err)
	}
}
