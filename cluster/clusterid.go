package cluster

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"dfs/cluster/clusterpb"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// Addresses are not identities: a node of another cluster may listen where one of ours did. The ids
// of inodes, blobs and sessions in a call would mean something else there. So calls name their
// cluster.

// clusterHeader carries the id of the cluster that a call is meant for.
const clusterHeader = "dfs-cluster"

// SetCluster makes nodes of other clusters refuse all later gRPC calls of the Dialer, with
// fs.ErrForeignNode. That is final: another id than before is fs.ErrWrongCluster.
func (d *Dialer) SetCluster(id string) error {
	if id == "" {
		return fmt.Errorf("an empty cluster id: %w", fs.ErrInvalid)
	}
	if !d.cluster.CompareAndSwap(nil, &id) && *d.cluster.Load() != id {
		return fmt.Errorf("this process works with cluster %s, not with %s: %w", *d.cluster.Load(), id, fs.ErrWrongCluster)
	}
	return nil
}

func (d *Dialer) withClusterHeader(ctx context.Context) context.Context {
	if id := d.cluster.Load(); id != nil {
		return metadata.AppendToOutgoingContext(ctx, clusterHeader, *id)
	}
	return ctx
}

func (d *Dialer) sendClusterUnary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(d.withClusterHeader(ctx), method, req, reply, cc, opts...)
}

func (d *Dialer) sendClusterStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(d.withClusterHeader(ctx), desc, cc, method, opts...)
}

// checkCluster returns a gRPC status if a call is meant for another cluster than this node's.
// Callers that know no cluster yet, or are of an older version, name none. Any node may ask who
// this one is.
func (s *Server) checkCluster(ctx context.Context, method string) error {
	named := metadata.ValueFromIncomingContext(ctx, clusterHeader)
	if s.cluster == nil || len(named) == 0 || strings.HasPrefix(method, "/"+clusterpb.Cluster_ServiceDesc.ServiceName+"/") {
		return nil
	}
	switch own := s.cluster(); own {
	case named[0]:
		return nil
	case "":
		return rpcerr.ToStatus(fmt.Errorf("this node belongs to no cluster yet: %w", fs.ErrUnavailable))
	default:
		return rpcerr.ToStatus(fmt.Errorf("the call is for cluster %.64s, and this is cluster %s: %w", named[0], own, fs.ErrForeignNode))
	}
}
