package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"

	"dfs/blob/badgerstore"
	"dfs/blob/blobrpc"
	"dfs/blob/catalog"
	"dfs/blob/replica"
	"dfs/cluster"
	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/fs/retry"
	"dfs/raftmeta"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/storage"
)

func (n *Node) openKeys(ctx context.Context) (err error) {
	n.keys, err = readKeys(ctx, &n.cfg, n.dir, n.log)
	return err
}

// keyCommandPatience is how long --encryption-key-command is repeated if it fails: after a power cut,
// a key server may start later than the nodes. It is so long that systemd never reaches the limit of
// five starts in ten minutes, after which it would give up.
const keyCommandPatience = 3 * time.Minute

// readKeys reads the keys with which the data on disk is encrypted.
func readKeys(ctx context.Context, cfg *Config, dir *directory, log *slog.Logger) (keys *keyring.Keys, err error) {
	masters, err := cfg.Encryption.Read(ctx)
	wait := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	for began := time.Now(); err != nil && ctx.Err() == nil && cfg.Encryption.Command != "" && time.Since(began) < keyCommandPatience; {
		log.Warn("the node cannot start without its encryption key, and tries again", "err", err)
		if err := wait.Sleep(ctx); err != nil {
			return nil, err
		}
		masters, err = cfg.Encryption.Read(ctx)
	}
	if err == nil {
		keys, err = keyring.Open(dir.path, masters)
	}
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w (set --encryption-key or --encryption-key-command)", err)
	}
	return keys, err
}

func (n *Node) openTransport(ctx context.Context) (err error) {
	n.transport, err = cluster.Listen(ctx, cluster.Config{
		Listen: n.addrs.rpc, Advertise: n.addrs.advertise, Insecure: n.cfg.Insecure, TLS: n.tls, Enrol: n.enrol,
		Faults: n.deps.Faults, Log: n.log,
	})
	if err != nil {
		return err
	}
	n.onClose("transport", n.transport.Close)
	return nil
}

// openSpace waits while the disk is full. It runs before the parts that write much to the disk.
func (n *Node) openSpace(ctx context.Context) (err error) {
	n.space, err = storage.WaitForSpace(ctx, n.dir.sub(metaName), n.deps.Faults, n.log)
	return err
}

// openHome opens the blob store on the disk with the metadata. With --store there may be none.
func (n *Node) openHome(ctx context.Context) (err error) {
	if len(n.cfg.Stores) > 0 {
		if _, err := os.Stat(filepath.Join(n.dir.sub(blobsName), badgerstore.FormatFile)); errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	n.home, err = badgerstore.Open(ctx, badgerstore.Config{
		Dir: n.dir.sub(blobsName), NodeID: n.dir.id, ReserveBytes: uint64(n.cfg.Reserve), MaxBytes: uint64(n.cfg.MaxBytes),
		Keys: n.keys, Compress: n.cfg.Compress, Shared: n.space, Fence: n.fenced, Faults: n.deps.Faults, Logger: n.log,
	})
	if err != nil {
		return err
	}
	n.store = n.home
	n.onClose("blob store", n.home.Close)
	return nil
}

// fenced reports whether a session has been fenced according to the local state. The writer of the
// blob store calls it. It has nothing to write before the node serves requests, so n.meta is set by
// then.
func (n *Node) fenced(epoch fs.Epoch, session fs.SessionID) bool {
	// Reserved sessions belong to the nodes' keepers and are never fenced.
	return !catalog.IsReserved(session) && n.meta.Fenced(epoch, session)
}

func (n *Node) openMeta(ctx context.Context) (err error) {
	n.raft = consensus.NewTransport(cluster.RaftLayer[raft.ServerAddress](n.transport), n.log)
	n.meta, err = raftmeta.Open(raftmeta.Config{
		ID: n.dir.id, Dir: n.dir.sub(metaName), Addr: n.transport.Addr(), Zone: n.cfg.Zone, Version: n.deps.Version,
		Transport: n.raft,
		Gossip:    n.members, Details: n.details, Staged: n.staged,
		Observer: raftmeta.Observer{
			Synced:    func(d time.Duration) { n.metrics.sync.Observe(d.Seconds()) },
			Committed: func(d time.Duration) { n.metrics.commit.Observe(d.Seconds()) },
		},
		Space: n.space, Keys: n.keys, Voters: n.cfg.Voters, Metadata: n.cfg.Metadata, Reach: n.reach, Timings: n.deps.Timings, Faults: n.deps.Faults, Logger: n.log,
		RunsAt: n.runsAt, NoLease: n.cfg.NoReadLease,
	})
	if errors.Is(err, fs.ErrExist) {
		return n.nameTaken(err)
	}
	if err != nil {
		return n.reportDropped(ctx, err)
	}
	n.onClose("metadata", n.meta.Close)
	return nil
}

// reach returns nil if the node at addr serves requests.
func (n *Node) reach(ctx context.Context, addr string) error {
	conn, err := n.transport.DialGRPC(addr)
	if err != nil {
		return err
	}
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return err
}

func (n *Node) openRing(ctx context.Context) (err error) {
	n.sampler = cluster.StartSampler(n.dir.path, n.log)
	n.onClose("load sampler", n.sampler.Close)
	n.ring, err = cluster.OpenRing(ctx, cluster.RingConfig{
		Node: n.dir.id, Listen: n.addrs.gossip, Advertise: n.addrs.advertiseGossip, Join: slices.Concat(n.addrs.join, n.deps.Peers),
		Insecure: n.cfg.Insecure, SecretKey: n.gossipKey, Addr: n.transport.Addr(), Zone: n.cfg.Zone, Version: n.deps.Version,
		Cluster: n.boundCluster(), Expect: n.cfg.BootstrapExpect, Directory: n.meta.Directory(),
		Load: n.load, Applied: n.applied, Recovered: n.meta.Recovered, Dialer: n.transport.Dialer, Log: n.log,
	})
	if err != nil {
		return err
	}
	n.ringNow.Store(n.ring)
	n.leave = sync.OnceValue(n.ring.Close)
	n.onClose("gossip", n.leave)
	return nil
}

// openBootstrap prepares for forming a cluster, unless the node belongs to one or may only join.
// It reads the promises that the node has made to other candidates.
func (n *Node) openBootstrap(context.Context) error {
	has, err := n.meta.HasState()
	if err != nil || has || n.cfg.BootstrapExpect == 0 || n.boundCluster() != "" {
		return err
	}
	n.bootstrap, err = cluster.NewBootstrap(cluster.BootstrapConfig{
		Node: n.dir.id, Addr: n.transport.Addr(), Directory: n.meta.Directory(), Expect: n.cfg.BootstrapExpect, Dir: n.dir.path, View: n.ring,
		FormerMember: n.raft.IsFormerMember,
		Promise:      cluster.PromiseOver(n.transport.Dialer), FormCluster: n.formCluster, Faults: n.deps.Faults, Log: n.log,
	})
	return err
}

// serve starts the gRPC services.
func (n *Node) serve(context.Context) error {
	n.grpc = cluster.NewServer(cluster.ServerConfig{Log: n.log, Codec: blobrpc.Codec(), Tracer: n.deps.Tracer, Cluster: n.boundCluster,
		Interceptors: []grpc.UnaryServerInterceptor{n.metrics.rpc.unary}})
	n.rpc = metarpc.Register(n.grpc, metarpc.Services{Meta: n.meta, Admin: n.Admin(), Scrub: n.tellKeeper((*replica.Keeper).Scrub), ChangeDisk: n.changeDisk, Recover: n.recover, Membership: n.meta, Tokens: n.meta, Accounts: n.meta, Certificates: nodeCertificates{n.meta, n}, Locks: n.meta,
		Quotas: n.meta, Snapshots: n.meta, FlushMounts: n.meta.FlushMounts, Watcher: n.meta, Auditor: nodeAuditor{keeperMeta{n.meta, n}}, Logger: n.log})
	blobs := blobrpc.NewServer(n.store, blobrpc.ServerConfig{Node: n.dir.id, MayStage: n.authorizeStage, MayGet: n.authorizeGet, Bad: n.suspect, Compute: n.compute})
	blobs.Register(n.grpc)
	n.blobsNow.Store(blobs)
	catalog.NewServer(keeperMeta{n.meta, n}, catalog.WaitMax).Register(n.grpc)
	service := cluster.ServiceConfig{Node: n.dir.id, Version: n.deps.Version, Cluster: n.knownCluster,
		Addr: n.transport.Addr(), Directory: n.meta.Directory(), Greeted: n.greeted}
	if n.bootstrap != nil {
		service.Promise = n.bootstrap.Promise
	}
	cluster.RegisterService(n.grpc, service)
	cluster.RegisterCertificates(n.grpc, n.issuer)
	grpc_health_v1.RegisterHealthServer(n.grpc, &health{n: n})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := n.grpc.Serve(n.transport.GRPCListener()); err != nil && !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, net.ErrClosed) {
			n.fail(fmt.Errorf("serve RPC: %w", err))
		}
	}()
	n.onClose("RPC server", func() error {
		n.grpc.Stop() // GracefulStop would wait for ever for the streams to mounts
		<-stopped
		n.rpc.Close()
		return nil
	})
	// Closing runs in reverse order. So the node leaves gossip while it still serves requests, and
	// hands over leadership after that.
	n.onClose("gossip", n.leave)
	return nil
}
