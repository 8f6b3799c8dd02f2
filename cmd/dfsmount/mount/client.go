// Package mount assembles the client side of dfs: connections, metadata client, replica set and
// file semantics (fs/vfs). It does not mount anything: the caller connects the result to the
// kernel, to HTTP or to a test.
package mount

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/diskcache"
	"dfs/blob/replica"
	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/balance"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/knownnodes"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/spans"
	"dfs/fs/vfs"
	"dfs/raftmeta/metarpc"
)

// Config holds the options of a mount. Its method Register describes them.
type Config = config.Mount

// Deps holds what a mount needs in addition to its configuration.
type Deps struct {
	Version  string
	ReadOnly bool // has the same effect as Config.ReadOnly
	// Courteous is that field of fs.Mount. It is for mounts that programs use, which keep unsynced
	// changes and locks.
	Courteous bool
	// LeasesMax is that field of vfs.Config. Its default suits programs that visit each file once.
	LeasesMax int
	// NoAtime, NoDirAtime and WriteThrough are passed on to vfs.Config.
	NoAtime, NoDirAtime, WriteThrough bool
	Faults                            fs.Faults
	Tracer                            spans.Tracer // nil: no traces
	Logger                            *slog.Logger
	// Now is the clock for the times of changes. If it is nil, that is time.Now.
	Now func() time.Time
	// RescueDirs is passed on to vfs.Config. Gateways have none: they report each loss to their client.
	RescueDirs []string
	// Dialer makes the connections. The client does not close it. If it is nil, the client makes
	// its own.
	Dialer *cluster.Dialer
	// OpenStore opens the blob store of a node. If it is nil, the client uses the network.
	OpenStore func(fs.NodeInfo) (blob.Store, error)
	// Continues is the latest session of an earlier process of the mount, and Nodes are the nodes that it
	// knew. Connect then does not wait for the cluster. Nil: a new mount.
	Continues *fs.Session
	Nodes     []fs.NodeInfo
}

// Client is a connection to a cluster with an open session.
type Client struct {
	FS      *vfs.FS
	Source  string // the nodes from the command line, for the first column of df(1)
	Cluster string // the cluster's id

	tls          *pki.Credentials                   // nil without TLS, or if Deps.Dialer is set
	stopRenewing func() error                       // nil in the same cases
	stopGuarding func()                             // nil in the same cases
	source       atomic.Pointer[func() fs.Activity] // see CountBy
	cfg          Config
	deps         Deps
	status       *fs.Status // of the cluster, at Connect
	dialer       *cluster.Dialer
	ownDialer    bool
	open         func(fs.NodeInfo) (blob.Store, error)
	meta         *metarpc.Client
	set          *replica.Set
	cache        *diskcache.Cache // nil without Config.CacheDir
}

// Open finds the cluster and opens a session, each within cfg.ConnectTimeout. cfg must be valid.
func Open(ctx context.Context, cfg Config, deps Deps) (*Client, error) {
	c, err := Connect(ctx, cfg, deps)
	if err != nil {
		return nil, err
	}
	if err := c.openFS(ctx, admitted(vfs.New)); err != nil {
		return nil, errors.Join(err, c.Close(context.WithoutCancel(ctx)))
	}
	return c, nil
}

// Connect is the first half of Open: it finds the cluster. The caller must call Start or Close.
func Connect(ctx context.Context, cfg Config, deps Deps) (_ *Client, err error) {
	hosts := cmp.Or(cfg.Hosts, "127.0.0.1")
	addrs, err := cluster.ParseAddrs(hosts, cluster.PortRPC)
	if err != nil {
		return nil, fmt.Errorf("nodes to mount from: %w", err)
	}
	c := &Client{Source: hosts, cfg: cfg, deps: deps, dialer: deps.Dialer, open: deps.OpenStore}
	addrs = withKnownNodes(knownnodes.With(cfg.TLS.Dir, addrs), deps.Nodes)
	if c.dialer == nil {
		if err := cluster.CheckPlaintext(ctx, addrs, cfg.Insecure || cfg.TLS.Wanted() || deps.Continues != nil); err != nil {
			return nil, err
		}
		if c.tls, err = c.openCertificate(ctx, addrs); err != nil {
			return nil, err
		}
		c.dialer, c.ownDialer = cluster.NewDialer(cluster.DialerConfig{
			Insecure: cfg.Insecure, TLS: c.tls, Faults: deps.Faults, Log: deps.Logger,
		}), true
	}
	if c.open == nil {
		c.open = c.openStore
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close(context.WithoutCancel(ctx)))
		}
	}()
	c.meta, err = metarpc.NewClient(metarpc.Config{Peers: addrs, Dial: c.dial, OpTimeout: cfg.OpTimeout,
		CertificateProblem: c.dialer.CertificateProblem, Logger: deps.Logger, Mount: nameOf(cfg.Dir)})
	if err != nil {
		return nil, err
	}
	if c.tls != nil {
		guard, err := knownnodes.NewGuard(cfg.TLS, addrs)
		if err != nil {
			return nil, err
		}
		c.dialer.TrustNodes(guard.Trust())
		c.stopGuarding = guard.Follow(c.meta, c.tls, c.dialer.TrustNodes, deps.Logger)
		c.stopRenewing = c.tls.KeepRenewed(c.renewAt(addrs))
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
	defer cancel()
	if deps.Continues != nil {
		c.status = lastStatus(deps.Continues, deps.Nodes)
	} else if c.status, err = findCluster(ctx, addrs, c.meta.Status); err != nil {
		return nil, err
	}
	c.Cluster = c.status.Cluster
	if c.ownDialer {
		if err := c.dialer.SetCluster(c.Cluster); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *Client) dial(addr string) (grpc.ClientConnInterface, error) { return c.dialer.DialGRPC(addr) }

// findCluster waits for a cluster with a quorum. ask returns the status according to one of its nodes.
func findCluster(ctx context.Context, addrs []string, ask func(context.Context) (*fs.Status, error)) (*fs.Status, error) {
	cluster.AwaitNames(ctx, addrs)
	var last error
	wait := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for {
		status, err := ask(ctx)
		switch {
		case errors.Is(err, fs.ErrPermission):
			return nil, err // retrying would not help
		case err != nil && (last == nil || ctx.Err() == nil):
			last = err
		case err != nil: // ctx has ended: keep the earlier error, which says more
		case status.Cluster == "":
			last = fmt.Errorf("node %s belongs to no cluster yet: %w", status.Node, fs.ErrUnavailable)
		case !status.Quorum:
			last = fmt.Errorf("node %s sees no quorum: most of the cluster's nodes are down or cannot be reached: %w",
				status.Node, fs.ErrUnavailable)
		case status.Replicas == 0: // after a power cut, a node first has to apply its log again
			last = fmt.Errorf("node %s does not know the configuration of its cluster yet: %w",
				status.Node, fs.ErrUnavailable)
		default:
			return status, nil
		}
		if wait.Sleep(ctx) != nil {
			return nil, fmt.Errorf("no cluster at %s: %w", strings.Join(addrs, ", "), last)
		}
	}
}

type fsMaker func(context.Context, vfs.Config, fs.Meta, vfs.Blobs) (*vfs.FS, error)

// admitted makes newFS fail for a mount beyond the cluster's limits, before the mount accepts any work.
func admitted(newFS fsMaker) fsMaker {
	return func(ctx context.Context, cfg vfs.Config, meta fs.Meta, blobs vfs.Blobs) (*vfs.FS, error) {
		f, err := newFS(ctx, cfg, meta, blobs)
		if err != nil {
			return nil, err
		}
		if err := f.AwaitAdmission(ctx); err != nil {
			_ = f.Close(ctx) // it has nothing to lose
			return nil, err
		}
		return f, nil
	}
}

func (c *Client) openFS(ctx context.Context, newFS fsMaker) error {
	cfg, deps, status := c.cfg, c.deps, c.status
	ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
	defer cancel()
	b, err := balance.New(cfg.WritePolicy, cfg.ReadPolicy, cfg.Zone, rand.Uint64())
	if err != nil {
		return err
	}
	isLocal := balance.ThisMachine()
	b.ForMount(status.Replicas, isLocal)
	if strings.HasPrefix(cfg.Dir, fs.RestPath) {
		b.ForGateway()
	}
	b.Update(storageNodes(status), status.MinReplicas)
	c.set, err = replica.NewSet(replica.Config{
		Nodes: b.Nodes, Open: c.open, Replicas: status.Replicas, MinReplicas: b.MinReplicas, IsLocal: isLocal,
		WriteOrder: b.WriteOrder, ReadOrder: b.ReadOrder, Observer: b, Faults: deps.Faults, Logger: deps.Logger,
		Received: c.dialer.Received,
		Bad: func(node fs.NodeID, id fs.BlobID, err error) {
			if errors.Is(err, fs.ErrNotExist) { // if the replica is lost, the node reports that itself
				deps.Logger.Debug("a replica may have moved; reading from another node", "node", node, "blob", id)
				return
			}
			deps.Logger.Warn("damaged replica; reading from another node", "node", node, "blob", id, "err", err)
		},
	})
	if err != nil {
		return err
	}
	blobs := vfs.Blobs(c.set)
	if cfg.CacheDir != "" {
		c.cache, err = diskcache.Open(diskcache.Config{Dir: cfg.CacheDir, Cluster: status.Cluster,
			Max: int64(cfg.CacheSize), Logger: deps.Logger}, c.set)
		switch {
		case err == nil:
			blobs = c.cache
		case deps.Continues == nil:
			return err
		default: // a process that is dying may still have the lock, until this one replies to the kernel
			deps.Logger.Warn("the mount goes on without its disk cache until the next upgrade", "err", err)
		}
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	c.FS, err = newFS(ctx, vfs.Config{
		Cluster: status.Cluster,
		Mount: fs.Mount{Host: host, PID: os.Getpid(), Path: cfg.Dir, Version: deps.Version, Opened: fs.TimeOf(time.Now()),
			Subtree: cfg.Subtree, ReadOnly: cfg.ReadOnly || deps.ReadOnly, Courteous: deps.Courteous},
		DirtyMax: int64(cfg.DirtyMax), InlineMax: int(cfg.InlineMax), CacheSize: int(cfg.CacheMemory),
		MetadataMax: int64(cfg.CacheMetadata), LeasesMax: deps.LeasesMax, FlushAge: cfg.FlushAge, OpTimeout: cfg.OpTimeout,
		Hard: cfg.Hard, CloseSync: cfg.CloseSync, RescueDirs: deps.RescueDirs, Now: deps.Now,
		ReadOnly: cfg.ReadOnly || deps.ReadOnly, NoAtime: deps.NoAtime, NoDirAtime: deps.NoDirAtime,
		WriteThrough: deps.WriteThrough, Activity: c.activity, Tracer: deps.Tracer, Faults: deps.Faults, Logger: deps.Logger,
	}, c.meta, blobs)
	if err != nil {
		return fmt.Errorf("open a session with cluster %s: %w", status.Cluster, err)
	}
	c.FS.OnNodes(b.Update)
	return nil
}

// storageNodes returns the members of the cluster. The mount uses them until the leader sends its
// first list of nodes.
func storageNodes(s *fs.Status) []fs.NodeInfo {
	var nodes []fs.NodeInfo
	for _, n := range s.Nodes {
		if n.Member {
			nodes = append(nodes, n.NodeInfo)
		}
	}
	return nodes
}

func (c *Client) openStore(n fs.NodeInfo) (blob.Store, error) {
	conn, err := c.dialer.DialGRPC(n.Addr)
	if err != nil {
		return nil, err
	}
	return blobrpc.NewClient(conn, n.ID), nil
}

// Sessions returns the cluster's sessions, for a caller that needs one besides that of FS.
func (c *Client) Sessions() fs.Sessions { return c.meta }

// DumpMetadata implements that method of fs.Auditor.
func (c *Client) DumpMetadata(ctx context.Context, to io.Writer) error {
	return c.meta.DumpMetadata(ctx, to)
}

// WritePieces is that method of metarpc.Client.
func (c *Client) WritePieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) error {
	return c.meta.WritePieces(ctx, r, to)
}

// WriteDelta implements that method of fs.Mirrors.
func (c *Client) WriteDelta(ctx context.Context, r fs.DeltaRequest, to io.Writer) error {
	return c.meta.WriteDelta(ctx, r, to)
}

// Reader reads the metadata without the session and its caches.
func (c *Client) Reader() fs.Reader { return c.meta }

// Get reads from a blob, like blob.Store. It does not use the caches.
func (c *Client) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	return c.set.Get(ctx, info, off, n)
}

// AccountSecrets implements that method of fs.Accounts.
func (c *Client) AccountSecrets(ctx context.Context) ([]fs.Account, error) {
	return c.meta.AccountSecrets(ctx)
}

// Watcher reports changes to files in the cluster.
func (c *Client) Watcher() fs.Watcher { return c.meta }

// Admin returns the reports of the cluster. It needs no session.
func (c *Client) Admin() fs.Admin { return c.meta }

// DiskCache returns how many reads were served by the disk cache and by storage nodes, and how
// many bytes the cache takes. All are 0 without a cache.
func (c *Client) DiskCache() (hits, misses uint64, bytes int64) {
	if c.cache == nil {
		return 0, 0, 0
	}
	return c.cache.Stats()
}

// CountBy sets the function that returns the mount's activity, which each keepalive reports to the
// cluster. fn must not block.
func (c *Client) CountBy(fn func() fs.Activity) { c.source.Store(&fn) }

func (c *Client) activity() fs.Activity {
	if fn := c.source.Load(); fn != nil {
		return (*fn)()
	}
	return fs.Activity{} // CountBy has not been called yet
}

// Close flushes pending changes until ctx ends, ends the session and closes the connections.
func (c *Client) Close(ctx context.Context) error {
	var errs []error
	if c.FS != nil {
		errs = append(errs, c.FS.Close(ctx))
	}
	if c.stopRenewing != nil {
		c.stopGuarding()
		errs = append(errs, c.stopRenewing())
	}
	if c.cache != nil {
		errs = append(errs, c.cache.Close())
	}
	if c.set != nil {
		errs = append(errs, c.set.Close())
	}
	if c.meta != nil {
		errs = append(errs, c.meta.Close())
	}
	if c.ownDialer {
		errs = append(errs, c.dialer.Close())
	}
	if c.tls != nil {
		errs = append(errs, c.tls.Close())
	}
	return errors.Join(errs...)
}

// Break closes the connections to an address, as a network failure would.
func (c *Client) Break(addr string) { c.dialer.Break(addr) }

// nameOf returns what findings call the mount at a directory of this machine.
func nameOf(dir string) string {
	host, _ := os.Hostname() // the directory alone still helps
	return host + ":" + dir
}
