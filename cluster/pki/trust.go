package pki

import (
	"fmt"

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

// Trust returns the Trust for a cluster's revoked names and recorded certificates. A cluster that
// has recorded none is in a rolling upgrade, and cannot do without the issuer.
func (c *Credentials) Trust(revoked []string, known []fs.CertificateID) Trust {
	t := Trust{revoked: make(map[string]bool, len(revoked))}
	for _, name := range revoked {
		t.revoked[name] = true
	}
	if !t.revoked[fs.IssuerName] || len(known) == 0 {
		return t
	}
	t.known = make(map[fs.CertificateID]bool, len(known))
	for _, id := range known {
		t.known[id] = true
	}
	for _, root := range c.current().roots {
		t.known[holderOf(root).id()] = true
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
