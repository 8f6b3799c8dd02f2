package metarpc

import (
	"context"

	"dfs/raftmeta/metapb"
)

// FlushMounts returns when all mounts have committed what programs have written before the call.
// ErrNotSupported: the leader runs an older version of dfs.
func (c *Client) FlushMounts(ctx context.Context) error {
	return atLeader(ctx, c, "flush the mounts", &metapb.Empty{}, noCheck, metapb.ClusterClient.FlushMounts, nil)
}

// FlushMounts implements metapb.ClusterServer.
func (s *clusterServer) FlushMounts(ctx context.Context, r *metapb.Empty) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, noCheck, func(ctx context.Context, _ *metapb.Empty) (*metapb.Empty, error) {
		if s.flushMounts == nil {
			return nil, notServed("flushes of the mounts")
		}
		return &metapb.Empty{}, s.flushMounts(ctx)
	}, identity)
}
