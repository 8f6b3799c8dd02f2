package rpc

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/pki"
)

// slowLinkTo returns the address of a link to addr that is too slow for large messages. It forwards
// the first 256 KiB of each connection in each direction, and then 10 KB/s. clogged receives a
// value when a connection has become slow.
func slowLinkTo(t *testing.T, addr string) (link string, clogged <-chan struct{}) {
	slow := make(chan struct{}, 100)
	forward := func(to, from net.Conn) {
		_, err := io.CopyN(to, from, 256<<10)
		if err == nil {
			slow <- struct{}{}
		}
		for ; err == nil; time.Sleep(100 * time.Millisecond) {
			_, err = io.CopyN(to, from, 1<<10)
		}
	}
	return linkTo(t, addr, forward, forward), slow
}

// A mount sends its keepalives in a stream. If they waited for large messages, in either direction,
// a mount with a slow link would lose its session.
func TestSlowLink_LargeMessagesDoNotDelayStreams(t *testing.T) {
	for method, requestBytes := range map[string]int{stageMethod: 4 << 20, getMethod: 0} {
		t.Run(method, func(t *testing.T) {
			h := newTestServer(t, nil)
			link, clogged := slowLinkTo(t, h.tr.Addr())
			conn, err := h.peer(t, pki.RoleMount, "m").DialGRPC(link)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			var call sync.WaitGroup
			defer call.Wait()
			defer cancel()
			call.Go(func() { // it lasts until it is canceled
				_ = conn.Invoke(ctx, method, wrapperspb.Bytes(make([]byte, requestBytes)), new(wrapperspb.BytesValue))
			})
			select {
			case <-clogged:
			case <-time.After(20 * time.Second):
				t.Fatal("the call did not use the link")
			}
			watch, err := healthpb.NewHealthClient(conn).Watch(clustertest.Context(t, 10*time.Second),
				&healthpb.HealthCheckRequest{})
			if err == nil {
				_, err = watch.Recv()
			}
			if err != nil {
				t.Errorf("a stream on the same link: %v", err)
			}
		})
	}
}
