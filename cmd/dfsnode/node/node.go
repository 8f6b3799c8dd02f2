package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/blob/badgerstore"
	"dfs/blob/blobrpc"
	"dfs/blob/catalog"
	"dfs/blob/disks"
	"dfs/blob/replica"
	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfsnode/console"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/fs/spans"
	"dfs/raftmeta"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/space"
)

// closeMax bounds Close. The next start recovers parts that could not be closed in time, as after a
// power cut.
const closeMax = 10 * time.Second

// Config holds the options of a node. Its method Register describes them.
type Config = config.Node

// Deps holds what a node needs in addition to its configuration.
type Deps struct {
	Version string
	Faults  fs.Faults
	Logger  *slog.Logger
	Tracer  spans.Tracer     // nil: no traces
	Timings raftmeta.Timings // zero: the defaults
	Peers   []string         // gossip addresses in addition to those of --join
}

// Node is a running node: Open starts it, Run makes it a member of its cluster, and Close stops it.
type Node struct {
	cfg   Config
	deps  Deps
	log   *slog.Logger
	addrs *addresses

	dir       *directory
	keys      *keyring.Keys    // nil: the data on disk is not encrypted
	tls       *pki.Credentials // nil: plaintext
	gossipKey []byte           // nil: plaintext
	transport *cluster.Transport
	raft      *consensus.Transport
	sampler   *cluster.Sampler
	space     *space.Disk        // of the disk with the metadata, which the blobs share
	home      *badgerstore.Store // the blobs on the disk with the metadata; nil: there are none
	disks     *disks.Set         // nil without --store
	store     localStore         // disks or home
	meta      *raftmeta.Node
	catalog   *catalog.Switch // answers of the metadata, of this node or others
	ring      *cluster.Ring
	ringNow   atomic.Pointer[cluster.Ring] // the same as ring, for goroutines that run before it is set
	bootstrap *cluster.Bootstrap           // nil if the node only joins clusters
	grpc      *cluster.Server
	rpc       *metarpc.Server
	blobsNow  atomic.Pointer[blobrpc.Server] // nil before the node serves
	keeperNow atomic.Pointer[replica.Keeper] // nil before the node is a member
	metrics   *nodeMetrics
	files     filesSession
	console   *console.Console // nil without --http
	revoking  chan struct{}    // capacity 1; held while a certificate is revoked
	// knowsRevoked is false until the node has read the revoked certificates.
	knowsRevoked atomic.Bool

	bound     chan struct{} // closed by bind
	cluster   string        // the id; set by bind
	incidents incidents

	leave    func() error // closes ring, once
	closers  []closer     // in the order of opening
	failures chan error
}

type closer struct {
	name  string
	close func() error
}

// Open opens all parts of the node and starts to serve requests. The node takes part in a cluster
// only after Run. cfg must be valid.
func Open(ctx context.Context, cfg Config, deps Deps) (_ *Node, err error) {
	n := &Node{cfg: cfg, deps: deps, metrics: newNodeMetrics(deps.Logger), failures: make(chan error, 8),
		files: filesSession{lock: make(chan struct{}, 1)}, revoking: make(chan struct{}, 1), bound: make(chan struct{})}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	if n.addrs, err = resolveAddresses(ctx, &cfg); err != nil {
		return nil, err
	}
	if n.dir, err = openDirectory(cfg.Dir, cfg.Name); err != nil {
		return nil, err
	}
	n.onClose("data directory", n.dir.Close)
	n.log = deps.Logger
	for _, step := range []func(context.Context) error{
		n.openKeys, n.getCertificate, n.openTLS, n.openTransport, n.openHTTP, n.openSpace, n.openHome, n.openDisks, n.openMeta, n.bindKnown,
		n.openIncidents, n.openCatalog, n.openRing, n.openBootstrap, n.followRevoked, n.serve, n.openFiles,
		n.keepCertificate, n.recordHistory,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	n.log.Info("node is up", "node", n.dir.id, "dir", cfg.Dir, "rpc", n.transport.Addr(), "gossip", n.ring.Gossip(), "version", deps.Version)
	return n, nil
}

func (n *Node) onClose(name string, f func() error) {
	n.closers = append(n.closers, closer{name, f})
}

// fail makes Run return err. It drops the error if n.failures is full, because only the first ones
// matter.
func (n *Node) fail(err error) {
	select {
	case n.failures <- err:
	default:
	}
}

// Close closes the parts in reverse order. It returns after closeMax even if a part hangs.
func (n *Node) Close() error {
	done := make(chan error, 1)
	go func() {
		var errs []error
		for i := len(n.closers) - 1; i >= 0; i-- {
			c := n.closers[i]
			if err := c.close(); err != nil {
				errs = append(errs, fmt.Errorf("close %s: %w", c.name, err))
			}
		}
		n.closers = nil
		done <- errors.Join(errs...)
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(closeMax):
		return fmt.Errorf("not everything could be closed within %s: %w", closeMax, fs.ErrTimeout)
	}
}

// ID returns the node's name.
func (n *Node) ID() fs.NodeID { return n.dir.id }

// Addr returns the address for RPC and Raft that other machines use.
func (n *Node) Addr() string { return n.transport.Addr() }

// Gossip returns the gossip address, for other nodes' --join.
func (n *Node) Gossip() string { return n.ring.Gossip() }

// Break closes the connections that this node has opened to an address, as a network failure would.
func (n *Node) Break(addr string) { n.transport.Break(addr) }

// Admin returns the interface for status requests.
func (n *Node) Admin() fs.Admin { return identityAdmin{nodeAdmin{n.meta, n}} }

// Membership returns the interface for adding and removing nodes.
func (n *Node) Membership() fs.Membership { return n.meta }
