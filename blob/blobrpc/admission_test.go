package blobrpc_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"dfs/blob/blobpb"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/cluster"
	"dfs/fs"
)

// A blobrpc.Server does not limit the memory that staged blobs take: the cluster.Server under it
// does, for all clients together. It counts a request that has not arrived yet with the largest
// size that it may have. So the test takes the whole 256 MiB with requests that never arrive, and
// needs little memory itself.
func TestStage_WaitsWhileRequestsTakeAllMemory(t *testing.T) {
	for _, method := range []string{blobpb.Blobs_Stage_FullMethodName, blobpb.Chain_Stage_FullMethodName} {
		t.Run(method, func(t *testing.T) { checkMemoryLimit(t, method) })
	}
}

func checkMemoryLimit(t *testing.T, method string) {
	const requestMax = fs.BlobMax + 64<<10
	const limit = 256 << 20 / requestMax // requests that may arrive at once

	l := bufconn.Listen(1 << 20)
	dial := func() *grpc.ClientConn {
		conn, err := grpc.NewClient("passthrough:///bufconn", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() }) // all calls have ended
		return conn
	}
	g := cluster.NewServer(cluster.ServerConfig{Codec: blobrpc.Codec()})
	srv := blobrpc.NewServer(memstore.New(memstore.Config{Node: node}), blobrpc.ServerConfig{Node: node})
	srv.Register(g)
	srv.RegisterChain(g, blobrpc.ChainConfig{})
	served := make(chan error, 1)
	go func() { served <- g.Serve(l) }()
	defer func() {
		g.Stop()
		<-served
	}()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var conn *grpc.ClientConn
	begin := func(requests int) {
		for i := range requests {
			if i%10 == 0 { // a client may have about 15 requests under way
				conn = dial()
			}
			if _, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, method); err != nil {
				t.Fatal(err)
			}
		}
	}
	other := blobrpc.NewClient(dial(), node)
	stage := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, err := other.Stage(ctx, blobtest.Tx(1, 1), sample(1, 100))
		return err
	}

	begin(limit - 1)
	if err := stage(20 * time.Second); err != nil {
		t.Fatalf("stage with memory left for one request: %v", err)
	}
	begin(1)
	for start := time.Now(); ; { // the server may not have seen the last request yet
		err := stage(500 * time.Millisecond)
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fs.ErrTimeout) {
			break
		}
		if err != nil || time.Since(start) > 10*time.Second {
			t.Fatalf("stage with no memory left: %v; want it to wait", err)
		}
	}
	cancel()
	if err := stage(20 * time.Second); err != nil {
		t.Fatalf("stage after the other requests have ended: %v", err)
	}
}
