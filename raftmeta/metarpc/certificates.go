package metarpc

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// RevokeCertificate implements fs.Certificates at the leader, like the methods below.
func (c *Client) RevokeCertificate(ctx context.Context, name string) error {
	return atLeader(ctx, c, "revoke certificates", &metapb.CertificateName{Name: name}, checkNamed,
		metapb.ClusterClient.RevokeCertificate, nil)
}

// RestoreCertificate implements fs.Certificates.
func (c *Client) RestoreCertificate(ctx context.Context, name string) error {
	return removed(atLeader(ctx, c, "restore certificates", &metapb.CertificateName{Name: name}, checkNamed,
		metapb.ClusterClient.RestoreCertificate, nil))
}

// RevokedCertificates implements fs.Certificates.
func (c *Client) RevokedCertificates(ctx context.Context) (list []fs.RevokedCertificate, err error) {
	err = atLeader(ctx, c, "list revoked certificates", &metapb.Empty{}, noCheck, metapb.ClusterClient.RevokedCertificates,
		func(rep *metapb.RevokedCertificatesReply) { list = each(rep.GetCertificates(), fromRevokedCertificate) })
	return list, err
}

// RevokeCertificate implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) RevokeCertificate(ctx context.Context, r *metapb.CertificateName) (*metapb.Empty, error) {
	return s.change(ctx, checkNamed(r), s.to.Certificates != nil, "revoked certificates", func() error {
		return s.to.Certificates.RevokeCertificate(ctx, r.GetName())
	})
}

func (s *clusterServer) RestoreCertificate(ctx context.Context, r *metapb.CertificateName) (*metapb.Empty, error) {
	return s.change(ctx, checkNamed(r), s.to.Certificates != nil, "revoked certificates", func() error {
		return s.to.Certificates.RestoreCertificate(ctx, r.GetName())
	})
}

func (s *clusterServer) RevokedCertificates(ctx context.Context, r *metapb.Empty) (*metapb.RevokedCertificatesReply, error) {
	return query(ctx, s, nil, s.to.Certificates != nil, "revoked certificates", func() ([]fs.RevokedCertificate, error) {
		return s.to.Certificates.RevokedCertificates(ctx)
	}, func(list []fs.RevokedCertificate) *metapb.RevokedCertificatesReply {
		return &metapb.RevokedCertificatesReply{Certificates: each(list, toRevokedCertificate)}
	})
}

func toRevokedCertificate(r fs.RevokedCertificate) *metapb.RevokedCertificate {
	return &metapb.RevokedCertificate{Name: r.Name, Time: int64(r.Time)}
}

func fromRevokedCertificate(r *metapb.RevokedCertificate) fs.RevokedCertificate {
	return fs.RevokedCertificate{Name: r.GetName(), Time: fs.Time(r.GetTime())}
}
