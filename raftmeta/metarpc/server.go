package metarpc

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Server serves a node's metadata. Create it with Register.
type Server struct {
	metapb.UnimplementedMetaServer
	meta    fs.Meta
	log     *slog.Logger
	limit   *limiter
	streams chan struct{} // one token per attached session
	relays  sync.WaitGroup
	cutOff  *cutOffMounts // a pointer keeps Server comparable
}

// Services are the implementations that a Server calls. All but Meta may be nil.
type Services struct {
	Meta       fs.Meta
	Admin      fs.Admin
	Scrub      func()                                        // begins a check of all blobs of this node
	ChangeDisk func(path string, change fs.DiskChange) error // see Client.ChangeDisk
	Recover    func(context.Context, fs.LogEnd) error        // see Client.Recover
	Membership fs.Membership
	Tokens     fs.JoinTokens
	Accounts   fs.Accounts
	// Certificates revokes certificates.
	Certificates fs.Certificates
	Machines     MachineService
	Locks        fs.LockLister
	Quotas       fs.Quotas
	Snapshots    fs.Snapshots
	Mirrors      fs.Mirrors
	Watcher      fs.Watcher
	Auditor      fs.Auditor
	FlushMounts  func(context.Context) error                                         // see Client.FlushMounts
	SetRepair    func(context.Context, fs.RepairSettings) error                      // see Client.SetRepair
	VoidVotes    func(context.Context, fs.NodeID) error                              // see Client.VoidVotes
	Logger       *slog.Logger                                                        // nil: no logging
	SetRateLimit func(context.Context, fs.RateLimit) error                           // see Client.SetRateLimit
	EndSession   func(context.Context, fs.Session) error                             // see Client.EndSession
	NoteHistory  func(context.Context, []fs.HistoryEntry) error                      // see Client.NoteHistory
	History      func(ctx context.Context, since fs.Time) ([]fs.HistoryEntry, error) // see Client.History
	// RemovalWithout serves Client.RemovalWithout.
	RemovalWithout func(ctx context.Context, node fs.NodeID, without []fs.NodeID) (*fs.Removal, error)
	// SetSnapshotHold serves Client.SetSnapshotHold.
	SetSnapshotHold func(ctx context.Context, name string, held bool) error
	// AnchorSnapshot serves Client.AnchorSnapshot.
	AnchorSnapshot func(ctx context.Context, name, base string) error
	// NoteAct is told of each act of an operator that passes through no log entry. It may be nil.
	NoteAct func(ctx context.Context, event, name string)
	// RemovalDoubting serves Client.RemovalDoubting.
	RemovalDoubting func(ctx context.Context, node fs.NodeID, d fs.Doubted) (*fs.Removal, error)
	Documents       fs.Documents
	// NoteBackup serves Client.NoteBackup and Client.UnwatchBackups.
	NoteBackup func(ctx context.Context, b fs.BackupStatus, remove bool) error
	// WritePieces serves Client.WritePieces.
	WritePieces func(ctx context.Context, r fs.PiecesRequest, to io.Writer) error
}

// Register creates a Server and registers its gRPC services. If both Admin and Membership are nil,
// the services Cluster and Mounts are not registered.
func Register(r grpc.ServiceRegistrar, s Services) *Server {
	srv := &Server{meta: s.Meta, log: s.Logger, limit: newLimiter(), streams: make(chan struct{}, streamsMax),
		cutOff: &cutOffMounts{}}
	if srv.log == nil {
		srv.log = slog.New(slog.DiscardHandler)
	}
	metapb.RegisterMetaServer(r, srv)
	if checker, ok := s.Meta.(fs.WriterChecker); ok {
		metapb.RegisterWritersServer(r, writersServer{to: checker, limit: srv.limit})
	}
	if s.Admin != nil || s.Membership != nil {
		cluster := &clusterServer{to: s, audits: make(chan struct{}, auditsMax), limit: srv.limit}
		metapb.RegisterClusterServer(r, cluster)
		metapb.RegisterRepairServer(r, repairServer{cluster: cluster})
		metapb.RegisterMirrorsServer(r, mirrorsServer{cluster: cluster})
		metapb.RegisterAnchorsServer(r, anchorsServer{cluster: cluster})
		metapb.RegisterBackupsServer(r, backupsServer{cluster: cluster})
		metapb.RegisterPiecesServer(r, piecesServer{cluster: cluster})
		metapb.RegisterHistoryServer(r, historyServer{cluster: cluster})
		metapb.RegisterDocumentsServer(r, documentsServer{cluster: cluster})
		metapb.RegisterMachinesServer(r, machinesServer{cluster: cluster})
		metapb.RegisterHoldsServer(r, holdsServer{cluster: cluster})
		metapb.RegisterRestraintsServer(r, restraintsServer{cluster: cluster})
		metapb.RegisterMountsServer(r, mountsServer{cluster: cluster})
	}
	return srv
}

// Close waits for the Server's goroutines. Call it after grpc.Server.Stop, which makes them end.
func (s *Server) Close() { s.relays.Wait() }
