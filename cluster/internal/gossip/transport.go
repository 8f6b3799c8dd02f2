package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/cluster/internal/endpoint"
	"dfs/fs"
)

// gossipNet is memberlist's transport with the plaintext policy and limits added. All sockets of
// gossip are opened here.
type gossipNet struct {
	*memberlist.NetTransport
	plaintext endpoint.PlaintextPolicy
	ctx       context.Context // no more dials after it has ended
	// isForeign reports whether nothing may be sent to an address; see table.sawForeign. It may be
	// nil.
	isForeign func(addr string) bool

	log     *log.Logger // memberlist's logger, which limits its rate
	streams chan net.Conn
	slots   chan struct{}      // one element per open stream
	refuse  context.CancelFunc // makes forwardStreams close new streams
	stop    context.CancelFunc // ends forwardStreams
	done    sync.WaitGroup
}

// Limits for what another node may send as gossip. memberlist's decoder has none. A packet cannot
// exceed 64 KiB.
const (
	gossipStreamMax  = 2 << 20 // bytes of a stream, which carries up to 1 KiB per node
	gossipStreamsMax = 32      // open streams; memberlist closes them after seconds
)

var _ memberlist.NodeAwareTransport = (*gossipNet)(nil)

// gossipPortAttempts is how often a free port is chosen. A port that is free for TCP may be in use
// for UDP.
const gossipPortAttempts = 10

// openGossip listens on an ip:port for TCP and UDP until Shutdown. It makes no new connections
// after ctx has ended.
func openGossip(ctx context.Context, bind netip.AddrPort, exp endpoint.PlaintextPolicy, log *log.Logger) (*gossipNet, error) {
	if err := exp.Check(bind.String()); err != nil {
		return nil, endpoint.ListenError(err, bind.String(), "--gossip")
	}
	attempts := 1
	if bind.Port() == 0 {
		attempts = gossipPortAttempts
	}
	var err error
	for range attempts {
		var nt *memberlist.NetTransport
		nt, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{bind.Addr().String()}, BindPort: int(bind.Port()), Logger: log,
		})
		if err == nil {
			return newGossipNet(ctx, nt, exp, log), nil
		}
	}
	return nil, endpoint.ListenError(cmp.Or(probeGossipPorts(ctx, bind), err), bind.String(), "--gossip")
}

func newGossipNet(ctx context.Context, nt *memberlist.NetTransport, exp endpoint.PlaintextPolicy, log *log.Logger) *gossipNet {
	life, stop := context.WithCancel(context.Background())
	open, refuse := context.WithCancel(life)
	g := &gossipNet{NetTransport: nt, plaintext: exp, ctx: ctx, log: log, refuse: refuse, stop: stop,
		streams: make(chan net.Conn), slots: make(chan struct{}, gossipStreamsMax)}
	g.done.Go(func() { g.forwardStreams(life, open) })
	return g
}

func (g *gossipNet) StreamCh() <-chan net.Conn { return g.streams }

// Shutdown implements memberlist.Transport. NetTransport.Shutdown waits for its accepting
// goroutine, which may itself wait until its last stream is received. So forwardStreams must run
// until NetTransport has shut down.
func (g *gossipNet) Shutdown() error {
	g.refuse()
	err := g.NetTransport.Shutdown()
	g.stop()
	g.done.Wait()
	return err
}

// forwardStreams passes accepted streams on to memberlist until life ends. Once open has ended, it
// closes them instead.
func (g *gossipNet) forwardStreams(life, open context.Context) {
	for {
		select {
		case conn := <-g.NetTransport.StreamCh():
			g.forwardStream(open, conn)
		case <-life.Done():
			return
		}
	}
}

func (g *gossipNet) forwardStream(ctx context.Context, conn net.Conn) {
	select {
	case g.slots <- struct{}{}:
	default:
		g.log.Printf("[WARN] memberlist: stream from %s refused: %d streams are open already",
			conn.RemoteAddr(), gossipStreamsMax)
		endpoint.Drop(conn)
		return
	}
	bounded := &gossipStream{Conn: conn, left: gossipStreamMax, freeSlot: sync.OnceFunc(func() { <-g.slots })}
	select {
	case g.streams <- bounded:
	case <-ctx.Done():
		endpoint.Drop(bounded)
	}
}

// gossipStream is a stream that fails after gossipStreamMax bytes.
type gossipStream struct {
	net.Conn
	left     int // bytes that may still be read; used by one goroutine
	freeSlot func()
}

func (s *gossipStream) Read(p []byte) (int, error) {
	if s.left <= 0 {
		return 0, fmt.Errorf("a gossip stream has more than %d bytes: %w", gossipStreamMax, fs.ErrTooLarge)
	}
	n, err := s.Conn.Read(p[:min(len(p), s.left)])
	s.left -= n
	return n, err
}

func (s *gossipStream) Close() error {
	s.freeSlot()
	return s.Conn.Close()
}

// probeGossipPorts opens and closes the sockets that memberlist could not open, to get the errno that
// memberlist's error hides. It must not run before memberlist's attempt: a child process that is
// starting would keep the ports in use after they are closed.
func probeGossipPorts(ctx context.Context, bind netip.AddrPort) error {
	var lc net.ListenConfig
	tcp, err := lc.Listen(ctx, "tcp", bind.String())
	if err != nil {
		return err
	}
	defer tcp.Close() // no connection was accepted
	udp, err := lc.ListenPacket(ctx, "udp", bind.String())
	if err != nil {
		return err
	}
	return udp.Close()
}

func (g *gossipNet) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return g.DialTimeout(a.Addr, timeout)
}

func (g *gossipNet) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if g.isForeign != nil && g.isForeign(addr) {
		return nil, fmt.Errorf("dial %s: %w", addr, fs.ErrWrongCluster)
	}
	d := net.Dialer{Timeout: timeout, Control: g.plaintext.Control}
	return d.DialContext(g.ctx, "tcp", addr)
}

func (g *gossipNet) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return g.WriteTo(b, a.Addr)
}

func (g *gossipNet) WriteTo(b []byte, addr string) (time.Time, error) {
	if err := g.plaintext.Check(addr); err != nil {
		return time.Time{}, err
	}
	if g.isForeign != nil && g.isForeign(addr) {
		return time.Now(), nil // like a lost packet; after an error memberlist would not suspect the member
	}
	return g.NetTransport.WriteTo(b, addr)
}

// resolveBind resolves the operator's host:port to ip:port.
func resolveBind(ctx context.Context, hostport string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip address %q is not HOST:PORT (%v): %w", hostport, err, fs.ErrInvalid)
	}
	n, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip address %q: %w: %w", hostport, err, fs.ErrInvalid)
	}
	host = cmp.Or(host, "0.0.0.0")
	ips, err := endpoint.Names.Lookup(ctx, host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip address %q: %w: %w", hostport, err, fs.ErrInvalid)
	}
	return netip.AddrPortFrom(ips[0], uint16(n)), nil
}
