package cluster

import (
	"context"
	"fmt"

	"dfs/cluster/clusterpb"
	"dfs/fs"
)

// Hello identifies a node.
type Hello struct {
	Node    fs.NodeID
	Cluster string // id; empty if the node belongs to no cluster
	Version string
	// Addr is the address that the process advertises, and Directory the identity of its metadata
	// directory. Older versions of dfs tell neither.
	Addr, Directory string
	// Dropped says that the node stops, because it has committed changes that its cluster has
	// dropped.
	Dropped bool
}

// IsCloneOf reports whether h and other are two processes that run with copies of one data
// directory.
func (h Hello) IsCloneOf(other Hello) bool {
	return h.Node == other.Node && h.Cluster == other.Cluster && h.Directory == other.Directory &&
		h.Addr != other.Addr && h.Addr != "" && other.Addr != ""
}

// SayHello describes a node to the one at addr, and asks that one to identify itself. If they
// belong to different clusters, it returns the answer and fs.ErrWrongCluster. If nobody answers,
// the error is fs.ErrUnavailable.
func SayHello(ctx context.Context, d *Dialer, addr string, about Hello) (Hello, error) {
	conn, err := d.DialGRPC(addr)
	if err != nil {
		return Hello{}, err
	}
	reply, err := clusterpb.NewClusterClient(conn).Hello(ctx, &clusterpb.HelloRequest{
		Node: string(about.Node), Cluster: about.Cluster, Version: about.Version, Addr: about.Addr, Directory: about.Directory, Dropped: about.Dropped,
	})
	if err != nil {
		return Hello{}, fmt.Errorf("say hello to %s: %w: %w", addr, err, fs.ErrUnavailable)
	}
	h := Hello{Node: fs.NodeID(reply.GetNode()), Cluster: reply.GetCluster(), Version: reply.GetVersion(), Addr: reply.GetAddr(), Directory: reply.GetDirectory()}
	if h.Cluster != "" && about.Cluster != "" && h.Cluster != about.Cluster {
		return h, fmt.Errorf("node %s at %s belongs to cluster %s, not to %s: %w", h.Node, addr, h.Cluster, about.Cluster, fs.ErrWrongCluster)
	}
	return h, nil
}

func (s *service) Hello(_ context.Context, r *clusterpb.HelloRequest) (*clusterpb.HelloReply, error) {
	own := Hello{Node: s.cfg.Node, Cluster: s.cfg.Cluster(), Version: s.cfg.Version, Addr: s.cfg.Addr, Directory: s.cfg.Directory}
	if s.cfg.Greeted != nil && own.Cluster != "" && r.GetCluster() == own.Cluster {
		s.cfg.Greeted(Hello{Node: fs.NodeID(r.GetNode()), Cluster: r.GetCluster(), Version: r.GetVersion(), Addr: r.GetAddr(), Directory: r.GetDirectory(),
			Dropped: r.GetDropped()}, own)
	}
	return &clusterpb.HelloReply{Node: string(own.Node), Cluster: own.Cluster, Version: own.Version, Addr: own.Addr, Directory: own.Directory}, nil
}
