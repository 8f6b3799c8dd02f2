// Package gossip tells which nodes are alive and how loaded they are. A [Ring] runs hashicorp/memberlist, spreads a
// report about this node, and keeps a table of the reports of the others. Gossip only informs: Raft decides who is
// a member. See cluster/DESIGN.md.
package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/rpc"
	"dfs/fs"
	"dfs/fs/broadcast"
)

// Timing of the gossip. A dead node is detected within three to five seconds. A machine with two
// busy cores may reply to a probe up to two seconds late without being declared dead.
const (
	reportInterval = time.Second            // between two reports of a node, with up to reportsMax nodes
	roundInterval  = 200 * time.Millisecond // between two rounds of gossip
	roundNodes     = 4                      // number of random members that get each round
	leaveTime      = 450 * time.Millisecond // for each of the two last messages: two rounds, because packets get lost
	probeInterval  = 750 * time.Millisecond // for one probe, and its repetition over other members and TCP
	probeTimeout   = 400 * time.Millisecond // until a probe is repeated
	// × probeInterval: silence after the first missed probe until a node is declared dead
	suspicionMult    = 3
	suspicionMaxMult = 2 // × that, as long as no other node confirms the suspicion
	pushPullEvery    = 10 * time.Second
	streamTimeout    = 2 * time.Second
	reclaimAfter     = time.Second // after this, a dead node may return at another address
)

type RingConfig struct {
	Node      fs.NodeID
	Listen    string   // host:port of gossip, TCP and UDP; port 0 chooses a free one
	Advertise string   // host:port under which other nodes reach it; empty means Listen
	Join      []string // host:port of any members; they may start later
	Insecure  bool     // allow plaintext to other machines
	SecretKey []byte   // 16, 24 or 32 bytes: encrypt gossip with AES; nil: plaintext

	Addr    string // host:port of RPC and Raft, as other nodes reach it
	Zone    string
	Version string
	Cluster string // id; empty if the node belongs to no cluster yet, see [Ring.SetCluster]
	Expect  int    // --bootstrap-expect; 0: not a candidate

	Directory string // random identity of the metadata directory

	// These are called once a second and must not block. Nil means zero. They are the fields of
	// Member with these names.
	Load               func() fs.Load
	Applied, Recovered func() uint64
	// Deprecated: Resting is ignored.
	Resting func() bool
	// Dialer, if set, closes its connections to members that are declared dead.
	Dialer *rpc.Dialer
	Log    *slog.Logger // nil: no logging
}

func (c *RingConfig) validate() error {
	check := func(what, value string, limit int) error {
		if len(value) > limit {
			return fmt.Errorf("%s is %d bytes long, at most %d are allowed: %w", what, len(value), limit, fs.ErrInvalid)
		}
		return nil
	}
	err := errors.Join(check("node id", string(c.Node), NodeIDMax), check("address", c.Addr, AddrMax),
		check("zone", c.Zone, zoneMax), check("version", c.Version, versionMax), check("cluster id", c.Cluster, ClusterMax),
		check("directory", c.Directory, DirectoryMax))
	if c.Node == "" {
		err = errors.Join(err, fmt.Errorf("the node has no id: %w", fs.ErrInvalid))
	}
	if _, _, e := net.SplitHostPort(c.Addr); e != nil {
		err = errors.Join(err, fmt.Errorf("address %q is not HOST:PORT: %w", c.Addr, fs.ErrInvalid))
	}
	if c.Expect < 0 || c.Expect > ExpectMax {
		err = errors.Join(err, fmt.Errorf("bootstrap-expect %d is not between 0 and %d: %w", c.Expect, ExpectMax, fs.ErrInvalid))
	}
	if n := len(c.SecretKey); n != 0 && n != 16 && n != 24 && n != 32 {
		err = errors.Join(err, fmt.Errorf("the gossip key is %d bytes long, it must be 16, 24 or 32: %w", n, fs.ErrInvalid))
	}
	return err
}

// Ring is this node's membership in the gossip. It reports this node to the others and keeps a list
// of them. All methods may be called from any goroutine.
type Ring struct {
	cfg    RingConfig
	log    *slog.Logger
	filter *clusterFilter
	table  *table
	list   *memberlist.Memberlist
	gossip string // own advertised host:port

	cancel    context.CancelFunc
	loops     sync.WaitGroup
	reportNow chan struct{} // asks reportLoop for a report at once
	once      sync.Once
	closed    error

	mu      sync.Mutex
	leaving bool
}

// OpenRing starts gossip and returns at once. Members are found in the background, for as long as
// it takes. The errors name the flag to change, like those of [rpc.Listen].
func OpenRing(ctx context.Context, cfg RingConfig) (*Ring, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	log := endpoint.Logger(cfg.Log)
	// ctx is only for opening; life ends with Close
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &Ring{
		cfg: cfg, log: log, table: newTable(), cancel: cancel, reportNow: make(chan struct{}, 1),
		filter: &clusterFilter{self: cfg.Node, cluster: cfg.Cluster, log: log, rejected: make(map[fs.NodeID]Rejection)},
	}
	if err := r.open(ctx, life); err != nil {
		cancel()
		return nil, err
	}
	r.loops.Go(func() { r.reportLoop(life) })
	r.loops.Go(func() { r.joinLoop(life) })
	return r, nil
}

func (r *Ring) open(ctx, life context.Context) error {
	bind, err := resolveBind(ctx, r.cfg.Listen)
	if err != nil {
		return err
	}
	mlog := gossipLogger(r.log)
	transport, err := openGossip(life, bind, endpoint.PlaintextPolicy{Insecure: r.cfg.Insecure || len(r.cfg.SecretKey) > 0}, mlog)
	if err != nil {
		return err
	}
	transport.isForeign = r.table.isForeign
	conf, err := r.memberlistConfig(ctx, bind, transport)
	if err == nil {
		conf.Logger = mlog
		r.list, err = memberlist.Create(conf)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start gossip: %w", err), transport.Shutdown())
	}
	r.gossip = r.list.LocalNode().Address()
	return nil
}

func (r *Ring) memberlistConfig(ctx context.Context, bind netip.AddrPort, transport *gossipNet) (*memberlist.Config, error) {
	port := transport.GetAutoBindPort()
	tell, err := endpoint.Advertised(r.cfg.Advertise, net.TCPAddrFromAddrPort(netip.AddrPortFrom(bind.Addr(), uint16(port))))
	if err != nil {
		return nil, err
	}
	own, err := resolveBind(ctx, tell)
	if err != nil {
		return nil, err
	}
	conf := memberlist.DefaultLANConfig()
	conf.Name = string(r.cfg.Node)
	conf.Label = "dfs-gossip" // memberlist rejects other programs that use the same library
	conf.Transport = transport
	conf.BindAddr, conf.BindPort = bind.Addr().String(), port
	conf.AdvertiseAddr, conf.AdvertisePort = own.Addr().String(), int(own.Port())
	conf.SecretKey = r.cfg.SecretKey
	conf.ProbeInterval, conf.ProbeTimeout = probeInterval, probeTimeout
	conf.SuspicionMult, conf.SuspicionMaxTimeoutMult = suspicionMult, suspicionMaxMult
	conf.AwarenessMaxMultiplier = 4
	conf.GossipInterval, conf.GossipNodes = roundInterval, roundNodes
	conf.PushPullInterval = pushPullEvery
	conf.TCPTimeout = streamTimeout
	conf.DeadNodeReclaimTime = reclaimAfter
	conf.EnableCompression = false // reports are small, and CPU time is scarce
	d := (*delegate)(r)
	conf.Delegate, conf.Events, conf.Alive, conf.Merge, conf.Conflict = d, d, d, d, d
	return conf, nil
}

// Gossip returns the advertised host:port of this node's gossip, for the Join setting of others.
func (r *Ring) Gossip() string { return r.gossip }

// Members returns the nodes seen in the last 24 hours, this one included, ordered by id.
func (r *Ring) Members() []fs.NodeInfo {
	details := r.Details()
	infos := make([]fs.NodeInfo, len(details))
	for i := range details {
		infos[i] = details[i].NodeInfo
	}
	return infos
}

// Details returns the same nodes as Members, with everything that gossip knows about them.
func (r *Ring) Details() []Member {
	members := r.table.list(time.Now())
	for i := range members {
		r.correct(&members[i])
	}
	return members
}

// Member returns what gossip knows about one node, or a zero Member. With many nodes it is much cheaper
// than Details.
func (r *Ring) Member(id fs.NodeID) Member {
	m := r.table.get(id, time.Now())
	r.correct(&m)
	return m
}

// correct ignores rumours that this node is dead.
func (r *Ring) correct(m *Member) {
	if m.ID == r.cfg.Node {
		m.State = fs.NodeAlive
	}
}

// Changed returns a channel that is closed when a member appears, dies, leaves, moves or changes
// its cluster. Changes of load and suspicion do not close it. Call Changed before Members, so that
// no change is missed.
func (r *Ring) Changed() <-chan struct{} { return r.table.watch() }

// Rejected returns the nodes that were not admitted, oldest first: nodes of another cluster, nodes
// whose version this build cannot read, and machines whose node id is already used.
func (r *Ring) Rejected() []Rejection { return r.filter.list() }

// Cluster returns the id of the cluster that this node belongs to, or "" if there is none.
func (r *Ring) Cluster() string { return r.filter.own() }

// SeenCluster returns the id of the cluster that this node belongs to. If there is none, it returns
// the first cluster that the node has met since it started, even if that cluster is silent now. A
// node that has met a cluster joins it and founds none.
func (r *Ring) SeenCluster() string { return r.filter.seen() }

// SetCluster records that this node now belongs to a cluster, and tells the other nodes. It may be
// repeated. A different id than before is fs.ErrWrongCluster.
func (r *Ring) SetCluster(id string) error {
	if err := r.filter.set(id); err != nil {
		return err
	}
	broadcast.Notify(r.reportNow)
	return nil
}

// Close tells the other nodes that this one leaves, and stops gossip. It takes up to a second.
func (r *Ring) Close() error {
	r.once.Do(func() { r.closed = r.close(true) })
	return r.closed
}

// Abandon stops gossip without telling the others. They would take that for news of another process
// that has this node's name. A later Close does nothing.
func (r *Ring) Abandon() error {
	r.once.Do(func() { r.closed = r.close(false) })
	return r.closed
}

func (r *Ring) close(tellOthers bool) error {
	r.cancel()
	r.loops.Wait()
	if tellOthers && !r.alone() {
		r.mu.Lock()
		r.leaving = true
		r.mu.Unlock()
		r.announce(leaveTime)
		_ = r.list.Leave(leaveTime) // an error only says that not all repetitions were sent
	}
	if err := r.list.Shutdown(); err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

func (r *Ring) reportLoop(ctx context.Context) {
	for {
		r.announce(time.Nanosecond)
		select {
		case <-ctx.Done():
			return
		case <-time.After(r.table.reportEvery()):
		case <-r.reportNow:
		}
	}
}

// announce makes a new report about this node, and waits at most wait until gossip has sent it.
func (r *Ring) announce(wait time.Duration) {
	_ = r.list.UpdateNode(wait) // the error says that it has yet to be sent
}

func (r *Ring) report() report {
	r.mu.Lock()
	leaving := r.leaving
	r.mu.Unlock()
	rep := report{
		addr: r.cfg.Addr, zone: r.cfg.Zone, version: r.cfg.Version, cluster: r.filter.own(),
		expect: uint32(r.cfg.Expect), leaving: leaving, nonce: newNonce(), directory: r.cfg.Directory,
	}
	if r.cfg.Load != nil {
		rep.load = r.cfg.Load()
	}
	if r.cfg.Applied != nil {
		rep.applied = r.cfg.Applied()
	}
	if r.cfg.Recovered != nil {
		rep.recovered = r.cfg.Recovered()
	}
	return rep
}
