package metarpc

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Config configures a Client.
type Config struct {
	// Peers are the addresses (host:port) to start with. One that replies is enough.
	Peers []string
	// Dial returns a connection to an address without waiting until it is established. It is called
	// for every attempt, so it should reuse connections. The Client does not close them.
	Dial func(addr string) (grpc.ClientConnInterface, error)
	// OpTimeout limits every call, including all attempts; default 30 s.
	OpTimeout time.Duration
	// AttemptTimeout limits the first attempt of a call; default 2.5 s.
	AttemptTimeout time.Duration
	// SetCluster is called with the cluster's id before the first call to a leader, and before a
	// watch begins; see cluster.Dialer.SetCluster. It may be nil.
	SetCluster func(id string) error
	// CertificateProblem is that method of the cluster.Dialer behind Dial. It may be nil.
	CertificateProblem func() error
	Logger             *slog.Logger // nil: no logging
	// Mount names the mount that uses the client, for fs.Status.CutOffMounts. It may be empty.
	Mount string
}

// recheckDelay is how long a call waits for a reply before the client checks whether another node
// leads.
func (c *Config) recheckDelay() time.Duration { return c.AttemptTimeout * 2 / 5 }

// Validate checks the configuration and sets the defaults.
func (c *Config) Validate() error {
	if len(c.Peers) == 0 {
		return fmt.Errorf("metadata client: no peer addresses: %w", fs.ErrInvalid)
	}
	if c.Dial == nil {
		return fmt.Errorf("metadata client: no Dial function: %w", fs.ErrInvalid)
	}
	if c.OpTimeout <= 0 {
		c.OpTimeout = 30 * time.Second
	}
	if c.AttemptTimeout <= 0 {
		c.AttemptTimeout = 2500 * time.Millisecond
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Client accesses the cluster's metadata over the network. It calls fs.Meta and fs.Membership at
// the leader, and fs.Admin at the first node that replies; see Admin for a particular node. It is
// safe for concurrent use.
type Client struct {
	cfg    Config
	peers  *peers
	finder *finder
	base   context.Context // canceled by Close; streams and the finder end with it
	cancel context.CancelFunc
	bound  atomic.Bool // Config.SetCluster has been called
}

var (
	_ fs.Meta       = (*Client)(nil)
	_ fs.Admin      = (*Client)(nil)
	_ fs.Membership = (*Client)(nil)
)

// NewClient returns a Client. It connects when it is first used.
func NewClient(cfg Config) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, peers: newPeers(cfg.Peers)}
	c.base, c.cancel = context.WithCancel(context.Background())
	c.finder = newFinder(c.base, c.peers, c.probe, cfg.AttemptTimeout, cfg.Logger)
	c.finder.certificates.ask = cfg.CertificateProblem
	return c, nil
}

// Close ends all calls and streams with ErrClosed and waits for the Client's goroutines.
func (c *Client) Close() error {
	c.cancel()
	c.finder.close()
	return nil
}

// absentIno is a number that no inode has. Getattr of it never waits for a lease.
const absentIno = fs.Ino(math.MaxUint64)

// probe returns nil if the node is the leader. It asks for the attributes of an inode that does not
// exist: only the leader serves that.
func (c *Client) probe(ctx context.Context, addr string) error {
	conn, err := c.cfg.Dial(addr)
	if err != nil {
		return err
	}
	request := &metapb.InoRequest{Ino: uint64(absentIno)}
	_, err = metapb.NewMetaClient(conn).Getattr(c.withCutOffHeader(ctx), request, callOptions()...)
	if again, err := retryable(err); again {
		return err
	}
	return c.bind(ctx, addr)
}

// bind calls Config.SetCluster for the cluster of the leader at addr, unless that has been done.
func (c *Client) bind(ctx context.Context, addr string) error {
	if c.cfg.SetCluster == nil || c.bound.Load() {
		return nil
	}
	status, err := c.Admin(addr).Status(ctx)
	if err != nil {
		return err
	}
	return c.bindTo(status.Cluster)
}

// bindTo calls Config.SetCluster. cluster is empty if the node that was asked has none.
func (c *Client) bindTo(cluster string) error {
	if c.cfg.SetCluster == nil || cluster == "" {
		return nil
	}
	if err := c.cfg.SetCluster(cluster); err != nil {
		return err
	}
	c.bound.Store(true)
	return nil
}

func callOptions() []grpc.CallOption {
	return []grpc.CallOption{grpc.MaxCallRecvMsgSize(MessageBytesMax)}
}
