package node

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/fs"
)

// served tells the keeper of a call that this node serves, so that repairs give way to users.
func (kh *keeperHost) served(bytes int, background bool) blob.Backoff {
	if background {
		_ = kh.n.deps.Faults.At("repair.send") // for tests that stop or kill the node here
	}
	if k := kh.running.Load(); k != nil {
		return k.Served(bytes, background)
	}
	return blob.Backoff{}
}

// countMetaCalls is a gRPC interceptor that counts the calls of mounts to the leader.
func (kh *keeperHost) countMetaCalls(ctx context.Context, req any, info *grpc.UnaryServerInfo,
	handler grpc.UnaryHandler) (any, error) {
	if strings.HasPrefix(info.FullMethod, "/dfs.meta.v1.Meta/") {
		kh.served(0, false)
	}
	return handler(ctx, req)
}

// countHTTP counts the file data of the HTTP port since before, and returns the next value for that.
func (kh *keeperHost) countHTTP(before fs.Activity) fs.Activity {
	now := kh.n.metrics.REST.Activity()
	if d, _ := now.Since(before); d.ReadBytes+d.WriteBytes > 0 {
		kh.served(int(d.ReadBytes+d.WriteBytes), false)
	}
	return now
}
