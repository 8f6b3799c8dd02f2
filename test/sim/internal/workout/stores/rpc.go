// Package stores has the workouts that need Badger or gRPC. They run in real time, so a seed repeats
// their steps, but not the order of their goroutines. No check depends on that order, or on speed.
package stores

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

var quiet = slog.New(slog.DiscardHandler)

// serve returns a connection in memory to a server that stops with the run.
func serve(r *workout.Run, register func(grpc.ServiceRegistrar)) *grpc.ClientConn {
	server, listener := grpc.NewServer(grpc.ForceServerCodecV2(blobrpc.Codec())), bufconn.Listen(64<<10)
	register(server)
	go server.Serve(listener)
	conn := must.Get(grpc.NewClient("passthrough:///memory", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))
	context.AfterFunc(r.Ctx, func() {
		_ = conn.Close() // the run has ended
		server.Stop()
	})
	return conn
}

// checkSame compares two values. It takes an empty list for none.
func checkSame(r *workout.Run, check string, got, want any) {
	text := func(v any) string {
		return strings.NewReplacer("[]", "null", `""`, "null").Replace(string(must.Get(json.Marshal(v))))
	}
	if text(got) != text(want) {
		r.Failf("%s: got %s, want %s", check, text(got), text(want))
	}
}

func checkCode(r *workout.Run, what string, got, want error) {
	if fs.CodeOf(got) != fs.CodeOf(want) {
		r.Failf("error: %s has returned %v, want %v", what, got, want)
	}
}

// readSome reads a random range of a blob. It fails the run unless it gets the right bytes or an error.
func readSome(ctx context.Context, r *workout.Run, get func(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error),
	b *blob.Blob, on ...fs.NodeID) error {
	info := b.Info(on)
	off := r.Uint32N(info.Length)
	off = workout.Pick(r, off, off, off/blob.ChunkSize*blob.ChunkSize)
	n := workout.Pick(r, 1, info.Length-off, 1+r.Uint32N(info.Length-off))
	got, err := get(workout.Pick(r, ctx, blob.WithTrim(ctx)), &info, off, n)
	if err != nil {
		return err
	}
	if data, err := got.VerifyFor(ctx, &info, off, n); err != nil || !bytes.Equal(data, b.Data[off:off+n]) {
		r.Failf("bytes: a read of blob %v at %d+%d has returned others: %v", b.ID, off, n, err)
	}
	return nil
}
