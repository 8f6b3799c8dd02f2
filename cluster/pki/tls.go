package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

// Peer is the machine or user at the other end of a connection, as its certificate says.
type Peer struct {
	Role  Role
	Name  string
	Scope fs.Scope // what the certificate is restricted to
	Leaf  *x509.Certificate
}

// Ends returns when the peer's certificate expires.
func (p Peer) Ends() time.Time { return p.Leaf.NotAfter }

// Owner returns the peer as the owner of a session.
func (p *Peer) Owner() fs.Owner { return fs.Owner{Name: p.Name, Role: string(p.Role), Scope: p.Scope} }

// Machine returns the name of the machine that has the certificate.
func (p *Peer) Machine() string { return fs.MachineOf(p.Name, string(p.Role)) }

// ID identifies the certificate, also after its renewal.
func (p *Peer) ID() fs.CertificateID { return holderOf(p.Leaf).id() }

// Record returns what a cluster records about the certificate.
func (p *Peer) Record() fs.KnownCertificate {
	restrictions := scopeQuery(p.Scope)
	return fs.KnownCertificate{ID: p.ID(), Name: p.Name, Role: string(p.Role), Expires: fs.TimeOf(p.Ends()),
		Restrictions: restrictions[:min(len(restrictions), fs.CertificateTextMax)]}
}

// enrolALPN is the protocol that a machine without a certificate requests in the TLS handshake.
const enrolALPN = "dfs-enrol"

// Server returns a listener's TLS configuration. The peer must show a certificate of the authority,
// with a role. Changes of the files apply to new connections.
func (c *Credentials) Server(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current().server(protocols), nil },
	}
}

func (m *keyMaterial) server(protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols,
		Certificates: []tls.Certificate{m.pair}, ClientCAs: m.pool, ClientAuth: tls.RequireAndVerifyClientCert,
		SessionTicketsDisabled: true, // check the certificate at each connection
		VerifyConnection:       verifyPeerRole,
	}
}

// ServerForAll is like Server, but also accepts clients without a certificate. The caller has to find
// out in another way who they are.
func (c *Credentials) ServerForAll(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			cfg := c.current().server(protocols)
			cfg.ClientAuth = tls.VerifyClientCertIfGiven
			cfg.VerifyConnection = func(s tls.ConnectionState) error {
				if len(s.PeerCertificates) == 0 {
					return nil
				}
				return verifyPeerRole(s)
			}
			return cfg, nil
		},
	}
}

// ServerOrEnrol is like Server, but also accepts machines without a certificate that want to enrol.
// They are shown the root certificate as well, because they only know its hash. The caller must
// check every connection with [Enrolling]: such a peer has proven nothing.
func (c *Credentials) ServerOrEnrol() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			m := c.current()
			if !slices.Equal(hello.SupportedProtos, []string{enrolALPN}) {
				cfg := m.server(nil)
				cfg.VerifyConnection = c.clients.verifyAndNote
				return cfg, nil
			}
			pair := m.pair
			pair.Certificate = append(slices.Clone(pair.Certificate), m.root.Raw)
			return &tls.Config{
				MinVersion: tls.VersionTLS13, NextProtos: []string{enrolALPN},
				Certificates: []tls.Certificate{pair}, ClientAuth: tls.NoClientCert, SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// Enrolling reports whether the peer of a connection made with [Credentials.ServerOrEnrol] has no
// certificate and wants to enrol.
func Enrolling(s tls.ConnectionState) bool { return s.NegotiatedProtocol == enrolALPN }

// EnrolClient returns the TLS configuration of a machine without a certificate. The listener must
// be a node whose authority's root certificate has this hash. Use it for one connection only.
func EnrolClient(root fs.TokenHash) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: ServerName, NextProtos: []string{enrolALPN},
		// VerifyConnection checks the certificate instead, against the root's hash
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !Enrolling(s) {
				return fmt.Errorf("the node does not offer enrolment: %w", fs.ErrNotSupported)
			}
			return verifyRootHash(root, s)
		},
	}
}

// verifyRootHash verifies a listener's certificate chain as crypto/tls would, with the certificate
// that has this hash as the root.
func verifyRootHash(root fs.TokenHash, s tls.ConnectionState) error {
	at := slices.IndexFunc(s.PeerCertificates, func(c *x509.Certificate) bool {
		return fs.TokenHash(sha256.Sum256(c.Raw)) == root
	})
	if at < 1 {
		return fmt.Errorf("this node belongs to another cluster than the join token, or the authority was extended "+
			"and only one of them has the new ca.crt: %w", fs.ErrPermission)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: pool(s.PeerCertificates[at : at+1]), Intermediates: pool(s.PeerCertificates[1:]),
		DNSName: ServerName, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	if err != nil {
		return errors.Join(err, fs.ErrPermission)
	}
	return verifyPeerIsNode(s)
}

// Client returns a dialler's TLS configuration. The peer must be a node of the authority. Use it
// for one connection only.
func (c *Credentials) Client() *tls.Config {
	m := c.current()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: ServerName,
		RootCAs: m.pool, VerifyConnection: verifyPeerIsNode,
		// Show our certificate even if the listener asks for another authority. Then the listener's
		// log can say which certificate it has refused.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.pair, nil },
	}
}

// AnonymousClient is [Credentials.Client] for a user who has only the authority's certificate.
func AnonymousClient(caFile string) (*tls.Config, error) {
	roots, err := readCerts(caFile)
	if err != nil {
		return nil, fmt.Errorf("read the certificate authority: %w", err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, ServerName: ServerName, RootCAs: pool(roots),
		VerifyConnection: verifyPeerIsNode}, nil
}

func verifyPeerRole(s tls.ConnectionState) error {
	_, err := PeerOf(s)
	return err
}

func verifyPeerIsNode(s tls.ConnectionState) error {
	p, err := PeerOf(s)
	if err == nil && p.Role != RoleNode {
		err = fmt.Errorf("%q has the role %q, not that of a node: %w", p.Name, p.Role, fs.ErrPermission)
	}
	return err
}

// PeerOf returns the peer of a connection whose TLS handshake is complete. The error is
// fs.ErrPermission if it has no valid role.
func PeerOf(s tls.ConnectionState) (Peer, error) {
	if len(s.PeerCertificates) == 0 {
		return Peer{}, fmt.Errorf("the peer has shown no certificate: %w", fs.ErrPermission)
	}
	return HolderOf(s.PeerCertificates[0])
}

// FirstHolder is HolderOf for the first certificate in a PEM text.
func FirstHolder(chain []byte) (Peer, error) {
	list, err := parseCerts(chain, "the chain")
	if err != nil {
		return Peer{}, err
	}
	return HolderOf(list[0])
}

// HolderOf returns who has a certificate. It does not check the signature. The error is
// fs.ErrPermission if the certificate has no valid role.
func HolderOf(leaf *x509.Certificate) (Peer, error) {
	role, scope, err := roleAndScope(leaf)
	if err != nil {
		return Peer{}, err
	}
	return Peer{Role: role, Name: leaf.Subject.CommonName, Scope: scope, Leaf: leaf}, nil
}
