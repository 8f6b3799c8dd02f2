// Package peers tells a node where the other nodes are, according to gossip, and calls the leader among them.
package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"

	"dfs/cluster"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Peers are the other nodes, as one node sees them. There are none before SetRing. All methods may be called from
// any goroutine.
type Peers struct {
	Self   fs.NodeID
	Zone   string
	Dialer *cluster.Dialer
	Log    *slog.Logger

	ring atomic.Pointer[cluster.Ring]
}

// SetRing is called when gossip has started.
func (p *Peers) SetRing(r *cluster.Ring) { p.ring.Store(r) }

// Ring returns nil before SetRing.
func (p *Peers) Ring() *cluster.Ring { return p.ring.Load() }

// Members returns the nodes that gossip knows, this one included.
func (p *Peers) Members() []fs.NodeInfo {
	if ring := p.Ring(); ring != nil {
		return ring.Members()
	}
	return nil
}

// Member returns what gossip knows about a node, or a zero Member.
func (p *Peers) Member(id fs.NodeID) cluster.Member {
	if ring := p.Ring(); ring != nil {
		return ring.Member(id)
	}
	return cluster.Member{}
}

// WithMetadata returns the addresses of the nodes that have the metadata: those in this node's zone
// first, and otherwise in an order that is different for each node, so that they share the work.
func (p *Peers) WithMetadata() (addrs []string) {
	ring := p.Ring()
	if ring == nil || ring.Cluster() == "" {
		return nil
	}
	peers := slices.DeleteFunc(ring.Details(), func(m cluster.Member) bool {
		return m.ID == p.Self || m.Cluster != ring.Cluster() || m.State != fs.NodeAlive || m.Applied == 0
	})
	for _, m := range sortPeers(peers, p.Self, p.Zone) {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

func sortPeers(peers []cluster.Member, node fs.NodeID, zone string) []cluster.Member {
	rank := func(m *cluster.Member) uint64 {
		r := uint64(crc32.ChecksumIEEE([]byte(node + "\x00" + m.ID)))
		if m.Zone != zone {
			r += 1 << 32 // behind all nodes of this zone
		}
		return r
	}
	slices.SortFunc(peers, func(a, b cluster.Member) int { return cmp.Compare(rank(&a), rank(&b)) })
	return peers
}

// Others returns the RPC addresses of the other live nodes in random order.
func (p *Peers) Others() (addrs []string) {
	for _, m := range p.Members() {
		if m.ID != p.Self && m.State == fs.NodeAlive {
			addrs = append(addrs, m.Addr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// MayLead returns the addresses of the nodes to ask for the leader: live members whose Recovered is at
// least recovered.
func (p *Peers) MayLead(id string, recovered uint64) []string {
	return mayLead(slices.DeleteFunc(p.Ring().Details(), func(m cluster.Member) bool {
		return m.Cluster != id || !m.State.Works() || m.Recovered < recovered
	}))
}

// mayLead returns the addresses of the members with metadata, because no other one can lead. If gossip
// knows none, it returns those of all members. Every storage node looks for the leader regularly. If they
// asked each other, there would be connections between all of them, and the kernel probes each
// connection once a second.
func mayLead(members []cluster.Member) (addrs []string) {
	known := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Applied > 0 })
	for _, m := range members {
		if m.Applied > 0 || !known {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}

// AtLeader calls fn with a client for the cluster with this id. Each call of the client takes at
// most timeout.
func (p *Peers) AtLeader(id string, timeout time.Duration, fn func(*metarpc.Client) error) error {
	return p.AtLeaderOf(p.MayLead(id, 0), timeout, fn)
}

// AtLeaderOf is AtLeader with the addresses at which to look for the leader.
func (p *Peers) AtLeaderOf(addrs []string, timeout time.Duration, fn func(*metarpc.Client) error) (err error) {
	if len(addrs) == 0 {
		return fmt.Errorf("gossip knows no live node of this cluster: %w", fs.ErrUnavailable)
	}
	client, err := p.Client(metarpc.Config{Peers: addrs, OpTimeout: timeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	return fn(client)
}

// Status returns the status of the node at addr, if it replies within a second.
func (p *Peers) Status(ctx context.Context, addr string) (s *fs.Status, err error) {
	err = p.AtLeaderOf([]string{addr}, time.Second, func(c *metarpc.Client) error {
		s, err = c.Status(ctx)
		return err
	})
	return s, err
}

// Client returns a client that uses this node's connections. The caller has to close it.
func (p *Peers) Client(cfg metarpc.Config) (*metarpc.Client, error) {
	cfg.Dial, cfg.Logger = p.Dial, p.Log
	return metarpc.NewClient(cfg)
}

func (p *Peers) Dial(addr string) (grpc.ClientConnInterface, error) { return p.Dialer.DialGRPC(addr) }

// Reach returns nil if the node at addr serves requests.
func (p *Peers) Reach(ctx context.Context, addr string) error {
	conn, err := p.Dial(addr)
	if err != nil {
		return err
	}
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return err
}

// RunsAt implements raftmeta.Config.RunsAt.
func (p *Peers) RunsAt(ctx context.Context, addr string, node fs.NodeInfo, id string) bool {
	about := cluster.Hello{Node: node.ID, Cluster: id, Addr: node.Addr, Directory: node.Directory}
	there, err := cluster.SayHello(ctx, p.Dialer, addr, about)
	return err == nil && about.IsCloneOf(there)
}
