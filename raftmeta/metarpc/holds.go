package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/raftmeta/metapb"
)

// SetSnapshotHold puts a hold on a snapshot, or releases it; see fs.Snapshot.Held. It may be repeated.
// ErrNotExist: there is no such snapshot. ErrNotSupported: the cluster is below feature level 16.
func (c *Client) SetSnapshotHold(ctx context.Context, name string, held bool) error {
	if err := checkSnapshotName(&metapb.SnapshotName{Name: name}); err != nil {
		return err
	}
	return c.retry(ctx, "change a hold", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewHoldsClient(conn).Set(ctx, &metapb.Snapshot{Name: name, Held: held}, callOptions()...)
		return err
	})
}

type holdsServer struct {
	metapb.UnimplementedHoldsServer
	cluster *clusterServer
}

func (s holdsServer) Set(ctx context.Context, r *metapb.Snapshot) (*metapb.Empty, error) {
	set := s.cluster.to.SetSnapshotHold
	return s.cluster.change(ctx, checkSnapshotName(&metapb.SnapshotName{Name: r.GetName()}), set != nil, "holds", func() error {
		return set(ctx, r.GetName(), r.GetHeld())
	})
}
