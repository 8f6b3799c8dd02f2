package rpc

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/httpserver"
	"dfs/cluster/pki"
	"dfs/fs"
)

// revoked has a process's pki.Trust and its TLS connections, which end when the certificate of the
// peer is no longer accepted. It applies to both directions: a node neither accepts such a peer nor
// connects to one.
type revoked struct {
	mu       sync.Mutex
	trust    pki.Trust
	retired  []string               // the revoked names that removed nodes had
	open     map[net.Conn]*pki.Peer // the TCP connections
	seen     map[string]bool        // the names that were ever in open, at most seenMax
	accepted acceptedSet
}

// seenMax bounds how many certificates, and how many of their names, a node remembers.
const seenMax = 1 << 14

func newRevoked() *revoked { return &revoked{open: map[net.Conn]*pki.Peer{}, seen: map[string]bool{}} }

// set replaces the trust, and closes the connections of peers that it refuses.
func (r *revoked) set(trust pki.Trust, retired []string) {
	r.mu.Lock()
	r.trust, r.retired = trust, retired
	open := maps.Clone(r.open)
	r.mu.Unlock()
	for c, peer := range open {
		if trust.Check(peer) != nil {
			endpoint.Drop(c) // its owner then closes the TLS connection
		}
	}
}

// errRetired says that the peer is a node that was removed.
var errRetired = errors.New("this node was removed from the cluster")

// check returns the error of pki.Trust.Check, and remembers a certificate that it accepts.
func (r *revoked) check(peer *pki.Peer) error {
	if peer == nil {
		return nil
	}
	r.mu.Lock()
	trust, retired := r.trust, r.retired
	r.mu.Unlock()
	err := trust.Check(peer)
	switch {
	case err == nil:
		r.accepted.add(peer)
	case peer.Role == pki.RoleNode && slices.Contains(retired, peer.Name):
		return fmt.Errorf("%w: %w", errRetired, err)
	}
	return err
}

// add registers a TCP connection until remove. A certificate that is revoked later ends it, and one
// that was revoked before is found by a check that follows.
func (r *revoked) add(c net.Conn, peer *pki.Peer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[c] = peer
	if len(r.seen) < seenMax {
		r.seen[peer.Name] = true
	}
}

func (r *revoked) remove(c net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, c)
}

// TrustNodes says which nodes a client accepts. Its connections with others end, and it makes no new ones.
func (d *Dialer) TrustNodes(trust pki.Trust) { d.revoked.set(trust, nil) }

// SetTrust says which certificates the node accepts. Connections with the holders of others end,
// and no new ones are made or accepted. A node with a retired name is told that it was removed.
func (t *Transport) SetTrust(trust pki.Trust, retired []string) { t.mux.revoked.set(trust, retired) }

// CertificatesSeen returns the names in the certificates that peers have shown since the start, sorted.
func (t *Transport) CertificatesSeen() []string {
	r := t.mux.revoked
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.seen))
}

// Admit returns fs.ErrPermission if the node does not accept a certificate. Otherwise the
// certificate will be among the Unreported ones.
func (t *Transport) Admit(peer *pki.Peer) error { return t.mux.revoked.check(peer) }

// Trust returns what was given to TrustNodes or to Transport.SetTrust.
func (d *Dialer) Trust() pki.Trust {
	d.revoked.mu.Lock()
	defer d.revoked.mu.Unlock()
	return d.revoked.trust
}

// AdmitHTTP returns fs.ErrPermission if the client of a server of package httpserver has shown a revoked or
// expired certificate. If the certificate is revoked later, but before the caller calls done, the
// connection ends.
func (t *Transport) AdmitHTTP(r *http.Request) (done func(), err error) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return func() {}, nil
	}
	peer, err := pki.PeerOf(*r.TLS)
	if err != nil {
		return nil, err
	}
	if time.Now().After(peer.Leaf.NotAfter) { // TLS checks that only when the connection is made
		return nil, fmt.Errorf("the certificate of the %s %q has expired: %w", peer.Role, peer.Name, fs.ErrPermission)
	}
	done = func() {}
	if conn := httpserver.TLSConn(r); conn != nil {
		raw := conn.NetConn()
		t.mux.revoked.add(raw, &peer)
		done = func() { t.mux.revoked.remove(raw) }
	}
	if err := t.mux.revoked.check(&peer); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// NameAt returns the name in the certificate of the node at an address; empty if there is no
// connection to it.
func (d *Dialer) NameAt(addr string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.open[addr] {
		if s, ok := c.Conn.(*tlsConn); ok {
			return s.peer.Name
		}
	}
	return ""
}
