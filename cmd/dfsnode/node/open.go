package node

import (
	"context"
	"errors"
	"fmt"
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
	"dfs/cluster"
	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/dfsnode/node/internal/incidents"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/raftmeta"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/storage"
)

func (n *Node) openKeys(ctx context.Context) (err error) {
	n.keys, err = n.dir.ReadKeys(ctx, n.cfg.Encryption, n.log)
	return err
}

func (n *Node) openTransport(ctx context.Context) (err error) {
	n.transport, err = cluster.Listen(ctx, cluster.Config{
		Listen: n.addrs.rpc, Advertise: n.addrs.advertise, Insecure: n.cfg.Insecure, TLS: n.certs.tls, Enrol: n.certs.enrol,
		Faults: n.deps.Faults, Log: n.log,
	})
	if err != nil {
		return err
	}
	n.peers.Dialer = n.transport.Dialer
	n.onClose("transport", n.transport.Close)
	return nil
}

// openSpace waits while the disk is full. It runs before the parts that write much to the disk.
func (n *Node) openSpace(ctx context.Context) (err error) {
	n.space, err = storage.WaitForSpace(ctx, n.dir.Sub(datadir.Meta), n.deps.Faults, n.log)
	return err
}

// openHome opens the blob store on the disk with the metadata. With --store there may be none.
func (n *Node) openHome(ctx context.Context) (err error) {
	if !n.cfg.StoresInDir() {
		if _, err := os.Stat(filepath.Join(n.dir.Sub(datadir.Blobs), badgerstore.FormatFile)); errors.Is(err, os.ErrNotExist) {
			return nil
		}
	}
	n.home, err = badgerstore.Open(ctx, badgerstore.Config{
		Dir: n.dir.Sub(datadir.Blobs), NodeID: n.dir.ID, ReserveBytes: uint64(n.cfg.Reserve), MaxBytes: uint64(n.cfg.MaxBytes),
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
	uid, gid := rootOwner()
	n.meta, err = raftmeta.Open(raftmeta.Config{
		ID: n.dir.ID, Dir: n.dir.Sub(datadir.Meta), Addr: n.transport.Addr(), Zone: n.cfg.Zone, Version: n.deps.Version,
		Transport: n.raft, Trash: true, Backlog: n.backlog, Compacts: n.cfg.CompactEvery > 0, RepairStuck: n.isRepairStuck,
		Relocation: n.relocation,
		Gossip:     n.peers.Members, Details: n.details, Staged: n.staged,
		Observer: raftmeta.Observer{
			Synced:    func(d time.Duration) { n.metrics.Sync.Observe(d.Seconds()) },
			Decided:   func() { n.keeper.served(0, false) }, // users wait for the log of a follower, too
			Committed: func(d time.Duration) { n.metrics.Commit.Observe(d.Seconds()) },
		},
		Space: n.space, Keys: n.keys, Voters: n.cfg.Voters, Metadata: n.cfg.Metadata, Reach: n.peers.Reach,
		Doubts: n.doubts, Noted: n.monitor.Add,
		Timings: n.deps.Timings, Faults: n.deps.Faults, Logger: n.log, RunsAt: n.peers.RunsAt, NoLease: n.cfg.NoReadLease,
		MaxLevel: n.cfg.MaxFeatureLevel, RootUID: uid, RootGID: gid, AuditLog: n.cfg.AuditTarget(),
		LeaseBytes: min(int64(config.OwnMemory(&n.cfg))/8, 512<<20), // more would delay a new leader, which must learn them all
	})
	if errors.Is(err, fs.ErrExist) {
		return n.member.nameTaken(err)
	}
	if err != nil {
		return n.reportDropped(ctx, err)
	}
	n.onClose("metadata", n.meta.Close)
	return nil
}

func (n *Node) openRing(ctx context.Context) (err error) {
	n.sampler = cluster.StartSampler(n.dir.Path, n.log)
	n.onClose("load sampler", n.sampler.Close)
	n.ring, err = cluster.OpenRing(ctx, cluster.RingConfig{
		Node: n.dir.ID, Listen: n.addrs.gossip, Advertise: n.addrs.advertiseGossip,
		Join: slices.Concat(n.addrs.join, n.deps.Peers), Insecure: n.cfg.Insecure, SecretKey: n.certs.gossipKey,
		Addr: n.transport.Addr(), Zone: n.cfg.Zone, Version: n.deps.Version, Cluster: n.boundCluster(),
		Expect: n.cfg.BootstrapExpect, Directory: n.meta.Directory(), Load: n.load, Applied: n.applied,
		Recovered: n.meta.Recovered, Dialer: n.transport.Dialer, Log: n.log,
	})
	if err != nil {
		return err
	}
	n.peers.SetRing(n.ring)
	n.leave = sync.OnceValue(n.ring.Close)
	n.onClose("gossip", n.leave)
	return nil
}

// serve starts the gRPC services.
func (n *Node) serve(context.Context) error {
	n.grpc = cluster.NewServer(cluster.ServerConfig{Log: n.log, Codec: blobrpc.Codec(), Tracer: n.deps.Tracer,
		Cluster: n.boundCluster, Interceptors: []grpc.UnaryServerInterceptor{n.metrics.RPC.Unary, n.keeper.countMetaCalls}})
	meta := metarpc.Register(n.grpc, metarpc.Services{
		Meta: n.meta, Membership: n.Membership(), Tokens: n.meta, Accounts: n.meta, Locks: n.meta, Quotas: n.meta,
		Snapshots: n.meta, FlushMounts: n.meta.FlushMounts, Watcher: n.meta, SetRepair: n.meta.SetRepair,
		VoidVotes: n.meta.VoidVotes, NoteBackup: n.meta.NoteBackup, SetRateLimit: n.meta.SetRateLimit,
		EndSession: n.meta.EndSession, NoteHistory: n.meta.NoteHistory, History: n.meta.History,
		RemovalWithout: n.meta.RemovalWithout, SetSnapshotHold: n.meta.SetSnapshotHold, AnchorSnapshot: n.meta.AnchorSnapshot,
		Admin: n.Admin(), Certificates: nodeCertificates{n.meta, n}, Auditor: nodeAuditor{keeperMeta{n.meta, n}},
		Scrub: n.keeper.scrub, ChangeDisk: n.changeDisk, Recover: n.member.recover, Logger: n.log,
		Mirrors: nodeAuditor{keeperMeta{n.meta, n}}, NoteAct: n.meta.NoteAct,
		WritePieces:     nodeAuditor{keeperMeta{n.meta, n}}.writePieces,
		RemovalDoubting: n.meta.RemovalDoubting, Documents: n.meta, Machines: nodeMachines{n.meta, n},
	})
	n.metaServer.Store(meta)
	metarpc.RegisterDiskUsage(n.grpc, nodeAuditor{keeperMeta{n.meta, n}})
	blobs := blobrpc.NewServer(n.store, blobrpc.ServerConfig{Node: n.dir.ID, MayStage: n.certs.authorizeStage,
		MayGet: n.certs.authorizeGet, Bad: n.keeper.suspect, Compute: n.keeper.compute, Served: n.keeper.served,
		IsDamaged: n.keeper.damage.Has, MayDelete: n.meta.WaitAgreed})
	blobs.Register(n.grpc)
	blobs.RegisterWork(n.grpc, n.keeper)
	blobs.RegisterChain(n.grpc, blobrpc.ChainConfig{Member: n.keeper.member, Staged: n.metrics.RPC.Written,
		Faults: n.deps.Faults})
	n.blobsNow.Store(blobs)
	catalog.NewServer(keeperMeta{n.meta, n}, catalog.WaitMax).Register(n.grpc)
	service := cluster.ServiceConfig{Node: n.dir.ID, Version: n.deps.Version, Cluster: n.knownCluster,
		Addr: n.transport.Addr(), Directory: n.meta.Directory(), Greeted: n.incidents.Greeted}
	if n.member.bootstrap != nil {
		service.Promise = n.member.bootstrap.Promise
	}
	cluster.RegisterService(n.grpc, service)
	n.transport.RegisterCertificates(n.grpc, n.certs.issuer)
	grpc_health_v1.RegisterHealthServer(n.grpc, &health{n: n})
	var serving sync.WaitGroup
	serving.Go(func() {
		err := n.grpc.Serve(n.transport.GRPCListener())
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, net.ErrClosed) {
			n.fail(fmt.Errorf("serve RPC: %w", err))
		}
	})
	n.onClose("RPC server", func() error {
		n.grpc.Stop() // GracefulStop would wait for ever for the streams to mounts
		serving.Wait()
		meta.Close()
		return nil
	})
	// Closing runs in reverse order. So the node leaves gossip while it still serves requests, and
	// hands over leadership after that.
	n.onClose("gossip", n.leave)
	return nil
}

const reportTimeout = 5 * time.Second

// reportDropped tells the other members if err is a raftmeta.DroppedError. It returns err.
func (n *Node) reportDropped(ctx context.Context, err error) error {
	e, ok := errors.AsType[*raftmeta.DroppedError](err)
	if !ok {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	about := cluster.Hello{Node: n.dir.ID, Cluster: e.Cluster, Version: n.deps.Version, Addr: n.transport.Addr(), Dropped: true}
	var calls sync.WaitGroup
	for _, addr := range e.Peers {
		calls.Go(func() {
			if _, err := cluster.SayHello(ctx, n.transport.Dialer, addr, about); err != nil {
				n.log.Warn("cannot tell a member of the dropped changes", "err", err)
			}
		})
	}
	calls.Wait()
	return err
}

func (n *Node) openIncidents(context.Context) (err error) {
	n.incidents, err = incidents.Open(n.dir, n.log)
	return err
}

// openCatalog prepares the facts from the metadata that the node needs to store blobs. They come from
// its own metadata, if it has any and that is up to date, and otherwise from other nodes.
func (n *Node) openCatalog(context.Context) error {
	seen := &catalog.Seen{}
	n.catalog = &catalog.Switch{
		Local:    &catalog.Local{Source: keeperMeta{n.meta, n}, Seen: seen, Wait: catalog.WaitMax},
		Remote:   catalog.NewClient(seen, n.peers.WithMetadata, n.peers.Dial),
		HasLocal: func() bool { return n.applied() > 0 },
	}
	return nil
}

// overview returns what the node needs to know of its cluster.
func (n *Node) overview(ctx context.Context) (*catalog.Overview, error) {
	return n.catalog.Overview(ctx, n.dir.ID)
}
