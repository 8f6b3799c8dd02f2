package nodeset

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
)

// network has real blobrpc servers and clients on simulated machines, in fake time.
type network struct {
	t     *testing.T
	nodes []fs.NodeInfo
	over  chan struct{} // closed at the end of the test

	mu       sync.Mutex // guards the machines
	machines map[fs.NodeID]*machine
	severed  func(from, to fs.NodeID) bool // packets are dropped
}

// machine is a node or a writer.
type machine struct {
	rate          int // bytes per second of its link, in each direction
	sent          int
	outAt, inAt   time.Time // when the link is free
	conns         []net.Conn
	dead, isOlder bool
	faults        fs.Faults

	store    *memstore.Store
	listener *bufconn.Listener
	serving  sync.Once
}

const (
	linkRate  = 10 << 20
	blobBytes = 512<<10 + 1000
	// transfer is how long a blob takes on one link.
	transfer = blobBytes * time.Second / linkRate
)

// simulateNetwork runs a test with n nodes a, b, c, …
func simulateNetwork(t *testing.T, n int, test func(*network)) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{t: t, over: make(chan struct{}), machines: map[fs.NodeID]*machine{},
			severed: func(_, _ fs.NodeID) bool { return false }}
		for i := range n {
			id := fs.NodeID('a' + rune(i))
			w.nodes = append(w.nodes, fs.NodeInfo{ID: id, Addr: string(id), State: fs.NodeAlive})
			w.machines[id] = &machine{rate: linkRate, store: memstore.New(memstore.Config{Node: id}),
				listener: bufconn.Listen(64 << 10)}
		}
		t.Cleanup(func() { time.Sleep(time.Hour) }) // until the last packets have arrived
		defer close(w.over)
		test(w)
	})
}

// serve starts the server of a node.
func (w *network) serve(id fs.NodeID, m *machine) {
	g := grpc.NewServer(grpc.ForceServerCodecV2(blobrpc.Codec()), grpc.InitialWindowSize(64<<10),
		grpc.InitialConnWindowSize(blobrpc.ConnWindowBytes))
	s := blobrpc.NewServer(m.store, blobrpc.ServerConfig{Node: id})
	s.Register(g)
	if !m.isOlder {
		s.RegisterChain(g, blobrpc.ChainConfig{Faults: m.faults,
			Member: func(to fs.NodeID) (*blobrpc.Client, error) { return w.dial(id, to) }})
	}
	go func() { _ = g.Serve(m.listener) }() // until Stop
	go func() { <-w.over; g.Stop() }()
}

func (w *network) dial(from, to fs.NodeID) (*blobrpc.Client, error) {
	conn, err := grpc.NewClient("passthrough:///"+string(to), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(blobrpc.StreamWindowBytes), grpc.WithInitialConnWindowSize(blobrpc.ConnWindowBytes),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return w.connect(ctx, from, to) }))
	if err != nil {
		return nil, err
	}
	go func() { <-w.over; _ = conn.Close() }() // nothing is left to send
	return blobrpc.NewClient(conn, to), nil
}

func (w *network) connect(ctx context.Context, from, to fs.NodeID) (net.Conn, error) {
	w.mu.Lock()
	a, b := w.machines[from], w.machines[to]
	w.mu.Unlock()
	b.serving.Do(func() { w.serve(to, b) })
	conn, err := b.listener.DialContext(ctx)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.dead || b.dead {
		return nil, errors.Join(errLost, conn.Close())
	}
	a.conns, b.conns = append(a.conns, conn), append(b.conns, conn)
	return &wire{conn, w, from, to}, nil
}

// wire is the client's end of a connection. It delays the bytes in both directions.
type wire struct {
	net.Conn
	w        *network
	from, to fs.NodeID
}

func (c *wire) Write(p []byte) (int, error) {
	for packet := range slices.Chunk(p, 16<<10) {
		if !c.w.carry(c.from, c.to, len(packet)) {
			continue
		}
		if _, err := c.Conn.Write(packet); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (c *wire) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p[:min(len(p), 16<<10)])
		if err != nil || c.w.carry(c.to, c.from, n) {
			return n, err
		}
	}
}

// carry waits as long as a packet takes, and reports whether it arrives.
func (w *network) carry(from, to fs.NodeID, bytes int) bool {
	w.mu.Lock()
	a, b, lost := w.machines[from], w.machines[to], w.severed(from, to)
	occupy := func(freeAt *time.Time, rate int) time.Duration {
		wait := max(time.Until(*freeAt), 0) + time.Duration(bytes)*time.Second/time.Duration(rate)
		*freeAt = time.Now().Add(wait)
		return wait
	}
	var wait time.Duration
	if a.sent += bytes; bytes > 1<<10 { // short messages do not queue
		wait = max(occupy(&a.outAt, a.rate), occupy(&b.inAt, b.rate))
	}
	w.mu.Unlock()
	time.Sleep(wait)
	return !lost
}

// kill closes the connections of a node, and refuses new ones.
func (w *network) kill(id fs.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machines[id].dead = true
	for _, conn := range w.machines[id].conns {
		_ = conn.Close() // never fails
	}
}

// sever drops the packets between a node and the machines for which from returns true.
func (w *network) sever(id fs.NodeID, from func(fs.NodeID) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.severed = func(a, b fs.NodeID) bool { return a == id && from(b) || b == id && from(a) }
}

// copiesSent returns how many blobs a machine has sent, rounded.
func (w *network) copiesSent(id fs.NodeID) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return (w.machines[id].sent + blobBytes/2) / blobBytes
}

// writer is a Set on a machine of its own. It asks the nodes in the order a, b, c, …
type writer struct {
	*Set
	*machine
	w       *network
	id      fs.NodeID
	session fs.SessionID
	blobs   atomic.Uint64
}

func (w *network) writer(session fs.SessionID) *writer {
	x := &writer{w: w, machine: &machine{rate: linkRate}, id: fs.NodeID(fmt.Sprint("writer", session)), session: session}
	w.mu.Lock()
	w.machines[x.id] = x.machine
	w.mu.Unlock()
	var err error
	x.Set, err = NewSet(Config{Nodes: func() []fs.NodeInfo { return w.nodes }, Replicas: 3, MinReplicas: two,
		Open:       func(n fs.NodeInfo) (blob.Store, error) { return w.dial(x.id, n.ID) },
		WriteOrder: func(nodes []fs.NodeInfo) []fs.NodeInfo { return nodes }})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = x.Close() }) // never fails
	return x
}

var content = blobtest.Bytes(blobBytes, 1)

// stage stages a large blob, and checks that each voter has it. It returns the voters in alphabetical order,
// and how long Stage took.
func (x *writer) stage(ctx context.Context) (voters string, took time.Duration) {
	t := x.w.t
	n := x.blobs.Add(1)
	b, start := blob.New(fs.BlobID{Session: x.session, Counter: n}, content), time.Now()
	ids, err := x.Stage(ctx, blob.Tx{ID: fs.TxID{Session: x.session, Seq: n}, Epoch: 1}, b)
	if err != nil {
		t.Errorf("after %v: %v", time.Since(start), err)
	}
	slices.Sort(ids)
	for _, id := range ids {
		voters += string(id)
		x.w.mu.Lock()
		store := x.w.machines[id].store
		x.w.mu.Unlock()
		if r, err := store.Get(ctx, new(b.Info(nil)), 0, blobBytes); err != nil || !slices.Equal(r.Data, content) {
			t.Errorf("%s has voted, but does not have the blob: %v", id, err)
		}
	}
	return voters, time.Since(start)
}
