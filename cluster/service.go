package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"dfs/cluster/clusterpb"
	"dfs/cluster/internal/bootstrap"
	"dfs/fs"
)

// ServiceConfig configures the service through which nodes identify each other and found a cluster.
type ServiceConfig struct {
	Node    fs.NodeID
	Version string
	Cluster func() string // returns the id of the node's cluster, or ""
	// Promise replies to proposals; nil if the node is not a candidate.
	Promise func(ctx context.Context, p *Proposal, bind bool) error

	Addr, Directory string // see Hello
	// Greeted is called when a node of this cluster is described to this one. It may be nil.
	Greeted func(other, own Hello)
}

// RegisterService registers the service on a node's gRPC server.
func RegisterService(s grpc.ServiceRegistrar, cfg ServiceConfig) {
	clusterpb.RegisterClusterServer(s, &service{cfg: cfg})
}

type service struct {
	clusterpb.UnimplementedClusterServer
	cfg ServiceConfig
}

func (s *service) Promise(ctx context.Context, req *clusterpb.PromiseRequest) (*clusterpb.PromiseReply, error) {
	err := s.promise(ctx, fromProto(req.GetProposal()), req.GetBind())
	if err == nil {
		return &clusterpb.PromiseReply{Verdict: clusterpb.Verdict_VERDICT_YES}, nil
	}
	reply := &clusterpb.PromiseReply{Verdict: clusterpb.Verdict_VERDICT_LATER, Reason: err.Error()}
	if r, ok := errors.AsType[*RefusalError](err); ok {
		reply.Verdict, reply.Cluster, reply.Held = cmp.Or(verdicts[r.Verdict], reply.Verdict), r.Cluster, toProto(r.Held)
	}
	return reply, nil
}

func (s *service) promise(ctx context.Context, p *Proposal, bind bool) error {
	if own := s.cfg.Cluster(); own != "" {
		r := bootstrap.Refuse(VerdictMember, "node %s belongs to cluster %s", s.cfg.Node, own)
		r.Cluster = own
		return r
	}
	if s.cfg.Promise == nil {
		return bootstrap.Refuse(VerdictInvalid, "node %s was started without --bootstrap-expect", s.cfg.Node)
	}
	return s.cfg.Promise(ctx, p, bind)
}

// PromiseOver returns a function for [BootstrapConfig].Promise that uses gRPC.
func PromiseOver(d *Dialer) func(ctx context.Context, f Founder, p *Proposal, bind bool) error {
	return func(ctx context.Context, f Founder, p *Proposal, bind bool) error {
		conn, err := d.DialGRPC(f.Addr)
		if err != nil {
			return err
		}
		reply, err := clusterpb.NewClusterClient(conn).Promise(ctx, &clusterpb.PromiseRequest{Proposal: toProto(p), Bind: bind})
		if err != nil {
			return fmt.Errorf("%w: %w", err, fs.ErrUnavailable)
		}
		if reply.GetVerdict() == clusterpb.Verdict_VERDICT_YES {
			return nil
		}
		r := &RefusalError{Verdict: VerdictLater, Reason: reply.GetReason(), Cluster: reply.GetCluster()}
		for v, sent := range verdicts {
			if sent == reply.GetVerdict() {
				r.Verdict = v
			}
		}
		if reply.GetHeld() != nil {
			r.Held = fromProto(reply.GetHeld())
		}
		return r
	}
}

// verdicts are the verdicts on the wire. All others, such as those of a newer version, count as VerdictLater.
var verdicts = map[Verdict]clusterpb.Verdict{
	VerdictBound:   clusterpb.Verdict_VERDICT_BOUND,
	VerdictMember:  clusterpb.Verdict_VERDICT_MEMBER,
	VerdictInvalid: clusterpb.Verdict_VERDICT_INVALID,
}

func toProto(p *Proposal) *clusterpb.Proposal {
	if p == nil {
		return nil
	}
	m := &clusterpb.Proposal{Cluster: p.Cluster}
	for _, f := range p.Founders {
		m.Founders = append(m.Founders, &clusterpb.Founder{Node: string(f.ID), Addr: f.Addr, Directory: f.Directory})
	}
	return m
}

func fromProto(m *clusterpb.Proposal) *Proposal {
	p := &Proposal{Cluster: m.GetCluster()}
	for _, f := range m.GetFounders() {
		p.Founders = append(p.Founders, Founder{ID: fs.NodeID(f.GetNode()), Addr: f.GetAddr(), Directory: f.GetDirectory()})
	}
	return p
}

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
// belong to different clusters, it returns the reply and fs.ErrWrongCluster. If nobody responds,
// the error is fs.ErrUnavailable.
func SayHello(ctx context.Context, d *Dialer, addr string, about Hello) (Hello, error) {
	conn, err := d.DialGRPC(addr)
	if err != nil {
		return Hello{}, err
	}
	reply, err := clusterpb.NewClusterClient(conn).Hello(ctx, &clusterpb.HelloRequest{
		Node: string(about.Node), Cluster: about.Cluster, Version: about.Version, Addr: about.Addr,
		Directory: about.Directory, Dropped: about.Dropped,
	})
	if err != nil {
		return Hello{}, fmt.Errorf("say hello to %s: %w: %w", addr, err, fs.ErrUnavailable)
	}
	h := Hello{Node: fs.NodeID(reply.GetNode()), Cluster: reply.GetCluster(), Version: reply.GetVersion(),
		Addr: reply.GetAddr(), Directory: reply.GetDirectory()}
	if h.Cluster != "" && about.Cluster != "" && h.Cluster != about.Cluster {
		return h, fmt.Errorf("node %s at %s belongs to cluster %s, not to %s: %w",
			h.Node, addr, h.Cluster, about.Cluster, fs.ErrWrongCluster)
	}
	return h, nil
}

func (s *service) Hello(_ context.Context, r *clusterpb.HelloRequest) (*clusterpb.HelloReply, error) {
	own := Hello{Node: s.cfg.Node, Cluster: s.cfg.Cluster(), Version: s.cfg.Version, Addr: s.cfg.Addr, Directory: s.cfg.Directory}
	if s.cfg.Greeted != nil && own.Cluster != "" && r.GetCluster() == own.Cluster {
		s.cfg.Greeted(Hello{Node: fs.NodeID(r.GetNode()), Cluster: r.GetCluster(), Version: r.GetVersion(),
			Addr: r.GetAddr(), Directory: r.GetDirectory(), Dropped: r.GetDropped()}, own)
	}
	return &clusterpb.HelloReply{Node: string(own.Node), Cluster: own.Cluster, Version: own.Version, Addr: own.Addr,
		Directory: own.Directory}, nil
}
