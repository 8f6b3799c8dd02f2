package mount

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/enrol"
	"dfs/fs"
)

const nodesTimeout = 5 * time.Second

// openCertificate returns this machine's certificate, or nil without TLS.
func (c *Client) openCertificate(ctx context.Context, addrs []string) (*pki.Credentials, error) {
	if c.deps.Continues != nil { // an inherited renewal may replace an expired file, so that no token is needed
		if tls, err := c.cfg.TLS.Open(pki.RoleMount, c.deps.Logger); err == nil {
			return tls, nil
		}
	}
	if err := getCertificate(ctx, c.cfg, addrs, c.deps.Logger); err != nil {
		return nil, err
	}
	return c.cfg.TLS.Open(pki.RoleMount, c.deps.Logger)
}

// getCertificate gets this machine's certificate from the cluster if there is a join token and no
// certificate yet.
func getCertificate(ctx context.Context, cfg Config, addrs []string, log *slog.Logger) error {
	if cfg.JoinToken == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
	defer cancel()
	return enrol.Ensure(ctx, enrol.Config{Token: cfg.JoinToken, Dir: cfg.TLS.Dir, Role: pki.RoleMount, Nodes: addrs,
		Log: log})
}

// Certificate describes the mount's certificate in one line, without asking the cluster.
func (c *Client) Certificate() string {
	if problem := c.meta.CertificateProblem(); problem != nil {
		return diagnosis.CertificateProblem + problem.Error()
	}
	if c.tls == nil {
		return "none"
	}
	leaf := c.tls.Leaf()
	text := fmt.Sprintf("%s, from %s to %s", leaf.Subject.CommonName, pki.Date(leaf.NotBefore), pki.Date(leaf.NotAfter))
	if time.Now().After(leaf.NotAfter) { // no node has refused it yet
		text += "; it HAS EXPIRED, if this machine's clock is right"
	}
	if c.tls.IsUnsaved() {
		text += "; renewed only in memory, because its file cannot be written: a new mount needs a valid file"
	}
	return text
}

// CertificateEnds returns when the mount's certificate and its authority end; zeros without TLS.
func (c *Client) CertificateEnds() (own, authority fs.Time) {
	if c.tls == nil {
		return 0, 0
	}
	return fs.TimeOf(c.tls.Leaf().NotAfter), fs.TimeOf(c.tls.AuthorityEnd())
}

// renewAt connects anew for each attempt, because the nodes learn from handshakes which certificates
// are ending.
func (c *Client) renewAt(configured []string) pki.Sign {
	return func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
		dialer := cluster.NewDialer(cluster.DialerConfig{TLS: c.tls, Faults: c.deps.Faults})
		defer dialer.Close() // an error must not discard the new certificate
		dialer.TrustNodes(c.dialer.Trust())
		return cluster.RenewAt(dialer, func() []string { return c.nodes(configured) })(ctx, own, csr)
	}
}

// nodes returns the addresses of all live nodes in random order. If no node replies, it returns
// configured, the addresses from the command line.
func (c *Client) nodes(configured []string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), nodesTimeout)
	defer cancel()
	status, err := c.meta.Status(ctx)
	if err != nil {
		return configured
	}
	var addrs []string
	for _, n := range status.Nodes {
		if n.Member && n.State == fs.NodeAlive {
			addrs = append(addrs, n.Addr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}
