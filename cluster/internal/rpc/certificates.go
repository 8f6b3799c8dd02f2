package rpc

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"dfs/cluster/clusterpb"
	"dfs/cluster/pki"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

const renewTimeout = 5 * time.Second

// RegisterCertificates registers the service that renews certificates on a node's gRPC server.
// issuer opens the node's issuer; it returns an error if the node has none.
func (t *Transport) RegisterCertificates(s grpc.ServiceRegistrar, issuer func() (*pki.Issuer, error)) {
	clusterpb.RegisterCertificatesServer(s, &certificates{issuer: issuer, transport: t})
}

type certificates struct {
	clusterpb.UnimplementedCertificatesServer
	issuer    func() (*pki.Issuer, error)
	transport *Transport
}

func (s *certificates) Renew(ctx context.Context, r *clusterpb.RenewRequest) (*clusterpb.RenewReply, error) {
	chain, err := s.renew(ctx, r.GetCsr())
	if err != nil {
		return nil, rpcerr.ToStatus(fmt.Errorf("renew: %w", err))
	}
	return &clusterpb.RenewReply{Chain: chain}, nil
}

func (s *certificates) renew(ctx context.Context, csr []byte) ([]byte, error) {
	key, err := pki.ParseCSR(csr)
	if err != nil {
		return nil, err
	}
	p := callerFrom(ctx).peer
	if p == nil {
		return nil, fmt.Errorf("only a caller that connects with TLS has a certificate to renew: %w", fs.ErrNotSupported)
	}
	if time.Now().After(p.Ends()) { // the connection is about to be closed for this reason
		return nil, fmt.Errorf("the certificate has expired: %w", fs.ErrPermission)
	}
	i, err := s.issuer()
	if err != nil {
		return nil, fmt.Errorf("this node cannot renew certificates; ask another one: %w: %w", err, fs.ErrUnavailable)
	}
	chain, err := i.Renew(p.Leaf, key)
	if err != nil {
		return nil, err
	}
	renewed, err := pki.FirstHolder(chain)
	if err != nil {
		return nil, err
	}
	return chain, s.transport.Admit(&renewed) // so the cluster records it, although it is not yet in use
}

// RenewAt returns a [pki.Sign] that asks nodes one after the other until one renews the
// certificate. addrs is called for each renewal and returns the nodes' addresses.
func RenewAt(d *Dialer, addrs func() []string) pki.Sign {
	return func(ctx context.Context, _ *x509.Certificate, csr []byte) ([]byte, error) {
		errs := []error{fmt.Errorf("no node has renewed the certificate: %w", fs.ErrUnavailable)}
		for _, addr := range addrs() {
			chain, err := renewAt(ctx, d, addr, csr)
			if err == nil {
				return chain, nil
			}
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
		}
		return nil, errors.Join(errs...)
	}
}

func renewAt(ctx context.Context, d *Dialer, addr string, csr []byte) ([]byte, error) {
	conn, err := d.DialGRPC(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	reply, err := clusterpb.NewCertificatesClient(conn).Renew(ctx, &clusterpb.RenewRequest{Csr: csr})
	return reply.GetChain(), rpcerr.FromStatus(err)
}

// SignBy returns a [pki.Sign] that uses this machine's own issuer, or otherwise if the machine has
// none. otherwise may be nil.
func SignBy(issuer func() (*pki.Issuer, error), otherwise pki.Sign) pki.Sign {
	return func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
		i, err := issuer()
		if errors.Is(err, fs.ErrNotExist) && otherwise != nil {
			return otherwise(ctx, own, csr)
		}
		if err != nil {
			return nil, err
		}
		key, err := pki.ParseCSR(csr)
		if err != nil {
			return nil, err
		}
		return i.Renew(own, key)
	}
}
