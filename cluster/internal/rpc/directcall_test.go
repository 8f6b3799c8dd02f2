package rpc

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"dfs/cluster/clusterpb"
	"dfs/cluster/directcall"
	"dfs/cluster/internal/clustertest"
	"dfs/cluster/pki"
	"dfs/test/must"
)

var errUsesGRPC = errors.New("the call was passed on to gRPC")

// refuseGRPC takes the place of gRPC for calls that must be direct ones.
func refuseGRPC(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
	return errUsesGRPC
}

// tryDirectly makes a direct call if c has an idle connection. Otherwise it fakes a successful gRPC
// call, which makes c open a connection for the next attempt.
func tryDirectly(ctx context.Context, c *directcall.Client, method string, in, out *wrapperspb.BytesValue) (made bool, err error) {
	made = true
	err = c.Intercept(ctx, method, in, out, nil, func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
		made = false
		return nil
	})
	return made, err
}

func (d *Dialer) directClient(addr string) *directcall.Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clients[addr].direct
}

// callDirectly makes a call without gRPC's transport, as soon as the Dialer has a connection for
// it.
func callDirectly(t *testing.T, d *Dialer, addr, method string, request []byte) (reply []byte, err error) {
	t.Helper()
	if _, err := d.DialGRPC(addr); err != nil {
		t.Fatal(err)
	}
	direct := d.directClient(addr)
	out := new(wrapperspb.BytesValue)
	must.Happen(t, 20*time.Second, "a connection for direct calls", func() bool {
		var made bool
		made, err = tryDirectly(clustertest.Context(t, 20*time.Second), direct, method, wrapperspb.Bytes(request), out)
		return made
	})
	return out.Value, err
}

func TestDirectCalls_OverTLS_ObeyRolesAndLimits(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "m")
	if reply, err := callDirectly(t, d, h.tr.Addr(), getMethod, nil); err != nil || len(reply) != 4<<20 {
		t.Errorf("a mount got %d bytes of a blob (%v), want %d", len(reply), err, 4<<20)
	}
	if _, err := callDirectly(t, d, h.tr.Addr(), promiseMethod, nil); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a mount made a call that only nodes may make: %v", err)
	}
	h.mustLog(t, "the certificate's role does not allow it", "method="+promiseMethod, `from="mount m"`)
	if _, err := callDirectly(t, d, h.tr.Addr(), getMethod,
		make([]byte, requestMax+1)); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a request that is too large for its method: %v", err)
	}
	h.mustLog(t, "request refused", "method="+getMethod, `from="mount m"`)
}

// Generated code, and the blob client, pass options that must not make a call use gRPC.
func TestDirectCalls_OfGeneratedCode(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleNode, "n2")
	if _, err := callDirectly(t, d, h.tr.Addr(), helloMethod, nil); err != nil { // so that there is a connection
		t.Fatal(err)
	}
	direct := d.directClient(h.tr.Addr())
	c := clusterpb.NewClusterClient(interceptedConn{func(method string, in, out any, opts []grpc.CallOption) error {
		return direct.Intercept(t.Context(), method, in, out, nil,
			refuseGRPC, opts...)
	}})
	if r, err := c.Hello(t.Context(), &clusterpb.HelloRequest{}, grpc.MaxCallRecvMsgSize(MessageMax),
		grpc.ForceCodecV2(encoding.GetCodecV2("proto"))); err != nil || r.GetNode() != "n" {
		t.Errorf("%v, %v", r, err)
	}
}

type interceptedConn struct {
	invoke func(method string, in, out any, opts []grpc.CallOption) error
}

func (c interceptedConn) Invoke(_ context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	return c.invoke(method, in, out, opts)
}

func (interceptedConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errUsesGRPC
}

// deafConn never reads what the server sends.
type deafConn struct {
	net.Conn
	end chan struct{}
}

func (c deafConn) Read([]byte) (int, error) {
	<-c.end
	return 0, io.EOF
}

func TestUnreadReplyToADirectCall_EndsItsConnection(t *testing.T) {
	h := newTestServer(t, func(in *admission) { in.replyTimeout = 500 * time.Millisecond })
	d := h.peer(t, pki.RoleMount, "bad")
	end := make(chan struct{})
	bad := directcall.NewClient(directcall.ClientConfig{ReplyMax: MessageMax, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context) (directcall.Conn, error) {
			conn, err := d.dialDirect(ctx, h.tr.Addr())
			conn.Conn = deafConn{conn.Conn, end}
			return conn, err
		}})
	done := make(chan struct{})
	go func() {
		defer close(done)
		must.Happen(t, 20*time.Second, "a direct call", func() bool {
			made, _ := tryDirectly(t.Context(), bad, getMethod, new(wrapperspb.BytesValue), new(wrapperspb.BytesValue))
			return made
		})
	}()
	h.mustLog(t, "the peer did not read a reply in time", "method="+getMethod, `from="mount bad"`)
	must.Happen(t, 5*time.Second, "the memory is returned", func() bool {
		return h.server.admission.total[blobReplies].TryAcquire(budgets[blobReplies].all)
	})
	close(end)
	<-done
	bad.Close()
}

// BenchmarkUnaryCall compares the two ways of making a call, with a reply of 4 MiB and a small one.
func BenchmarkUnaryCall(b *testing.B) {
	tr, err := Listen(b.Context(), Config{Listen: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	s := NewServer(ServerConfig{})
	clusterpb.RegisterClusterServer(s, helloService{})
	h := &testServer{}
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "dfs.blob.v1.Blobs", HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Get", Handler: h.get}}}, h)
	done := make(chan error, 1)
	go func() { done <- s.Serve(tr.GRPCListener()) }()
	defer func() {
		s.Stop()
		<-done
		_ = tr.Close() // the benchmark is over
	}()
	conn, err := tr.DialGRPC(tr.Addr())
	if err != nil {
		b.Fatal(err)
	}
	for _, method := range []string{helloMethod, getMethod} {
		for _, transport := range []struct {
			name string
			opts []grpc.CallOption
		}{{"direct", nil}, {"gRPC", []grpc.CallOption{grpc.WaitForReady(true)}}} {
			b.Run(method[strings.LastIndex(method, "/")+1:]+"/"+transport.name, func(b *testing.B) {
				for b.Loop() {
					if err := conn.Invoke(b.Context(), method, new(wrapperspb.BytesValue), new(wrapperspb.BytesValue),
						transport.opts...); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
