package rpc

import (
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

// revoked has the names of revoked certificates, and the TLS connections of a node, which end when
// the certificate of the peer is revoked. It applies to both directions: a node neither accepts
// a revoked peer nor connects to one. A nil *revoked, which mounts have, knows no names.
type revoked struct {
	mu    sync.Mutex
	names map[string]bool
	open  map[net.Conn]string // the TCP connections, with the names in the certificates of the peers
	seen  map[string]bool     // the names that were ever in open, at most seenMax
}

// seenMax bounds how many names of certificates a node remembers.
const seenMax = 1 << 14

func newRevoked() *revoked { return &revoked{open: map[net.Conn]string{}, seen: map[string]bool{}} }

// set replaces the names, and closes the connections of peers that have one of them.
func (r *revoked) set(names []string) {
	r.mu.Lock()
	r.names = make(map[string]bool, len(names))
	for _, name := range names {
		r.names[name] = true
	}
	var over []net.Conn
	for c, name := range r.open {
		if r.names[name] {
			over = append(over, c)
		}
	}
	r.mu.Unlock()
	for _, c := range over {
		endpoint.Drop(c) // its owner then closes the TLS connection
	}
}

// errRevoked says that a peer's certificate is revoked.
var errRevoked = fmt.Errorf("it was revoked, so its holder needs one with another name: %w", fs.ErrPermission)

// check returns errRevoked if a peer's certificate is revoked.
func (r *revoked) check(peer *pki.Peer) error {
	if r == nil || peer == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.names[peer.Name] {
		return nil
	}
	return fmt.Errorf("the certificate of the %s %q is not accepted: %w", peer.Role, peer.Name, errRevoked)
}

// add registers a TCP connection until remove. A certificate that is revoked later ends it, and one
// that was revoked before is found by a check that follows.
func (r *revoked) add(c net.Conn, peer *pki.Peer) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.open[c] = peer.Name
		if len(r.seen) < seenMax {
			r.seen[peer.Name] = true
		}
	}
}

func (r *revoked) remove(c net.Conn) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.open, c)
	}
}

// Revoke replaces the list of names whose certificates are revoked. Connections with their holders
// end, and no new ones are made or accepted.
func (t *Transport) Revoke(names []string) { t.mux.revoked.set(names) }

// CertificatesSeen returns the names in the certificates that peers have shown since the start, sorted.
func (t *Transport) CertificatesSeen() []string {
	r := t.mux.revoked
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.seen))
}

// CheckRevoked returns fs.ErrPermission if a peer's certificate is revoked.
func (t *Transport) CheckRevoked(peer *pki.Peer) error { return t.mux.revoked.check(peer) }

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
