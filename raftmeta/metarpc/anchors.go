package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// AnchorSnapshot has the leader commit a command.AnchorSnapshot. A node calls it before it sends a
// delta.
func (c *Client) AnchorSnapshot(ctx context.Context, name, base string) error {
	return c.retry(ctx, "anchor a snapshot", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewAnchorsClient(conn).Set(ctx, &metapb.DeltaRequest{From: base, To: name}, callOptions()...)
		return err
	})
}

type anchorsServer struct {
	metapb.UnimplementedAnchorsServer
	cluster *clusterServer
}

func (s anchorsServer) Set(ctx context.Context, r *metapb.DeltaRequest) (*metapb.Empty, error) {
	var invalid error
	if max(len(r.GetFrom()), len(r.GetTo())) > fs.NameMax {
		invalid = fs.ErrNameTooLong
	}
	anchor := s.cluster.to.AnchorSnapshot
	return s.cluster.change(ctx, invalid, anchor != nil, "mirrors", func() error { return anchor(ctx, r.GetTo(), r.GetFrom()) })
}
