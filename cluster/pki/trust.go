package pki

import (
	"crypto/x509"
	"fmt"
	"slices"

	"dfs/fs"
)

// Trust decides which certificates of the authority a cluster accepts. It refuses those with a
// revoked name.
//
// A node that has left still has the issuer's key, and can sign any name with any dates. So once
// fs.IssuerName is revoked, that signature is not enough. The cluster must then have recorded the
// certificate, or its vouchers must lead to the root or to a recorded node, past no revoked name.
//
// A Trust never changes. The zero value accepts every certificate.
type Trust struct {
	revoked map[string]bool
	known   map[fs.CertificateID]bool // with the roots; nil while the issuer's signature is enough
}

// The errors of a Trust.
var (
	ErrRevoked = fmt.Errorf("it was revoked, so its holder needs one with another name: %w", fs.ErrPermission)
	ErrUnknown = fmt.Errorf("the cluster had not met it when a node was removed, so that node may have made it; "+
		`run "dfs join" on its machine again, or replace it with "dfs ca renew": %w`, fs.ErrPermission)
)

// Roots identify the authorities that a machine trusts. Extending an authority does not change its id.
type Roots []fs.CertificateID

// ReadRoots returns the authorities in a CA file.
func ReadRoots(caFile string) (Roots, error) {
	list, err := readCerts(caFile)
	return rootsOf(list), err
}

func rootsOf(list []*x509.Certificate) (roots Roots) {
	for _, c := range list {
		roots = append(roots, holderOf(c).id())
	}
	return roots
}

// Authority identifies the root that has signed the certificate, as Roots do.
func (c *Credentials) Authority() fs.CertificateID { return holderOf(c.current().root).id() }

// Trust is that method of the Roots in the machine's CA file.
func (c *Credentials) Trust(revoked []string, known []fs.CertificateID) Trust {
	return rootsOf(c.current().roots).Trust(revoked, known)
}

// Trust returns the Trust for a cluster's revoked names and recorded certificates. A cluster that
// has recorded none is in a rolling upgrade, and cannot do without the issuer.
func (roots Roots) Trust(revoked []string, known []fs.CertificateID) Trust {
	t := Trust{revoked: make(map[string]bool, len(revoked))}
	for _, name := range revoked {
		t.revoked[name] = true
	}
	if !t.revoked[fs.IssuerName] || len(known) == 0 {
		return t
	}
	t.known = make(map[fs.CertificateID]bool, len(known))
	for _, id := range slices.Concat(known, roots) {
		t.known[id] = true
	}
	return t
}

// TrustOf is Trust for the records that the leader has.
func (c *Credentials) TrustOf(revoked []fs.RevokedCertificate, known []fs.KnownCertificate) Trust {
	names, ids := make([]string, len(revoked)), make([]fs.CertificateID, len(known))
	for i := range revoked {
		names[i] = revoked[i].Name
	}
	for i := range known {
		ids[i] = known[i].ID
	}
	return c.Trust(names, ids)
}

// OfNodes returns those of some records that have the role node.
func OfNodes(known []fs.KnownCertificate) []fs.KnownCertificate {
	return slices.DeleteFunc(slices.Clone(known), func(k fs.KnownCertificate) bool { return k.Role != string(RoleNode) })
}

// Check returns ErrRevoked or ErrUnknown if the cluster does not accept a peer's certificate.
func (t Trust) Check(p *Peer) error {
	var reason error
	switch {
	case t.revoked[p.Name] || t.revoked[p.Machine()]:
		reason = ErrRevoked
	case t.known != nil && !t.known[p.ID()] && !t.hasSponsor(p):
		reason = ErrUnknown
	default:
		return nil
	}
	return fmt.Errorf("the certificate of the %s %q is not accepted: %w", p.Role, p.Name, reason)
}

func (t Trust) hasSponsor(p *Peer) bool {
	for s := range sponsorsOf(p.Leaf) {
		if t.revoked[string(s.Name)] {
			return false
		}
		if t.known[s.id()] {
			return true
		}
	}
	return false
}
