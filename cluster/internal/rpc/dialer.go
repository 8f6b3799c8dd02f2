package rpc

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/fs"
)

const (
	// ConnectTimeout limits how long a caller waits for a connection, from the name lookup to the reply to
	// the preamble. A slower lookup goes on, and serves the next attempt.
	ConnectTimeout = 2 * time.Second
	// slowHandshakeMax limits a handshake for which no caller waits; see cluster/DESIGN.md.
	slowHandshakeMax = 20 * time.Second
)

type DialerConfig struct {
	// Insecure allows plaintext connections to other machines.
	Insecure bool
	// TLS holds this process's certificate and the authority that must have signed the nodes'
	// certificates. Nil means plaintext.
	TLS    *pki.Credentials
	Faults fs.Faults    // step "dial:HOST:PORT": an error makes that connection fail
	Log    *slog.Logger // nil: no logging
}

// Dialer makes all connections from this process to nodes. Mounts have only a Dialer; nodes have
// one as part of their [Transport]. All methods may be called from any goroutine.
type Dialer struct {
	plaintext endpoint.PlaintextPolicy
	listeners *endpoint.Listeners
	tls       *pki.Credentials // nil: plaintext
	revoked   *revoked
	isNode    bool // revoked follows the replicated state, and not a file
	faults    fs.Faults
	log       *slog.Logger
	cluster   atomic.Pointer[string] // see SetCluster; nil before
	received  atomic.Uint64          // bytes
	verdicts  verdicts

	mu       sync.Mutex
	closed   bool
	clients  map[string]*nodeClient           // by address
	open     map[string]map[*dialled]struct{} // open connections of all protocols, by address
	breaks   map[string]uint64                // how often Break was called, by address
	retiring sync.WaitGroup                   // retire calls that are running
}

// NewDialer returns a Dialer. The caller has to close it.
func NewDialer(cfg DialerConfig) *Dialer {
	plaintext := endpoint.PlaintextPolicy{Insecure: cfg.Insecure || cfg.TLS != nil}
	return &Dialer{
		plaintext: plaintext, listeners: plaintext.ClientListeners(), tls: cfg.TLS, faults: cfg.Faults,
		log: endpoint.Logger(cfg.Log), clients: make(map[string]*nodeClient), open: make(map[string]map[*dialled]struct{}),
		breaks: make(map[string]uint64), revoked: newRevoked(),
	}
}

// Received returns how many bytes have arrived on all connections of d.
func (d *Dialer) Received() uint64 { return d.received.Load() }

// dial connects to addr (host:port) for one protocol. The error is fs.ErrUnavailable if nothing
// responds, fs.ErrNotSupported or errNotDFS if the other side is unsuitable, and fs.ErrPermission if
// plaintext is not allowed or a certificate is refused.
func (d *Dialer) dial(ctx context.Context, proto Protocol, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()
	return d.dialUntilDeadline(ctx, proto, addr)
}

// dialUntilDeadline is like dial, but the handshake may last until the deadline of ctx, which must
// have one. The TCP connect is still limited to ConnectTimeout: the kernel retransmits SYN packets
// with exponential backoff, so a new connect reaches a rebooted node sooner than an old one.
func (d *Dialer) dialUntilDeadline(ctx context.Context, proto Protocol, addr string) (net.Conn, error) {
	var own *x509.Certificate
	if d.tls != nil {
		// If the certificate is renewed during the handshake, own is the older one. The connection
		// then retires too early, which does no harm.
		own = d.tls.Leaf()
	}
	conn, err := d.connect(ctx, proto, addr, own)
	if own != nil && !errors.Is(ctx.Err(), context.Canceled) {
		d.verdicts.note(addr, own, err)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to node at %s: %w", addr, unavailable(err))
	}
	return conn, nil
}

func (d *Dialer) connect(ctx context.Context, proto Protocol, addr string, own *x509.Certificate) (net.Conn, error) {
	d.mu.Lock()
	breaks := d.breaks[addr]
	d.mu.Unlock()
	if err := d.faults.At("dial:" + addr); err != nil {
		return nil, err
	}
	conn, err := endpoint.Names.Dial(ctx, &net.Dialer{Timeout: ConnectTimeout, Control: d.plaintext.Control}, addr)
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn) // always so for the network "tcp"
	shaken, err := d.handshake(ctx, tcp, proto)
	if err != nil {
		endpoint.Drop(tcp)
		return nil, err
	}
	c := &dialled{Conn: shaken, raw: tcp, addr: addr, proto: proto, owner: d}
	var retireAt time.Time
	if s, ok := shaken.(*tlsConn); ok {
		retireAt = retireTime(own, s.peer.Leaf)
	}
	if err := d.track(c, retireAt, breaks); err != nil {
		endpoint.Drop(shaken)
		return nil, err
	}
	return c, nil
}

// handshake sets the socket's options and does the dialler's half of the handshake: TLS, if
// configured, and the preamble.
func (d *Dialer) handshake(ctx context.Context, raw *net.TCPConn, proto Protocol) (net.Conn, error) {
	if err := tune(raw, proto); err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline() // there always is one
	if err := raw.SetDeadline(deadline); err != nil {
		return nil, fmt.Errorf("set deadline: %w", err)
	}
	// do not wait for the deadline when the caller cancels
	stop := context.AfterFunc(ctx, func() { endpoint.Drop(raw) })
	defer stop()
	conn, err := d.startTLS(ctx, raw)
	if err != nil {
		return nil, err
	}
	err = explainTLSAlert(clientPreamble(conn, proto))
	if err == nil { // the preamble has no secret, and a node's own refusal says more
		err = d.listeners.Check(ctx, raw)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err != nil {
		endpoint.Drop(conn)
		return nil, err
	}
	return conn, nil
}

// unavailable marks err as fs.ErrUnavailable, unless it is one that a retry cannot fix.
func unavailable(err error) error {
	for _, lasting := range []error{fs.ErrPermission, fs.ErrNotSupported, fs.ErrInvalid, fs.ErrClosed, errNotDFS} {
		if errors.Is(err, lasting) {
			return err
		}
	}
	return &networkError{err}
}

// networkError is an fs.ErrUnavailable that prints only its cause, to keep messages short.
type networkError struct{ cause error }

func (e *networkError) Error() string   { return e.cause.Error() }
func (e *networkError) Unwrap() []error { return []error{e.cause, fs.ErrUnavailable} }

// Break closes all connections to addr, so that in-flight calls fail at once instead of at their
// deadlines. Clients stay valid and reconnect at the next call. Break is for nodes that gossip has
// declared dead: a hung process keeps its connections open. A connection that is being made fails
// at the end of its handshake.
func (d *Dialer) Break(addr string) {
	d.mu.Lock()
	d.breaks[addr]++
	conns := slices.Collect(maps.Keys(d.open[addr]))
	d.mu.Unlock()
	for _, c := range conns {
		endpoint.Drop(c.raw) // closing the TLS connection could block, because a hung process reads nothing
	}
}

// Close closes all clients and connections. Later calls fail with fs.ErrClosed.
func (d *Dialer) Close() error {
	d.mu.Lock()
	d.closed = true
	clients := d.clients
	d.clients = make(map[string]*nodeClient)
	var conns []*dialled
	for _, set := range d.open {
		conns = slices.AppendSeq(conns, maps.Keys(set))
	}
	d.mu.Unlock()
	var errs []error
	for addr, c := range clients {
		if err := c.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close client of %s: %w", addr, err))
		}
	}
	for _, c := range conns {
		endpoint.Drop(c)
	}
	d.retiring.Wait()
	return errors.Join(errs...)
}

// track registers an open connection, and schedules its retirement at retireAt. breaks is the count
// of Break calls from before the connection was made.
func (d *Dialer) track(c *dialled, retireAt time.Time, breaks uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return fmt.Errorf("dialer: %w", fs.ErrClosed)
	}
	if d.breaks[c.addr] != breaks {
		return errors.New("the node was declared dead meanwhile")
	}
	if d.open[c.addr] == nil {
		d.open[c.addr] = make(map[*dialled]struct{})
	}
	d.open[c.addr][c] = struct{}{}
	d.scheduleRetirement(c, retireAt)
	return nil
}

func (d *Dialer) untrack(c *dialled) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.open[c.addr], c)
	if len(d.open[c.addr]) == 0 {
		delete(d.open, c.addr)
	}
}

// dialled is a connection that its Dialer can find and close.
type dialled struct {
	net.Conn
	raw    *net.TCPConn // the TCP connection below Conn, or Conn itself
	addr   string
	proto  Protocol
	owner  *Dialer
	retire *time.Timer // nil: the connection is not replaced before its certificates expire
	// retired is set when a connection for direct calls is to be replaced; its client then closes
	// it.
	retired atomic.Bool
	client  atomic.Pointer[grpc.ClientConn] // the gRPC client that uses the connection; nil for other protocols
}

func (c *dialled) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.owner.received.Add(uint64(n))
	return n, err
}

func (c *dialled) Close() error {
	if c.retire != nil {
		c.retire.Stop()
	}
	c.owner.untrack(c)
	return c.Conn.Close()
}
