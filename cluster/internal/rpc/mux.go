package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/cluster/sockowner"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	// for the hello of TLS, for the preamble, and for the request of a machine that enrols
	preambleTimeout = 3 * time.Second
	pendingMax      = 256 // connections from one address whose handshake is not complete
	pendingAllMax   = 2 * pendingMax
	// connections that wait for their protocol's server to accept them
	backlogMax     = 64
	acceptRetryMin = 5 * time.Millisecond
	acceptRetryMax = time.Second // longest pause after a failed accept(2)
)

// mux accepts connections on the shared port, does the listener's half of the handshake, and hands
// each connection to the listener of its protocol. One goroutine accepts. Each pending connection
// has a goroutine of its own, and a deadline for each step.
type mux struct {
	ln        net.Listener
	tls       *tls.Config          // nil: plaintext
	checkUser func(net.Conn) error // checks the user of a plaintext connection; nil: any
	routes    map[Protocol]*route  // read-only after newMux
	enrolment *enrolServer         // nil: enrolment is not offered
	log       *slog.Logger
	logLimit  *rate.Limiter // of log lines, so that a port scan does not fill the disk
	ctx       context.Context
	cancel    context.CancelFunc
	done      sync.WaitGroup
	peers     peerUsages
	revoked   *revoked

	mu      sync.Mutex
	pending map[net.Conn]string // handshake not complete, with the peer's host
}

// newMux starts to accept connections from ln. conf is the TLS configuration; nil means plaintext.
// checkUser may reject a plaintext connection. enrolment serves machines without a certificate.
func newMux(ln net.Listener, addr net.Addr, conf *tls.Config, checkUser func(net.Conn) error, enrolment *enrolServer,
	log *slog.Logger, protocols ...Protocol) *mux {
	ctx, cancel := context.WithCancel(context.Background())
	m := &mux{
		ln: ln, tls: conf, checkUser: checkUser, enrolment: enrolment, routes: make(map[Protocol]*route), log: log,
		logLimit: rate.NewLimiter(1, 20), ctx: ctx, cancel: cancel,
		pending: make(map[net.Conn]string), peers: peerUsages{byPeer: make(map[peerKey]*peerUsage)}, revoked: newRevoked(),
	}
	for _, p := range protocols {
		m.routes[p] = &route{addr: addr, conns: make(chan net.Conn, backlogMax), closed: make(chan struct{})}
	}
	if r := m.routes[ProtocolGRPC]; r != nil {
		m.routes[ProtocolCalls] = r // Server serves both
	}
	m.done.Go(m.accept)
	return m
}

// close stops accepting, closes all pending and queued connections, and waits for the goroutines.
func (m *mux) close() error {
	m.cancel()
	err := m.ln.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	m.mu.Lock()
	for c := range m.pending {
		endpoint.Drop(c)
	}
	m.mu.Unlock()
	m.done.Wait()
	for _, r := range m.routes {
		_ = r.Close() // never fails
	}
	return err
}

func (m *mux) accept() {
	wait := retry.Backoff{Min: acceptRetryMin, Max: acceptRetryMax}
	for {
		conn, err := m.ln.Accept()
		if m.ctx.Err() != nil {
			if err == nil {
				endpoint.Drop(conn)
			}
			return
		}
		if err != nil { // probably out of file descriptors, which passes
			m.warn("cannot accept connections; retrying", "err", err)
			_ = wait.Sleep(m.ctx)
			continue
		}
		wait.Reset()
		if err := endpoint.CheckDescriptor(conn); err != nil {
			m.warn("connection refused", "peer", conn.RemoteAddr(), "err", err)
			endpoint.Drop(conn)
			continue
		}
		if !m.addPending(conn) {
			m.warn("connection refused: too many connections have not completed their handshake",
				"peer", conn.RemoteAddr(), "max", pendingMax)
			endpoint.Drop(conn)
			continue
		}
		m.done.Go(func() {
			defer m.removePending(conn)
			m.handshakeAndRoute(conn)
		})
	}
}

// addPending registers a new connection unless there are too many. It refuses once close has begun:
// close would not see the connection, and would wait for its goroutine.
func (m *mux) addPending(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	host, fromHost := endpoint.HostOf(conn.RemoteAddr()), 0
	for _, other := range m.pending {
		if other == host {
			fromHost++
		}
	}
	if m.ctx.Err() != nil || fromHost >= pendingMax || len(m.pending) >= pendingAllMax {
		return false
	}
	m.pending[conn] = host
	return true
}

func (m *mux) removePending(conn net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pending, conn)
}

// handshakeAndRoute does the handshake and passes the connection to its protocol's listener. It
// closes the connection if either fails.
func (m *mux) handshakeAndRoute(raw net.Conn) {
	conn, proto, err := m.handshake(raw)
	if e, ok := conn.(*enrolConn); err == nil && ok {
		m.enrol(e)
		return
	}
	if err == nil {
		err = m.routes[proto].put(m.ctx, conn, preambleTimeout)
	}
	if err != nil {
		if !hungUp(err) {
			m.warn("connection closed", "peer", raw.RemoteAddr(), "err", err)
		}
		if _, ok := errors.AsType[*repliedError](err); ok {
			drainInput(raw)
		}
		endpoint.Drop(conn)
	}
}

// hungUp reports whether the peer closed the connection during the handshake. Short commands often
// do that when they exit. The log is rate-limited, so logging it could hide real refusals.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// enrol serves a machine that has no certificate yet, and closes its connection.
func (m *mux) enrol(conn *enrolConn) {
	if err := m.enrolment.serve(m.ctx, conn); err != nil {
		m.warn("enrolment of a new machine failed", "peer", conn.raw.RemoteAddr(), "err", err)
	}
	drainInput(conn.raw)
	endpoint.Drop(conn)
}

// handshake does the listener's half of the handshake, TLS first. If it fails, it
// returns the connection that the caller has to close together with the error.
func (m *mux) handshake(raw net.Conn) (net.Conn, Protocol, error) {
	if err := raw.SetDeadline(time.Now().Add(preambleTimeout)); err != nil {
		return raw, 0, err
	}
	conn, peer, err := m.startTLS(raw)
	if err != nil {
		return raw, 0, err
	}
	check := func(p Protocol) (byte, error) { return m.checkProtocol(p, peer) }
	_, enrols := conn.(*enrolConn)
	if enrols {
		check = m.checkEnrolProtocol
	}
	var g *peerConn
	proto, err := serverPreamble(conn, func(p Protocol) (byte, error) {
		status, err := check(p)
		if err != nil || enrols {
			return status, err
		}
		if m.checkUser != nil {
			if err := m.checkUser(conn); err != nil {
				return statusUser, err
			}
		}
		if g, err = m.peers.add(conn, peer, p); err != nil {
			return statusBusy, err
		}
		g.tcp, _ = raw.(*net.TCPConn)
		return statusOK, nil
	})
	if g != nil {
		conn = g
	}
	if errors.Is(err, errSpeaksTLS) {
		err = refuseWith(raw, statusPlain, err)
	}
	if err == nil && !enrols { // an enrolment keeps its deadline
		err = raw.SetDeadline(time.Time{})
	}
	if tcp, ok := raw.(*net.TCPConn); ok && err == nil {
		err = tune(tcp, proto)
	}
	return conn, proto, err
}

// checkProtocol reports whether this port serves a protocol, and whether peer's certificate allows
// it.
func (m *mux) checkProtocol(p Protocol, peer *pki.Peer) (status byte, err error) {
	if r := m.routes[p]; r == nil || r.isClosed() {
		return statusProtocol, fmt.Errorf("the peer asks for %s, which this port does not serve: %w", p, fs.ErrNotSupported)
	}
	switch err := m.revoked.check(peer); {
	case errors.Is(err, errRetired):
		return statusRetired, err
	case errors.Is(err, pki.ErrUnknown):
		return statusUnknown, err
	case err != nil:
		return statusRevoked, err
	}
	if err := maySpeak(peer, p); err != nil {
		return statusRole, err
	}
	return statusOK, nil
}

// checkEnrolProtocol is checkProtocol for a peer without a certificate: it may only enrol.
func (m *mux) checkEnrolProtocol(p Protocol) (status byte, err error) {
	if p != ProtocolEnrol {
		return statusRole, fmt.Errorf("the peer asks for %s without a certificate: %w", p, fs.ErrPermission)
	}
	if m.enrolment == nil {
		return statusProtocol, fmt.Errorf("the peer asks to enrol, which this port does not serve: %w", fs.ErrNotSupported)
	}
	return statusOK, nil
}

// warn logs a warning: one a second on average, and none while the mux is closing.
func (m *mux) warn(msg string, args ...any) {
	if m.ctx.Err() == nil && m.logLimit.Allow() {
		m.log.Warn(msg, args...)
	}
}

// route is the net.Listener of one protocol. The mux puts connections into it.
type route struct {
	addr   net.Addr
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func (r *route) Accept() (net.Conn, error) {
	if r.isClosed() {
		return nil, net.ErrClosed
	}
	select {
	case c := <-r.conns:
		return c, nil
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close stops accepting this protocol. The port stays open for the others, and accepted connections
// stay open.
func (r *route) Close() error {
	r.once.Do(func() { close(r.closed) })
	for {
		select {
		case c := <-r.conns:
			endpoint.Drop(c)
		default:
			return nil
		}
	}
}

func (r *route) Addr() net.Addr { return r.addr }

func (r *route) isClosed() bool {
	select {
	case <-r.closed:
		return true
	default:
		return false
	}
}

// put queues conn for Accept. If the route is closed at the same moment, put may queue the
// connection after close has emptied the queue; so it checks again afterwards.
func (r *route) put(ctx context.Context, conn net.Conn, wait time.Duration) error {
	select {
	case r.conns <- conn:
		if r.isClosed() {
			_ = r.Close() // never fails
		}
		return nil
	case <-r.closed:
		return net.ErrClosed
	case <-ctx.Done():
		return net.ErrClosed
	case <-time.After(wait):
		stuck := errors.New("this protocol's server does not accept its connections; it is overloaded or stuck")
		return errors.Join(stuck, fs.ErrTimeout)
	}
}

// errOtherUser refuses the other users of this machine. Without TLS every caller acts as root, so
// they could read and change everybody's files.
var errOtherUser = fmt.Errorf("without TLS this node serves only root and the user who runs it: %w", fs.ErrPermission)

// checkLocalUser accepts connections of root and of the user who runs this process. It asks the
// kernel about every connection, whatever its addresses are: Linux lets any user
// connect to 127.0.0.1 from another address of the machine.
func checkLocalUser(conn net.Conn) error {
	uid, err := sockowner.Of(conn.(*net.TCPConn)) // always so for a listener on "tcp"
	if err != nil {
		return fmt.Errorf("%w: %w", err, errOtherUser)
	}
	if !endpoint.IsOwnUser(uid) {
		return fmt.Errorf("the connection belongs to user %d: %w", uid, errOtherUser)
	}
	return nil
}
