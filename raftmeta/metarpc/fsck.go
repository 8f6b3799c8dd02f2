package metarpc

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

var _ fs.Auditor = (*Client)(nil)

// Blobs implements fs.Auditor.
func (c *Client) Blobs(ctx context.Context, after fs.BlobID, limit int) (list []fs.BlobOrigin, err error) {
	req := &metapb.BlobsRequest{After: toBlobID(after), Limit: count(limit)}
	err = atLeader(ctx, c, "list blobs", req, checkBlobs, metapb.ClusterClient.Blobs,
		func(rep *metapb.BlobsReply) { list = each(rep.GetBlobs(), fromBlobOrigin) })
	return list, err
}

// CheckMetadata implements fs.Auditor, at the first node that replies.
func (c *Client) CheckMetadata(ctx context.Context, lost []fs.BlobID, progress func(share float64)) (*fs.MetadataReport, error) {
	return c.CheckMetadataAt(ctx, c.peers.list(), lost, progress)
}

// CheckMetadataAt is CheckMetadata at the first of the given addresses that replies.
func (c *Client) CheckMetadataAt(ctx context.Context, addrs []string, lost []fs.BlobID,
	progress func(share float64)) (*fs.MetadataReport, error) {
	req := &metapb.CheckRequest{Lost: each(lost, toBlobID)}
	if err := checkCheck(req); err != nil {
		return nil, err
	}
	var report *fs.MetadataReport
	err := callLong(ctx, c, addrs, func(ctx context.Context, s metapb.ClusterClient) (replies[metapb.CheckReply], error) {
		return s.CheckMetadata(ctx, req, callOptions()...)
	}, func(r *metapb.CheckReply) (bool, error) {
		if r.GetShare() > 0 {
			progress(r.GetShare())
		}
		if r.GetReport() != nil {
			report = fromMetadataReport(r.GetReport())
		}
		return false, nil // until there is a report, another node can be asked
	})
	if err == nil && report == nil {
		err = fmt.Errorf("the node ended the call without a result: %w", fs.ErrInternal)
	}
	if err != nil {
		return nil, fmt.Errorf("check the metadata: %w", err)
	}
	return report, nil
}

// errUnknownCall is the error of a long call at a node that does not have its gRPC service or method.
var errUnknownCall = fmt.Errorf("the node does not know this call: %w", fs.ErrUnavailable)

const (
	// auditsMax is how many checks and dumps of the metadata a node makes at once. Each keeps old
	// versions of the state on the disk until it ends.
	auditsMax = 2
	// aliveInterval is the time between two empty messages to a client that waits for a long call.
	aliveInterval = time.Second
)

// Blobs implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) Blobs(ctx context.Context, r *metapb.BlobsRequest) (*metapb.BlobsReply, error) {
	return query(ctx, s, checkBlobs(r), s.to.Auditor != nil, "lists of blobs", func() ([]fs.BlobOrigin, error) {
		return s.to.Auditor.Blobs(ctx, fromBlobID(r.GetAfter()), int(r.GetLimit()))
	}, func(list []fs.BlobOrigin) *metapb.BlobsReply {
		return &metapb.BlobsReply{Blobs: each(list, toBlobOrigin)}
	})
}

// CheckMetadata implements metapb.ClusterServer.
func (s *clusterServer) CheckMetadata(r *metapb.CheckRequest, out grpc.ServerStreamingServer[metapb.CheckReply]) error {
	return serveLong(s, out, func(ctx context.Context, send func(*metapb.CheckReply) error) error {
		if err := checkCheck(r); err != nil {
			return err
		}
		report, err := s.to.Auditor.CheckMetadata(ctx, each(r.GetLost(), fromBlobID), func(share float64) {
			_ = send(&metapb.CheckReply{Share: share}) // if the client is gone, ctx ends
		})
		if err != nil {
			return err
		}
		return send(&metapb.CheckReply{Share: 1, Report: toMetadataReport(report)})
	})
}

// dumpPartMax is the size of the largest part of a dump, in bytes.
const dumpPartMax = 1 << 20
