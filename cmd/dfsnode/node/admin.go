package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"dfs/cluster/pki"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// nodeAdmin is an fs.Admin that adds the activity and repairs of this node to the replies of the
// metadata.
type nodeAdmin struct {
	*raftmeta.Node
	n *Node
}

func (a nodeAdmin) Status(ctx context.Context) (*fs.Status, error) {
	s, err := a.Node.Status(ctx)
	if err == nil && s.Term == 0 && s.Cluster != "" {
		s, err = a.n.statusWithout(ctx, s)
	}
	if err != nil {
		return nil, err
	}
	k := a.n.keeper.counts()
	if keeper := a.n.keeper.running.Load(); keeper != nil && s.Leader == s.Node {
		s.Relocation = keeper.Relocation()
	}
	s.Activity, s.Disks, s.Probes = a.n.metrics.RPC.Activity(), a.n.diskStatus(ctx), a.n.probes()
	s.Upkeep = fs.Upkeep{Repaired: k.Repaired, Healed: k.Healed, Lost: k.Damaged, Unknown: k.Unknown,
		Missing: k.Missing, Whole: a.n.losses.Whole(k.Whole), ScrubBegan: fs.TimeOf(k.ScrubBegan), ScrubDone: k.ScrubDone,
		Collected: k.Collected, Dropped: k.Dropped, ScrubOverdue: k.ScrubOverdue, LastHealed: k.LastHealed,
		LastDamaged: k.LastDamaged}
	if code := a.n.cfg.Code; !code.IsZero() {
		s.Upkeep.Code = code.String()
	}
	s.AuditError, s.OnlyDamaged = a.n.meta.AuditError(), a.n.losses.OnlyDamaged(&k, &a.n.keeper.damage)
	s.CutOffMounts, s.FailingReceivers = nil, a.n.messenger.Failing() // s may be another node's
	leader := slices.IndexFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == s.Leader })
	if server := a.n.metaServer.Load(); server != nil && leader >= 0 {
		s.CutOffMounts = server.CutOffMounts(s.Nodes[leader].Addr)
	}
	s.Space.FullInDays = a.n.forecast.FullInDays()
	raftmeta.HideFromCaller(ctx, s)
	a.addCertificates(s, pki.Role(fs.CallerOf(ctx).Owner.Role))
	a.addIdentities(s)
	return s, nil
}

// addCertificates adds what a caller may know about the certificates that this node has and sees.
func (a nodeAdmin) addCertificates(s *fs.Status, caller pki.Role) {
	s.Certificates, s.EndingCertificates, s.CertificateEnd, s.AuthorityEnd = nil, nil, 0, 0 // s may be another node's
	tls := a.n.certs.tls
	if tls == nil {
		return
	}
	s.CertificateEnd, s.AuthorityEnd = fs.TimeOf(tls.Leaf().NotAfter), fs.TimeOf(tls.AuthorityEnd())
	if caller == pki.RoleAdmin {
		s.Certificates = a.n.transport.CertificatesSeen()
	}
	if caller == pki.RoleAdmin || caller == pki.RoleNode || caller == "" {
		s.EndingCertificates = tls.EndingClients()
	}
}

// addIdentities adds what this node knows about the identities and addresses of nodes.
func (a nodeAdmin) addIdentities(s *fs.Status) {
	s.Incidents = slices.DeleteFunc(a.n.incidents.All(), func(in fs.Incident) bool {
		return !slices.ContainsFunc(s.Nodes, func(m fs.NodeStatus) bool { return m.ID == in.Node && m.Member })
	})
	if a.n.meta.Restored() {
		s.Incidents = append(s.Incidents, fs.Incident{Kind: fs.IncidentRestored, Node: s.Node, Addr: a.n.Addr(), Time: s.Time})
	}
	for i := range s.Nodes {
		// Without a leader nobody records new addresses, and "dfs doctor" and "dfs recover" need them.
		if m := a.n.peers.Member(s.Nodes[i].ID); !s.Quorum && m.State.Works() {
			s.Nodes[i].Addr = cmp.Or(m.Addr, s.Nodes[i].Addr)
		}
	}
}

// statusWithout returns the status of a node without metadata: what another node knows about the cluster.
// own is what this node knows itself.
func (n *Node) statusWithout(ctx context.Context, own *fs.Status) (s *fs.Status, err error) {
	err = n.peers.AtLeaderOf(n.peers.WithMetadata(), statusTimeout, func(c *metarpc.Client) error {
		s, err = c.Status(ctx)
		return err
	})
	if errors.Is(err, fs.ErrUnavailable) {
		return own, nil // it has no quorum
	}
	if err != nil {
		return nil, err
	}
	raftmeta.HideFromCaller(ctx, s) // the other node has replied to this one, which may see more
	if s.Leader == s.Node {
		for i := range s.Sessions { // only the leader's own status has more
			s.Sessions[i] = fs.SessionStatus{Session: s.Sessions[i].Session, Mount: s.Sessions[i].Mount, IdleMillis: -1}
		}
	}
	s.Node, s.Version, s.Applied, s.Time = own.Node, own.Version, 0, fs.TimeOf(time.Now())
	return s, nil
}

// Raft implements fs.Admin. A node without metadata takes no part in Raft, so its term is 0. Its error
// names a node that does take part.
func (a nodeAdmin) Raft(ctx context.Context) (*fs.RaftStatus, error) {
	s, err := a.Node.Raft(ctx)
	if err != nil {
		return nil, err
	}
	if s.Term == 0 && s.Cluster != "" {
		if peers := a.n.peers.WithMetadata(); len(peers) > 0 {
			return nil, &fs.NotLeaderError{Leader: peers[0]}
		}
	}
	s.Restored = a.n.meta.Restored()
	if s.LastTime, err = a.n.meta.LastTime(); err != nil {
		return nil, fmt.Errorf("raft status: %w", err)
	}
	return s, nil
}

// nodeAuditor is an fs.Auditor whose dumps are up to date on every node.
type nodeAuditor struct{ keeperMeta }

// DumpMetadata implements fs.Auditor.
func (a nodeAuditor) DumpMetadata(ctx context.Context, to io.Writer) error {
	if err := a.flushAndCatchUp(ctx); err != nil {
		return err
	}
	return a.Node.DumpMetadata(ctx, to)
}

// writePieces serves metarpc.Client.WritePieces.
func (a nodeAuditor) writePieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) error {
	if err := a.flushAndCatchUp(ctx); err != nil {
		return err
	}
	return pieces.Send(to, r.Key, r.Known, func(fn func(key, value []byte) error) error {
		return a.Node.EachBackupRecord(ctx, r.Snapshot, fn)
	})
}

// flushAndCatchUp has the leader flush the mounts, and waits until this node has applied what is
// committed then.
func (a nodeAuditor) flushAndCatchUp(ctx context.Context) error {
	if err := raftmeta.MayDump(ctx); err != nil {
		return err
	}
	if err := a.catchUp(ctx); err != nil { // for the feature level
		return err
	}
	if err := a.flushMounts(ctx); err != nil {
		return fmt.Errorf("wait until the mounts have stored what programs have written: %w", err)
	}
	return a.catchUp(ctx)
}

// WriteDelta implements that method of fs.Mirrors.
func (a nodeAuditor) WriteDelta(ctx context.Context, r fs.DeltaRequest, to io.Writer) error {
	var err error
	switch r.To {
	case "":
		err = a.catchUp(ctx)
	case fs.DeltaPresent:
		err = a.flushAndCatchUp(ctx)
	default:
		err = a.anchorAndCatchUp(ctx, r)
	}
	if err != nil {
		return err
	}
	return a.Node.WriteDelta(ctx, r, to)
}

// anchorAndCatchUp makes sure that compaction does not move the data of a delta while a mirror
// copies it.
func (a nodeAuditor) anchorAndCatchUp(ctx context.Context, r fs.DeltaRequest) error {
	if err := raftmeta.MayDump(ctx); err != nil {
		return err
	}
	if err := a.catchUp(ctx); err != nil { // for the feature level
		return err
	}
	err := a.atLeader(ctx, state.LevelMovedHistory, metarpc.Config{}, func(c *metarpc.Client) error {
		return c.AnchorSnapshot(ctx, r.To, r.From)
	})
	if err != nil {
		return err
	}
	return a.catchUp(ctx)
}

// catchUp waits until this node has applied everything that was committed before the call.
func (a nodeAuditor) catchUp(ctx context.Context) error {
	index, err := a.Committed(ctx)
	if err != nil {
		return err
	}
	return a.n.catalog.Local.Reach(ctx, index)
}

const (
	// flushTimeout bounds how long a dump waits for mounts that have much to flush, or that hang.
	flushTimeout = 10 * time.Minute
	// flushAttemptTimeout is long, because each attempt waits for what was written during the last one.
	flushAttemptTimeout = 2 * time.Minute
)

// flushMounts does nothing while the leader may run an older version. The dump has the feature
// level, so its reader can tell.
func (a nodeAuditor) flushMounts(ctx context.Context) error {
	cfg := metarpc.Config{OpTimeout: flushTimeout, AttemptTimeout: flushAttemptTimeout}
	return a.atLeader(ctx, state.LevelFlushMounts, cfg, func(c *metarpc.Client) error { return c.FlushMounts(ctx) })
}

// atLeader calls fn with a client of the voters, unless the cluster is below a feature level.
func (a nodeAuditor) atLeader(ctx context.Context, level uint64, cfg metarpc.Config, fn func(*metarpc.Client) error) error {
	s, err := a.Status(ctx)
	if err != nil || s.Level < level {
		return err
	}
	for i := range s.Nodes {
		if s.Nodes[i].Voter {
			cfg.Peers = append(cfg.Peers, s.Nodes[i].Addr)
		}
	}
	c, err := a.n.peers.Client(cfg)
	if err != nil {
		return err
	}
	return errors.Join(fn(c), c.Close())
}

// ready returns nil if this node can serve mounts, and otherwise the reason why not.
func (n *Node) ready(ctx context.Context) error {
	s, err := n.currentStatus(ctx)
	if err != nil {
		return err
	}
	return diagnosis.Ready(s)
}

// health is the standard gRPC health service. The service "" reports whether the process runs, and
// "ready" the same as /readyz.
type health struct {
	grpc_health_v1.UnimplementedHealthServer
	n *Node
}

func (h *health) Check(ctx context.Context, r *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	serving := &grpc_health_v1.HealthCheckResponse{Status: grpc_health_v1.HealthCheckResponse_SERVING}
	switch r.GetService() {
	case "":
		serving.ProtoReflect().SetUnknown(r.ProtoReflect().GetUnknown()) // see padding
		return serving, nil
	case "ready":
		if h.n.ready(ctx) != nil {
			serving.Status = grpc_health_v1.HealthCheckResponse_NOT_SERVING
		}
		return serving, nil
	}
	return nil, status.Error(codes.NotFound, "unknown service: this node has \"\" and \"ready\"")
}

// currentStatus returns the node's status, or ErrUnavailable while the node is starting.
func (n *Node) currentStatus(ctx context.Context) (*fs.Status, error) {
	if !n.opened() {
		return nil, errStarting
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return n.Admin().Status(ctx)
}
