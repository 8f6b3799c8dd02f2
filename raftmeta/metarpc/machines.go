package metarpc

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// CertificateReport has the certificates (DER) that a node wants the leader to record.
type CertificateReport struct {
	Node   fs.NodeID
	Own    []byte   // the node runs with it
	Others [][]byte // fewer than fs.CertificateBatchMax
}

// MachineService serves the methods of Client that concern machines.
type MachineService interface {
	fs.MachineRegistry
	ReportCertificates(context.Context, CertificateReport) error
}

var _ MachineService = (*Client)(nil)

// Machines implements fs.MachineRegistry. Call this method and the next three only from feature
// level 19 on: older nodes refuse them with fs.ErrPermission.
func (c *Client) Machines(ctx context.Context) (m fs.Machines, err error) {
	err = c.callMachines(ctx, "list the machines", func(ctx context.Context, to metapb.MachinesClient) error {
		reply, err := to.List(ctx, &metapb.Empty{}, callOptions()...)
		m = fs.Machines{Certificates: each(reply.GetCertificates(), fromKnownCertificate), Gateways: reply.GetGateways()}
		return err
	})
	return m, err
}

// AddCertificates implements fs.MachineRegistry.
func (c *Client) AddCertificates(ctx context.Context, list []fs.KnownCertificate) error {
	return c.callMachines(ctx, "add certificates", func(ctx context.Context, to metapb.MachinesClient) error {
		_, err := to.Add(ctx, &metapb.KnownCertificates{Certificates: each(list, toKnownCertificate)}, callOptions()...)
		return err
	})
}

// SetGateway implements fs.MachineRegistry.
func (c *Client) SetGateway(ctx context.Context, machine string, isGateway bool) error {
	return c.callMachines(ctx, "change a gateway", func(ctx context.Context, to metapb.MachinesClient) error {
		_, err := to.SetGateway(ctx, &metapb.SetGatewayRequest{Machine: machine, IsGateway: isGateway}, callOptions()...)
		return err
	})
}

// ReportCertificates has the leader record those of the certificates that it would accept itself.
func (c *Client) ReportCertificates(ctx context.Context, r CertificateReport) error {
	return c.callMachines(ctx, "report certificates", func(ctx context.Context, to metapb.MachinesClient) error {
		_, err := to.Report(ctx, &metapb.CertificateReport{Node: string(r.Node), Own: r.Own, Others: r.Others}, callOptions()...)
		return err
	})
}

func (c *Client) callMachines(ctx context.Context, what string, call func(context.Context, metapb.MachinesClient) error) error {
	return c.retry(ctx, what, func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		return call(ctx, metapb.NewMachinesClient(conn))
	})
}

type machinesServer struct {
	metapb.UnimplementedMachinesServer
	cluster *clusterServer
}

func (s machinesServer) List(ctx context.Context, _ *metapb.Empty) (*metapb.MachineList, error) {
	to := s.cluster.to.Machines
	return query(ctx, s.cluster, nil, to != nil, "machines", func() (fs.Machines, error) { return to.Machines(ctx) },
		func(m fs.Machines) *metapb.MachineList {
			return &metapb.MachineList{Certificates: each(m.Certificates, toKnownCertificate), Gateways: m.Gateways}
		})
}

func (s machinesServer) Add(ctx context.Context, r *metapb.KnownCertificates) (*metapb.Empty, error) {
	to := s.cluster.to.Machines
	return s.cluster.change(ctx, checkKnownCertificates(r.GetCertificates()), to != nil, "machines", func() error {
		return to.AddCertificates(ctx, each(r.GetCertificates(), fromKnownCertificate))
	})
}

func (s machinesServer) SetGateway(ctx context.Context, r *metapb.SetGatewayRequest) (*metapb.Empty, error) {
	to := s.cluster.to.Machines
	return s.cluster.change(ctx, checkNamed(&metapb.CertificateName{Name: r.GetMachine()}), to != nil, "machines", func() error {
		return to.SetGateway(ctx, r.GetMachine(), r.GetIsGateway())
	})
}

func (s machinesServer) Report(ctx context.Context, r *metapb.CertificateReport) (*metapb.Empty, error) {
	to := s.cluster.to.Machines
	return s.cluster.change(ctx, checkCertificateReport(r), to != nil, "machines", func() error {
		return to.ReportCertificates(ctx, CertificateReport{fs.NodeID(r.GetNode()), r.GetOwn(), r.GetOthers()})
	})
}

func checkKnownCertificates(list []*metapb.KnownCertificate) error {
	if len(list) > fs.CertificateBatchMax {
		return invalid("%d certificates, at most %d", len(list), fs.CertificateBatchMax)
	}
	if slices.ContainsFunc(list, func(k *metapb.KnownCertificate) bool { return len(k.GetId()) != fs.TokenHashSize }) {
		return invalid("the id of a certificate must have %d bytes", fs.TokenHashSize)
	}
	return nil
}

func checkCertificateReport(r *metapb.CertificateReport) error {
	if n := len(r.GetOthers()); n >= fs.CertificateBatchMax {
		return invalid("%d certificates, at most %d", n+1, fs.CertificateBatchMax)
	}
	return checkNodeID(r.GetNode())
}

func toKnownCertificate(k fs.KnownCertificate) *metapb.KnownCertificate {
	return &metapb.KnownCertificate{Id: k.ID[:], Name: k.Name, Role: k.Role, Restrictions: k.Restrictions,
		Expires: int64(k.Expires), Node: string(k.Node)}
}

func fromKnownCertificate(p *metapb.KnownCertificate) fs.KnownCertificate {
	k := fs.KnownCertificate{Name: p.GetName(), Role: p.GetRole(), Restrictions: p.GetRestrictions(),
		Expires: fs.Time(p.GetExpires()), Node: fs.NodeID(p.GetNode())}
	copy(k.ID[:], p.GetId())
	return k
}
