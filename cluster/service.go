package cluster

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"dfs/cluster/clusterpb"
	"dfs/fs"
)

// ServiceConfig configures the service through which nodes identify each other and found a cluster.
type ServiceConfig struct {
	Node    fs.NodeID
	Version string
	Cluster func() string // returns the id of the node's cluster, or ""
	// Promise answers proposals; nil if the node is not a candidate.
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
		reply.Verdict, reply.Cluster, reply.Held = verdictProto(r.Verdict), r.Cluster, toProto(r.Held)
	}
	return reply, nil
}

func (s *service) promise(ctx context.Context, p *Proposal, bind bool) error {
	if own := s.cfg.Cluster(); own != "" {
		r := refusal(VerdictMember, "node %s belongs to cluster %s", s.cfg.Node, own)
		r.Cluster = own
		return r
	}
	if s.cfg.Promise == nil {
		return refusal(VerdictInvalid, "node %s was started without --bootstrap-expect", s.cfg.Node)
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
		r := &RefusalError{Verdict: verdictFrom(reply.GetVerdict()), Reason: reply.GetReason(), Cluster: reply.GetCluster()}
		if reply.GetHeld() != nil {
			r.Held = fromProto(reply.GetHeld())
		}
		return r
	}
}

func verdictProto(v Verdict) clusterpb.Verdict {
	switch v {
	case VerdictBound:
		return clusterpb.Verdict_VERDICT_BOUND
	case VerdictMember:
		return clusterpb.Verdict_VERDICT_MEMBER
	case VerdictInvalid:
		return clusterpb.Verdict_VERDICT_INVALID
	}
	return clusterpb.Verdict_VERDICT_LATER
}

// verdictFrom converts a verdict. One that only a newer version knows becomes VerdictLater.
func verdictFrom(v clusterpb.Verdict) Verdict {
	switch v {
	case clusterpb.Verdict_VERDICT_BOUND:
		return VerdictBound
	case clusterpb.Verdict_VERDICT_MEMBER:
		return VerdictMember
	case clusterpb.Verdict_VERDICT_INVALID:
		return VerdictInvalid
	}
	return VerdictLater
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
