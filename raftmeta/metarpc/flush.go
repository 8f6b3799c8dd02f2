package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/raftmeta/metapb"
)

// FlushMounts returns when all mounts have committed what programs have written before the call.
// ErrNotSupported: the leader runs an older version of dfs.
func (c *Client) FlushMounts(ctx context.Context) error {
	return c.retry(ctx, "flush the mounts", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewMountsClient(conn).Flush(ctx, &metapb.Empty{}, callOptions()...)
		return err
	})
}

// mountsServer serves the calls that concern all mounts.
type mountsServer struct {
	metapb.UnimplementedMountsServer
	cluster *clusterServer
}

// Flush implements metapb.MountsServer.
func (m mountsServer) Flush(ctx context.Context, _ *metapb.Empty) (*metapb.Empty, error) {
	flush := m.cluster.to.FlushMounts
	return m.cluster.change(ctx, nil, flush != nil, "flushes of the mounts", func() error { return flush(ctx) })
}
