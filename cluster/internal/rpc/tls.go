package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs"
)

const (
	closeNotifyMax = 250 * time.Millisecond // for sending the TLS close message
	drainInputMax  = 16 << 10               // bytes read after a connection was refused
)

// tlsConn is a TLS connection whose peer has shown a valid certificate. It is closed when that
// certificate expires.
type tlsConn struct {
	*tls.Conn
	raw  net.Conn
	peer pki.Peer
	ends *time.Timer
	list *revoked // has this connection until it is closed
}

func newTLSConn(conn *tls.Conn, raw net.Conn, list *revoked) (*tlsConn, error) {
	peer, err := pki.PeerOf(conn.ConnectionState())
	if err != nil {
		return nil, err
	}
	s := &tlsConn{Conn: conn, raw: raw, peer: peer, list: list,
		ends: time.AfterFunc(time.Until(peer.Ends()), func() { endpoint.Drop(raw) })}
	list.add(raw, &peer)
	return s, nil
}

// Close sends the TLS close message, but does not wait for a peer that reads nothing.
func (s *tlsConn) Close() error {
	s.ends.Stop()
	s.list.remove(s.raw)
	cut := time.AfterFunc(closeNotifyMax, func() { endpoint.Drop(s.raw) })
	defer cut.Stop()
	return s.Conn.Close()
}

// errFormerNode says that a client's pki.Trust refuses the listener.
var errFormerNode = errors.New("is no longer a node of the cluster, or its certificate was made by a removed one; if that " +
	`is out of date, as after a restore, delete the file "revoked" in --tls-dir, and start this program again`)

// FormerNode returns the error for a listener that a client's pki.Trust refuses. It is fs.ErrPermission.
func FormerNode(p *pki.Peer) error {
	return fmt.Errorf("%w: %q %w", fs.ErrPermission, p.Name, errFormerNode)
}

// startTLS does the dialler's half of the TLS handshake. Without credentials it returns raw itself.
func (d *Dialer) startTLS(ctx context.Context, raw *net.TCPConn) (net.Conn, error) {
	if d.tls == nil {
		return raw, nil
	}
	conn := tls.Client(raw, d.tls.Client())
	if err := clientTLSHandshake(ctx, conn); err != nil {
		return nil, err
	}
	s, err := newTLSConn(conn, raw, d.revoked)
	if err != nil {
		return nil, err
	}
	if err := d.revoked.check(&s.peer); err != nil {
		endpoint.Drop(s)
		if !d.isNode {
			err = FormerNode(&s.peer)
		}
		return nil, err
	}
	return s, nil
}

// clientTLSHandshake does the dialler's half of the TLS handshake and explains its errors.
func clientTLSHandshake(ctx context.Context, conn *tls.Conn) error {
	err := conn.HandshakeContext(ctx)
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok && [4]byte(header.RecordHeader[:4]) == magic {
		return ErrOffersPlain
	}
	if verdictOf(err).kind == verdictNodeDates {
		return fmt.Errorf("the node's certificate is not accepted (are the clocks of both machines right?): %w: %w",
			err, fs.ErrPermission)
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("the node's certificate is not accepted (was it issued by the authority in our "+
			"ca.crt?): %w: %w", err, fs.ErrPermission)
	}
	if err != nil {
		return fmt.Errorf("TLS: %w", err)
	}
	return nil
}

// explainTLSAlert explains the alert by which a listener refuses our certificate. With TLS 1.3 the
// dialler's handshake ends before the listener has seen the certificate, so the alert arrives with
// the first read.
func explainTLSAlert(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return fmt.Errorf("the node does not accept this machine's certificate (%w); its log says why: %w",
			&alertError{op.Err}, fs.ErrPermission)
	}
	return err
}

// startTLS does the listener's half of the TLS handshake and returns a *tlsConn or an *enrolConn. A
// peer that does not use TLS gets a plaintext reply that says so, if it sent a dfs preamble.
func (m *mux) startTLS(raw net.Conn) (net.Conn, *pki.Peer, error) {
	if m.tls == nil {
		return raw, nil, nil
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return nil, nil, fmt.Errorf("TLS: the peer sent nothing: %w", err)
	}
	if first[0] == magic[0] {
		if _, err := io.CopyN(io.Discard, raw, preambleSize-1); err != nil {
			return nil, nil, errSpeaksPlain
		}
		return nil, nil, refuseWith(raw, statusTLS, errSpeaksPlain)
	}
	conn := tls.Server(&prefixedConn{Conn: raw, prefix: first}, &tls.Config{GetConfigForClient: m.answerHello})
	err := conn.Handshake()
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		_ = raw.SetDeadline(time.Now().Add(preambleTimeout)) // fails only on a closed connection
	}
	if err != nil {
		if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			err = fmt.Errorf("the certificate %.64q: %w", bad.UnverifiedCertificates[0].Subject.CommonName, err)
		}
		return nil, nil, &repliedError{fmt.Errorf("TLS: %w", err)}
	}
	if pki.Enrolling(conn.ConnectionState()) {
		return &enrolConn{conn, raw}, nil, nil
	}
	s, err := newTLSConn(conn, raw, m.revoked)
	if err != nil {
		return nil, nil, err
	}
	return s, &s.peer, nil
}

// answerHello returns the TLS configuration for a ClientHello. It also extends the connection's
// deadline, because the key exchange that follows is expensive. A slow client that timed out would
// reconnect, and the node would have to do the key exchange again.
func (m *mux) answerHello(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if err := hello.Conn.SetDeadline(time.Now().Add(slowHandshakeMax)); err != nil {
		return nil, err
	}
	return m.tls.GetConfigForClient(hello)
}

// prefixedConn is a connection whose first bytes have been read already. Read returns them again.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

func (r *prefixedConn) Read(p []byte) (int, error) {
	if len(r.prefix) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.prefix)
	r.prefix = r.prefix[n:]
	return n, nil
}

// repliedError marks an error that was already reported to the peer, which may still be sending.
type repliedError struct{ error }

func (e *repliedError) Unwrap() error { return e.error }

// refuseWith tells a peer why its connection is refused.
func refuseWith(raw net.Conn, status byte, why error) error {
	if err := writePreamble(raw, preamble{preambleVersion, status}); err != nil {
		return why // the connection is refused anyway
	}
	return &repliedError{why}
}

// drainInput reads what a refused peer still sends, until the connection's deadline. If bytes were
// left unread, closing the connection would reset it, and the peer could lose our reply.
func drainInput(raw net.Conn) {
	if tcp, ok := raw.(*net.TCPConn); ok && tcp.CloseWrite() == nil {
		// an error does not matter: the caller closes the connection next
		_, _ = io.CopyN(io.Discard, raw, drainInputMax)
	}
}
