package metarpc

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"dfs/raftmeta/metapb"
)

// DumpMetadata implements fs.Auditor, at the first node that replies. After an error, a part of the
// dump may have been written.
func (c *Client) DumpMetadata(ctx context.Context, to io.Writer) error {
	err := callLong(ctx, c, c.peers.list(), func(ctx context.Context, s metapb.ClusterClient) (replies[metapb.DumpPart], error) {
		return s.DumpMetadata(ctx, &metapb.Empty{}, callOptions()...)
	}, writeParts(to))
	if err != nil {
		return fmt.Errorf("dump the metadata: %w", err)
	}
	return nil
}

// writeParts is the inverse of partWriter, for callLong.
func writeParts(to io.Writer) func(*metapb.DumpPart) (bool, error) {
	return func(r *metapb.DumpPart) (bool, error) {
		if len(r.GetData()) == 0 {
			return false, nil
		}
		_, err := to.Write(r.GetData())
		return true, err
	}
}

// DumpMetadata implements metapb.ClusterServer.
func (s *clusterServer) DumpMetadata(_ *metapb.Empty, out grpc.ServerStreamingServer[metapb.DumpPart]) error {
	return serveLong(s, out, func(ctx context.Context, send func(*metapb.DumpPart) error) error {
		return s.to.Auditor.DumpMetadata(ctx, partWriter(send))
	})
}

// partWriter sends what is written to it.
type partWriter func(*metapb.DumpPart) error

func (send partWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		part := p[n:min(n+dumpPartMax, len(p))]
		if err = send(&metapb.DumpPart{Data: part}); err == nil {
			n += len(part)
		}
	}
	return n, err
}
