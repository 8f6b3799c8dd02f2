package consensus

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"dfs/fs"
	"dfs/raftmeta/hclogger"
)

// Transport is Raft's network transport. In addition, each connection begins with the id of the server
// that it is meant for, and other servers refuse it.
//
// Raft's own messages contain only their sender. So a node whose disk was replaced, and that returns
// at its old address, would accept messages for the lost server and reply in its place. But it has
// forgotten how that server voted. Its server id is a new one, because its metadata directory is
// (serverid.go).
//
// Close closes all connections. Raft waits for its messages when it is shut down, and need not wait
// for a server that does not reply.
type Transport struct {
	*raft.NetworkTransport
	layer *namedLayer
}

const (
	// TransportTimeout limits sending a small message (see pacedConn), and receiving the first bytes
	// of a connection.
	TransportTimeout = 5 * time.Second
	messageTimeout   = 30 * time.Second // for receiving one message, from its first byte to its last
	snapshotSilence  = 30 * time.Second // between two received bytes of a snapshot
)

// NewTransport returns a Transport over a stream layer. It refuses all connections until ServeAs is
// called. logger may be nil.
func NewTransport(layer raft.StreamLayer, logger *slog.Logger) *Transport {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	limited := func() *slog.Logger { return slog.New(limitedHandler{logger.Handler(), rate.NewLimiter(1, 20)}) }
	named := &namedLayer{StreamLayer: layer, log: limited(),
		messageTimeout: messageTimeout, snapshotSilence: snapshotSilence, conns: map[net.Conn]struct{}{}}
	return &Transport{layer: named, NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          named,
		MaxPool:         4,
		MaxRPCsInFlight: 16,
		Timeout:         TransportTimeout,
		Logger:          hclogger.New(limited(), "raft-net"),
	})}
}

// Close implements raft.WithClose.
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.layer.closeConns()
	return err
}

// IsFormerMember reports whether another node has tried to reach this one with an older server id. So
// an existing cluster knows this node from before its metadata directory was lost.
func (t *Transport) IsFormerMember() bool { return t.layer.formerMember.Load() }

// ServeAs implements Addressed.
func (t *Transport) ServeAs(id raft.ServerID) { t.layer.self.Store(&id) }

// AddressOf implements Addressed.
func (t *Transport) AddressOf(id raft.ServerID, at raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + at
}

// namedLayer dials addresses of the form id@host:port, and sends the id first on each connection.
type namedLayer struct {
	raft.StreamLayer
	self atomic.Pointer[raft.ServerID] // nil: not known yet
	log  *slog.Logger                  // with limitedHandler

	formerMember atomic.Bool

	messageTimeout, snapshotSilence time.Duration

	mu     sync.Mutex
	conns  map[net.Conn]struct{} // open ones
	closed bool
}

// Dial implements raft.StreamLayer.
func (l *namedLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	at := strings.LastIndexByte(string(address), '@')
	if at < 1 || at > serverIDMax {
		return nil, fmt.Errorf("dial %q: it contains no server id: %w", address, fs.ErrInvalid)
	}
	inner, err := l.StreamLayer.Dial(address[at+1:], timeout)
	if err != nil {
		return nil, err
	}
	conn, err := l.keep(inner, true)
	if err == nil {
		err = conn.SetWriteDeadline(time.Now().Add(TransportTimeout))
	}
	if err == nil {
		_, err = conn.Write(append([]byte{byte(at)}, address[:at]...))
	}
	if err == nil {
		err = conn.SetWriteDeadline(time.Time{})
	}
	if err != nil {
		_ = conn.Close() // err is what matters
		return nil, err
	}
	return &pacedConn{Conn: conn}, nil
}

// Accept implements raft.StreamLayer. It does not wait for the server id; the first Read does.
func (l *namedLayer) Accept() (net.Conn, error) {
	conn, err := l.StreamLayer.Accept()
	if err != nil {
		return nil, err
	}
	return l.keep(conn, false)
}

// keep adds a connection to conns. It returns the connection also with an error.
func (l *namedLayer) keep(inner net.Conn, dialled bool) (*namedConn, error) {
	conn := &namedConn{Conn: inner, layer: l, dialled: dialled}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return conn, fmt.Errorf("the transport: %w", errors.Join(fs.ErrClosed, inner.Close()))
	}
	l.conns[inner] = struct{}{}
	return conn, nil
}

func (l *namedLayer) closeConns() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for conn := range l.conns {
		_ = conn.Close() // no message on it matters any more
	}
	clear(l.conns)
}

// namedConn is a connection of a namedLayer. On an accepted connection, the first Read checks the
// server id. All reads check that messages are within rpcLimit and arrive in time. Only one goroutine
// calls Read.
type namedConn struct {
	net.Conn
	layer   *namedLayer
	dialled bool
	checked bool
	limit   rpcLimit
	message uint64    // the number of the message that until belongs to
	until   time.Time // when the message must be complete; zero between messages
}

func (c *namedConn) Read(p []byte) (int, error) {
	if c.dialled {
		return c.Conn.Read(p)
	}
	n, err := c.read(p)
	if err != nil && !isEnd(err) {
		c.layer.log.Warn("Raft connection closed", "peer", c.RemoteAddr(), "err", err)
	}
	return n, err
}

func (c *namedConn) read(p []byte) (int, error) {
	if !c.checked {
		if err := c.check(); err != nil {
			return 0, err
		}
		c.checked = true
	}
	if err := c.SetReadDeadline(c.deadline()); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return 0, fmt.Errorf("a message is incomplete: %w: %w", err, fs.ErrTimeout)
	}
	if bad := c.limit.feed(p[:n]); bad != nil {
		return 0, bad
	}
	return n, err
}

// deadline returns the time until which the next byte must arrive.
func (c *namedConn) deadline() time.Time {
	switch {
	case c.limit.idle():
		c.until = time.Time{}
	case c.limit.state == rpcData: // a snapshot may take long, because it is written to the disk
		c.until = time.Now().Add(c.layer.snapshotSilence)
	case c.until.IsZero() || c.message != c.limit.begun:
		c.message, c.until = c.limit.begun, time.Now().Add(c.layer.messageTimeout)
	}
	return c.until
}

// isEnd reports whether an error only means that the connection has ended.
func isEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET)
}

// Close implements net.Conn.
func (c *namedConn) Close() error {
	c.layer.mu.Lock()
	delete(c.layer.conns, c.Conn)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}

func (c *namedConn) check() error {
	if err := c.SetReadDeadline(time.Now().Add(TransportTimeout)); err != nil {
		return err
	}
	length := make([]byte, 1)
	if _, err := io.ReadFull(c.Conn, length); err != nil {
		return err
	}
	name := make([]byte, length[0])
	if _, err := io.ReadFull(c.Conn, name); err != nil {
		return err
	}
	self := c.layer.self.Load()
	if self == nil {
		return fmt.Errorf("a connection from %s arrived before this node was open: %w", c.RemoteAddr(), fs.ErrUnavailable)
	}
	if string(name) != string(*self) {
		if NodeOf(raft.ServerID(name)) == NodeOf(*self) {
			c.layer.formerMember.Store(true)
		}
		return fmt.Errorf("a connection from %s is meant for server %s, this is %s: %w", c.RemoteAddr(), name, *self,
			fs.ErrInvalid)
	}
	return c.SetReadDeadline(time.Time{})
}
