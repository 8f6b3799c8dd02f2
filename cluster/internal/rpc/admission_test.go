package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/metapb"
	"dfs/test/must"
	"dfs/test/tier"
)

const (
	helloMethod   = "/dfs.cluster.v1.Cluster/Hello"
	promiseMethod = "/dfs.cluster.v1.Cluster/Promise"
	stageMethod   = "/dfs.blob.v1.Blobs/Stage"
)

// testServer is a node with the methods Hello, Stage, Get and Attach, and gRPC's health service. Stage ends
// when the test allows it.
type testServer struct {
	tr      *Transport
	server  *Server
	log     *clustertest.LogBuffer
	ca      string
	staged  atomic.Int32  // requests that Stage has received
	disk    chan struct{} // Stage waits until it is closed
	decoded atomic.Int32  // messages
	replies atomic.Int32  // replies that Get has made
}

// countingCodec counts the messages that it decodes.
type countingCodec struct {
	encoding.CodecV2
	n *atomic.Int32
}

func (c countingCodec) Unmarshal(data mem.BufferSlice, v any) error {
	c.n.Add(1)
	return c.CodecV2.Unmarshal(data, v)
}

// newTestServer starts a server. tune, if not nil, may change its limits.
func newTestServer(t *testing.T, tune func(*admission)) *testServer {
	t.Helper()
	h := &testServer{log: &clustertest.LogBuffer{}, ca: testCA(t), disk: make(chan struct{})}
	h.tr = listen(t, Config{TLS: credentialsFor(t, h.ca, pki.RoleNode), Log: h.log.Logger()})
	h.server = NewServer(ServerConfig{Log: h.log.Logger(), Codec: countingCodec{encoding.GetCodecV2("proto"), &h.decoded}})
	if tune != nil {
		tune(h.server.admission)
	}
	clusterpb.RegisterClusterServer(h.server, helloService{})
	h.server.RegisterService(&grpc.ServiceDesc{ServiceName: "dfs.blob.v1.Blobs", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			{MethodName: "Stage", Handler: h.stage}, {MethodName: "Get", Handler: h.get}}}, h)
	healthpb.RegisterHealthServer(h.server, health.NewServer())
	metapb.RegisterMetaServer(h.server, echoSessions{})
	done := make(chan error, 1)
	go func() { done <- h.server.Serve(h.tr.GRPCListener()) }()
	t.Cleanup(func() {
		h.server.Stop()
		<-done
	})
	return h
}

func (h *testServer) stage(_ any, ctx context.Context, receive func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	if err := receive(new(wrapperspb.BytesValue)); err != nil {
		return nil, err
	}
	h.staged.Add(1)
	select {
	case <-h.disk:
	case <-ctx.Done():
	}
	return new(emptypb.Empty), nil
}

// get replies with as many bytes as a blob can have.
func (h *testServer) get(_ any, _ context.Context, receive func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	if err := receive(new(wrapperspb.BytesValue)); err != nil {
		return nil, err
	}
	h.replies.Add(1)
	return &wrapperspb.BytesValue{Value: make([]byte, 4<<20)}, nil
}

// peer returns the Dialer of a new peer with a certificate of its own.
func (h *testServer) peer(t *testing.T, role pki.Role, name string) *Dialer {
	t.Helper()
	files, err := pki.FilesIn(issueIn(t, h.ca, pki.Request{Role: role, Name: name}), role)
	if err != nil {
		t.Fatal(err)
	}
	c, err := pki.Open(files, role, nil)
	if err != nil {
		t.Fatal(err)
	}
	d := dialer(t, DialerConfig{TLS: c})
	t.Cleanup(func() { _ = c.Close() }) // runs before the dialer's cleanup, which does not need it
	return d
}

// mustServe checks that the server still answers another peer in time.
func (h *testServer) mustServe(t *testing.T) {
	t.Helper()
	if _, err := sayHello(clustertest.Context(t, 5*time.Second), h.peer(t, pki.RoleNode, "good"), h.tr.Addr()); err != nil {
		t.Errorf("another peer is not served meanwhile: %v", err)
	}
}

// mustLog waits until the log contains all parts.
func (h *testServer) mustLog(t *testing.T, parts ...string) {
	t.Helper()
	for _, p := range parts {
		must.Happen(t, time.Minute, "the log says "+p, func() bool { return h.log.Contains(p) })
	}
}

// callRaw calls a method and sends the given bytes as the request.
func callRaw(t *testing.T, d *Dialer, addr, method string, request []byte) error {
	t.Helper()
	conn, err := d.DialGRPC(addr)
	if err != nil {
		t.Fatal(err)
	}
	return rpcerr.FromStatus(conn.Invoke(clustertest.Context(t, 20*time.Second), method, request, new(emptypb.Empty),
		grpc.ForceCodecV2(rawCodec{encoding.GetCodecV2("proto")})))
}

type rawCodec struct{ encoding.CodecV2 }

func (c rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

func TestRequests_TooLargeOrMalformedAreRefusedWithTheReason(t *testing.T) {
	h := newTestServer(t, nil)
	bad := h.peer(t, pki.RoleNode, "bad")
	before := clustertest.Heap()
	for name, c := range map[string]struct {
		method  string
		request []byte
		want    error
		reason  string
	}{
		"too large for its method": {helloMethod, make([]byte, requestMax+1), fs.ErrTooLarge, "16385 bytes, at most 16384"},
		"too large for any":        {stageMethod, make([]byte, receiveMax+1), fs.ErrTooLarge, "larger than max"},
		"a million founders": {promiseMethod, bytes.Repeat([]byte("\x0a\x02\x12\x00"), 1<<20), fs.ErrTooLarge,
			"4194304 bytes, at most 16384"},
		"not protobuf":            {helloMethod, []byte("\xff\xff\xff"), fs.ErrInvalid, "cannot be decoded"},
		"a length beyond the end": {helloMethod, []byte("\x0a\xff\xff\xff\xff\x0f"), fs.ErrInvalid, "cannot be decoded"},
	} {
		t.Run(name, func(t *testing.T) {
			err := callRaw(t, bad, h.tr.Addr(), c.method, c.request)
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("the peer got %v", err)
			}
			h.mustLog(t, c.reason, "method="+c.method, `from="node bad"`)
		})
	}
	if grown := clustertest.Heap() - before; grown > 32<<20 {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	h.mustServe(t)
}

func TestRequest_OfAForbiddenCallIsNotDecoded(t *testing.T) {
	h := newTestServer(t, nil)
	err := callRaw(t, h.peer(t, pki.RoleMount, "m"), h.tr.Addr(), helloMethod, []byte("\xff"))
	if !errors.Is(err, fs.ErrPermission) || h.decoded.Load() != 0 {
		t.Errorf("the peer got %v; %d messages were decoded, want none", err, h.decoded.Load())
	}
}

func TestIncompleteRequest_EndsItsConnection(t *testing.T) {
	h := newTestServer(t, func(in *admission) { in.messageTimeout = 500 * time.Millisecond })
	bad := newBadClient(t, h.peer(t, pki.RoleMount, "bad"), h.tr.Addr())
	bad.send(bad.open(stageMethod), message(4<<20, make([]byte, 1<<20)))
	h.mustServe(t)
	bad.awaitDisconnect(10 * time.Second)
	h.mustLog(t, "a request was not received completely in time", "method="+stageMethod, `from="mount bad"`)
	h.mustServe(t)
}

// If a mount sends a thousand blobs at once to a node whose disk hangs, most of them stay in the
// mount's memory.
func TestThousandBlobsAtOnce_WaitInTheClient(t *testing.T) {
	tier.Slow.Test(t)
	h := newTestServer(t, nil)
	bad := newBadClient(t, h.peer(t, pki.RoleMount, "bad"), h.tr.Addr())
	blob := message(4<<20, append([]byte("\x0a\xfb\xff\xff\x01"), make([]byte, 4<<20-5)...))
	before := clustertest.Heap()
	const blobs = 1000
	for range blobs {
		go func() {
			id := bad.open(stageMethod)
			bad.send(id, blob)
			bad.finish(id)
		}()
	}
	most := int32(budgets[blobRequests].peer / (4 << 20))
	must.Happen(t, 30*time.Second, "some are being staged", func() bool { return h.staged.Load() >= most-1 })
	bad.await(30*time.Second, "the windows of all others are used up", func() bool {
		full := 0
		for _, w := range bad.windows {
			if bad.initial+w <= 0 {
				full++
			}
		}
		return full >= blobs-int(most)
	})
	if n := h.staged.Load(); n > most {
		t.Errorf("%d are being staged at once, at most %d should", n, most)
	}
	// The blobs that are being staged, the first bytes of the others, and as much again, because
	// gRPC's buffers are larger than their content.
	limit := 2 * (budgets[blobRequests].peer + blobs*requestWindow)
	if grown := clustertest.Heap() - before; grown > limit {
		t.Errorf("the heap has grown by %d MiB, want at most %d", grown>>20, limit>>20)
	}
	h.mustServe(t)
	close(h.disk)
	must.Happen(t, 30*time.Second, "the others are staged, too", func() bool { return h.staged.Load() >= 4*most })
}

func TestTenThousandStreams_AreRefused(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "bad")
	before := clustertest.Heap()
	var all []*badClient
	for range 10 {
		r := newBadClient(t, d, h.tr.Addr())
		for range 1000 {
			r.open(stageMethod)
		}
		all = append(all, r)
	}
	ended := func() (n int) {
		for _, r := range all {
			r.mu.Lock()
			n += r.reset + r.answered
			r.mu.Unlock()
		}
		return n
	}
	must.Happen(t, 30*time.Second, "all calls beyond the limit are refused", func() bool {
		return ended() >= 10000-callsMax
	})
	h.mustLog(t, fmt.Sprintf("the peer has more than %d calls", callsMax), `from="mount bad"`)
	if grown := clustertest.Heap() - before; grown > 128<<20 {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	h.mustServe(t)
	one := newBadClient(t, h.peer(t, pki.RoleMount, "other"), h.tr.Addr())
	for range 10000 {
		one.open(stageMethod)
	}
	one.await(30*time.Second, "all calls beyond the limit of one connection are refused", func() bool {
		return one.reset >= 10000-grpcStreamsMax
	})
	h.mustServe(t)
}

func TestPeerUsage_IsReturnedWhenCallsEnd(t *testing.T) {
	h := newTestServer(t, nil)
	close(h.disk)
	d := h.peer(t, pki.RoleMount, "m")
	for range 100 {
		if err := callRaw(t, d, h.tr.Addr(), stageMethod, nil); err != nil {
			t.Fatal(err)
		}
	}
	bad := newBadClient(t, d, h.tr.Addr())
	bad.send(bad.open(stageMethod), message(4<<20, nil))
	endpoint.Drop(bad.conn)
	must.Happen(t, 5*time.Second, "no call is in progress", func() bool {
		h.tr.mux.peers.mu.Lock()
		defer h.tr.mux.peers.mu.Unlock()
		usage := h.tr.mux.peers.byPeer[peerKey{"mount m", "127.0.0.1"}]
		if usage == nil || usage.calls.Load() != 0 || usage.conns[ProtocolGRPC] != 1 ||
			!usage.memory[blobRequests].TryAcquire(budgets[blobRequests].peer) {
			return false
		}
		usage.memory[blobRequests].Release(budgets[blobRequests].peer)
		return true
	})
	for c, s := range h.server.admission.total {
		must.Happen(t, 5*time.Second, fmt.Sprintf("all memory of class %d is returned", c), func() bool {
			return s.TryAcquire(budgets[c].all)
		})
	}
}

func TestConnections_OfOnePeerAreLimited(t *testing.T) {
	h := newTestServer(t, nil)
	bad := h.peer(t, pki.RoleNode, "bad")
	ctx := clustertest.Context(t, 30*time.Second)
	for range raftConnsMax {
		if _, err := bad.dial(ctx, ProtocolRaft, h.tr.Addr()); err != nil {
			t.Fatal(err)
		}
		conn, err := h.tr.mux.routes[ProtocolRaft].Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { endpoint.Drop(conn) })
	}
	_, err := bad.dial(ctx, ProtocolRaft, h.tr.Addr())
	if !errors.Is(err, fs.ErrUnavailable) || !strings.Contains(err.Error(), "too many connections") {
		t.Errorf("one connection too many: %v", err)
	}
	h.mustLog(t, "node bad: more than 32 for raft")
	if _, err := h.peer(t, pki.RoleNode, "good").dial(ctx, ProtocolRaft, h.tr.Addr()); err != nil {
		t.Errorf("another peer: %v", err)
	}
}

func TestPreamble_OfAnotherVersionIsRefusedWithOurs(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleNode, "bad")
	ctx := clustertest.Context(t, 5*time.Second)
	conn, err := d.startTLS(ctx, clustertest.RawDial(t, h.tr.Addr()).(*net.TCPConn))
	if err != nil {
		t.Fatal(err)
	}
	defer endpoint.Drop(conn)
	if err := writePreamble(conn, preamble{preambleVersion + 1, byte(ProtocolGRPC)}); err != nil {
		t.Fatal(err)
	}
	if p, err := readPreamble(conn); err != nil || p != (preamble{preambleVersion, statusVersion}) {
		t.Errorf("the reply is %v, %v", p, err)
	}
	h.mustLog(t, "it speaks version 2 of the protocol, this build 1")
	h.mustServe(t)
}
