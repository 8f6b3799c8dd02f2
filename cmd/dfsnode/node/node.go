// Package node assembles a node of the cluster from its parts: data directory, network, blob store,
// metadata, gossip and membership. It opens them in this order and closes them in reverse. The
// parts themselves live in other packages.
//
// Open opens all parts, and returns the errors that show at once, such as a port in use. Run makes
// the node a member of its cluster and returns when the context ends or a part fails. Close stops
// the node. DESIGN.md describes the data directory and the order of the steps.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob/badgerstore"
	"dfs/blob/blobrpc"
	"dfs/blob/catalog"
	"dfs/blob/compact"
	"dfs/blob/disks"
	"dfs/cluster"
	"dfs/cmd/dfsnode/internal/losses"
	"dfs/cmd/dfsnode/internal/selfcheck"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/dfsnode/node/internal/forecast"
	"dfs/cmd/dfsnode/node/internal/incidents"
	"dfs/cmd/dfsnode/node/internal/messenger"
	"dfs/cmd/dfsnode/node/internal/monitor"
	"dfs/cmd/dfsnode/node/internal/nodemetrics"
	"dfs/cmd/dfsnode/node/internal/peers"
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

	dir        *datadir.Dir
	keys       *keyring.Keys // nil: the data on disk is not encrypted
	transport  *cluster.Transport
	raft       *consensus.Transport
	sampler    *cluster.Sampler
	space      *space.Disk        // of the disk with the metadata, which the blobs share
	home       *badgerstore.Store // the blobs on the disk with the metadata; nil: there are none
	homeClass  string             // of that disk
	disks      *disks.Set         // nil without --store
	refill     refillWatch
	store      localStore // disks or home
	meta       *raftmeta.Node
	catalog    *catalog.Switch // queries the metadata, of this node or others
	ring       *cluster.Ring
	peers      *peers.Peers // has the same ring, for goroutines that run before it is set
	grpc       *cluster.Server
	metaServer atomic.Pointer[metarpc.Server] // nil before the node serves
	blobsNow   atomic.Pointer[blobrpc.Server] // nil before the node serves
	metrics    *nodemetrics.Metrics

	member    *membership
	keeper    *keeperHost
	certs     *certificates
	http      *httpPorts
	files     *filesSession
	backlog   *compact.Backlog
	losses    losses.Tracker
	monitor   *monitor.Monitor
	quotas    monitor.Quotas
	messenger messenger.Messenger
	forecast  forecast.Keeper

	selfChecks []*selfcheck.Check

	bound     chan struct{} // closed by bind
	cluster   string        // the id; set by bind
	incidents *incidents.List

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
	n := &Node{cfg: cfg, deps: deps, log: deps.Logger, metrics: nodemetrics.New(deps.Logger),
		failures: make(chan error, 8), bound: make(chan struct{})}
	n.member, n.keeper, n.http = &membership{n: n}, newKeeperHost(n), &httpPorts{n: n}
	n.certs = &certificates{n: n, revoking: make(chan struct{}, 1)}
	n.backlog, n.losses.Due = compact.NewBacklog(), make(chan struct{}, 1)
	n.monitor = monitor.New(monitor.Config{Glance: n.glance, Examine: n.examineWithOwnClient, Note: n.noteAtLeader,
		Successor: func() fs.NodeID { return n.meta.Successor() }, HandOver: func(next fs.NodeID) { n.meta.HandOverTo(next) },
		Log: n.log})
	n.selfChecks = n.newSelfChecks()
	n.files = &filesSession{n: n, lock: make(chan struct{}, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	if n.addrs, err = awaitAddresses(ctx, &cfg, cluster.LookupHost, n.log); err != nil {
		return nil, err
	}
	if n.dir, err = datadir.Open(cfg.Dir, cfg.Name); err != nil {
		return nil, err
	}
	n.onClose("data directory", n.dir.Close)
	n.peers = &peers.Peers{Self: n.dir.ID, Zone: cfg.Zone, Log: n.log}
	for _, step := range []func(context.Context) error{
		n.openKeys, n.certs.obtain, n.certs.open, n.openTransport, n.http.open,
		n.openSpace, n.keeper.openDamage, n.openHome, n.openDisks, n.openMeta, n.bindKnown, n.openIncidents, n.openCatalog,
		n.openRing, n.member.openBootstrap, n.certs.followRevoked, n.startSelfChecks,
		n.serve, n.files.enable, n.certs.keepRenewed, n.certs.keepReported, n.http.recordHistory,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	n.log.Info("node is up", "node", n.dir.ID, "dir", cfg.Dir, "rpc", n.transport.Addr(), "gossip", n.ring.Gossip(),
		"version", deps.Version)
	return n, nil
}

// Run makes the node a member of its cluster, and forms the cluster if needed. It returns when ctx
// ends or a part fails, with the cause.
func (n *Node) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.watchParts(ctx) })
	g.Go(func() error { return n.member.watchWrongJoin(ctx) })
	g.Go(func() error { return n.member.watchOldCluster(ctx) })
	g.Go(func() error { return n.member.run(ctx) })
	g.Go(n.onceBound(ctx, n.keeper.run))
	g.Go(n.onceBound(ctx, n.reportLostVotes))
	g.Go(n.onceBound(ctx, n.watchHealth))
	return g.Wait()
}

// watchParts returns the error of the first part that fails.
func (n *Node) watchParts(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-n.meta.Failed():
		return fmt.Errorf("metadata failed: %w", n.reportDropped(ctx, err))
	case err := <-n.store.Failed():
		return fmt.Errorf("blob store failed: %w", err)
	case err := <-n.failures:
		return err
	}
}

func (n *Node) onClose(name string, f func() error) {
	n.closers = append(n.closers, closer{name, f})
}

// background runs a loop until Close cancels its context.
func (n *Node) background(name string, loop func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { loop(ctx) })
	n.onClose(name, func() error {
		cancel()
		running.Wait()
		return nil
	})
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
		for _, c := range slices.Backward(n.closers) {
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
func (n *Node) ID() fs.NodeID { return n.dir.ID }

// Addr returns the address for RPC and Raft that other machines use.
func (n *Node) Addr() string { return n.transport.Addr() }

// Gossip returns the gossip address, for other nodes' --join.
func (n *Node) Gossip() string { return n.ring.Gossip() }

// Break closes the connections that this node has opened to an address, as a network failure would.
func (n *Node) Break(addr string) { n.transport.Break(addr) }

// Admin returns the interface for status requests.
func (n *Node) Admin() fs.Admin { return nodeAdmin{n.meta, n} }

// Membership returns the interface for adding and removing nodes.
func (n *Node) Membership() fs.Membership { return nodeMembership{n.meta, n} }

// opened reports whether Open has opened the metadata, so that it can be read.
func (n *Node) opened() bool { return n.peers.Ring() != nil }

var errStarting = fmt.Errorf("the node is starting: %w", fs.ErrUnavailable)
