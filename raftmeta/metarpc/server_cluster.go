package metarpc

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// clusterServer serves operators and nodes. Only the leader serves calls that change something,
// and lists of quotas, tokens, accounts and locks; any node serves the others.
type clusterServer struct {
	metapb.UnimplementedClusterServer
	to     Services
	audits chan struct{} // one token for each call of serveLong
	limit  *limiter
}

func notServed(what string) error {
	return fmt.Errorf("this node does not serve %s: %w", what, fs.ErrNotSupported)
}

// query serves a call of the Cluster service. invalid is the result of validating the request. served
// says whether this node has the implementation; what names it in the error.
func query[Out, Rep any](ctx context.Context, s *clusterServer, invalid error, served bool, what string,
	call func() (Out, error), convert func(Out) *Rep) (*Rep, error) {
	if invalid == nil && !served {
		invalid = notServed(what)
	}
	check := func(struct{}) error { return invalid }
	return serve(ctx, s.limit, struct{}{}, check, func(context.Context) (Out, error) { return call() }, convert)
}

// change is query for a call without a result.
func (s *clusterServer) change(ctx context.Context, invalid error, served bool, what string,
	call func() error) (*metapb.Empty, error) {
	return query(ctx, s, invalid, served, what, func() (*metapb.Empty, error) { return &metapb.Empty{}, call() }, identity)
}

func (s *clusterServer) Join(ctx context.Context, r *metapb.JoinRequest) (*metapb.JoinReply, error) {
	return query(ctx, s, checkJoin(r), s.to.Membership != nil, "membership", func() (fs.Joined, error) {
		return s.to.Membership.Join(ctx, fromJoin(r), r.GetCluster())
	}, toJoined)
}

func (s *clusterServer) Removal(ctx context.Context, r *metapb.RemovalRequest) (*metapb.RemovalReply, error) {
	if len(r.GetDamaged()) > 0 {
		return query(ctx, s, checkRemoval(r), s.to.RemovalDoubting != nil, "membership", func() (*fs.Removal, error) {
			return s.to.RemovalDoubting(ctx, fs.NodeID(r.GetNode()), doubtedOf(r))
		}, toRemoval)
	}
	if len(r.GetWithout()) > 0 {
		return query(ctx, s, checkRemoval(r), s.to.RemovalWithout != nil, "membership", func() (*fs.Removal, error) {
			return s.to.RemovalWithout(ctx, fs.NodeID(r.GetNode()), each(r.GetWithout(), fromNodeID))
		}, toRemoval)
	}
	return query(ctx, s, checkRemoval(r), s.to.Membership != nil, "membership", func() (*fs.Removal, error) {
		return s.to.Membership.Removal(ctx, fs.NodeID(r.GetNode()))
	}, toRemoval)
}

func (s *clusterServer) RemoveNode(ctx context.Context, r *metapb.RemoveNodeRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkRemoveNode(r), s.to.Membership != nil, "membership", func() error {
		return s.to.Membership.RemoveNode(ctx, fs.NodeID(r.GetNode()), r.GetForce())
	})
}

func (s *clusterServer) DrainNode(ctx context.Context, r *metapb.DrainNodeRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkDrainNode(r), s.to.Membership != nil, "membership", func() error {
		return s.to.Membership.DrainNode(ctx, fs.NodeID(r.GetNode()), r.GetDrain())
	})
}

func (s *clusterServer) GiveUpReplicas(ctx context.Context, r *metapb.GiveUpReplicasRequest) (*metapb.Empty, error) {
	if r.GetVotes() {
		return s.change(ctx, checkGiveUpReplicas(r), s.to.VoidVotes != nil, "membership", func() error {
			return s.to.VoidVotes(ctx, fs.NodeID(r.GetNode()))
		})
	}
	return s.change(ctx, checkGiveUpReplicas(r), s.to.Membership != nil, "membership", func() error {
		return s.to.Membership.GiveUpReplicas(ctx, fs.NodeID(r.GetNode()), each(r.GetBlobs(), fromBlobID))
	})
}

func (s *clusterServer) Status(ctx context.Context, r *metapb.Empty) (*metapb.StatusReply, error) {
	return query(ctx, s, nil, s.to.Admin != nil, "status", func() (*fs.Status, error) {
		return s.to.Admin.Status(ctx)
	}, toStatus)
}

func (s *clusterServer) Scrub(ctx context.Context, r *metapb.Empty) (*metapb.Empty, error) {
	return s.change(ctx, nil, s.to.Scrub != nil, "checks of blobs", func() error {
		s.to.Scrub()
		return s.noteAct(ctx, "scrub", "", nil)
	})
}

func (s *clusterServer) ChangeDisk(ctx context.Context, r *metapb.ChangeDiskRequest) (*metapb.Empty, error) {
	return s.change(ctx, nil, s.to.ChangeDisk != nil, "disks", func() error {
		change := fs.DiskChange(r.GetChange())
		return s.noteAct(ctx, "disk-"+string(change), r.GetPath(), s.to.ChangeDisk(r.GetPath(), change))
	})
}

func (s *clusterServer) Recover(ctx context.Context, r *metapb.RecoverRequest) (*metapb.Empty, error) {
	return s.change(ctx, nil, s.to.Recover != nil, "recoveries", func() error {
		return s.noteAct(ctx, "recover", "", s.to.Recover(ctx, fs.LogEnd{Last: r.GetLast(), LastTerm: r.GetLastTerm()}))
	})
}

// noteAct calls Services.NoteAct if an act has succeeded, and returns its result.
func (s *clusterServer) noteAct(ctx context.Context, event, name string, result error) error {
	if result == nil && s.to.NoteAct != nil {
		s.to.NoteAct(ctx, event, name)
	}
	return result
}

func (s *clusterServer) Transactions(ctx context.Context, r *metapb.TransactionsRequest) (*metapb.TransactionsReply, error) {
	return query(ctx, s, checkTransactions(r), s.to.Admin != nil, "transactions", func() ([]fs.TxStatus, error) {
		return s.to.Admin.Transactions(ctx, int(r.GetLimit()))
	}, func(t []fs.TxStatus) *metapb.TransactionsReply {
		return &metapb.TransactionsReply{Transactions: each(t, toTxStatus)}
	})
}

func (s *clusterServer) Transaction(ctx context.Context, r *metapb.TxID) (*metapb.TxStatus, error) {
	return query(ctx, s, checkTxID(r), s.to.Admin != nil, "transactions", func() (*fs.TxStatus, error) {
		return s.to.Admin.Transaction(ctx, fromTxID(r))
	}, func(t *fs.TxStatus) *metapb.TxStatus { return toTxStatus(*t) })
}

func (s *clusterServer) Raft(ctx context.Context, r *metapb.Empty) (*metapb.RaftReply, error) {
	return query(ctx, s, nil, s.to.Admin != nil, "the status of Raft", func() (*fs.RaftStatus, error) {
		return s.to.Admin.Raft(ctx)
	}, toRaft)
}

func (s *clusterServer) Explain(ctx context.Context, r *metapb.ExplainRequest) (*metapb.ExplainReply, error) {
	return query(ctx, s, checkExplain(r), s.to.Admin != nil, "explanations", func() (*fs.Explanation, error) {
		return s.to.Admin.Explain(receiveSizesWish(ctx), string(r.GetPath()))
	}, toExplanation)
}

type repairServer struct {
	metapb.UnimplementedRepairServer
	cluster *clusterServer
}

func (s repairServer) Set(ctx context.Context, r *metapb.RepairSettings) (*metapb.Empty, error) {
	set := s.cluster.to.SetRepair
	return s.cluster.change(ctx, nil, set != nil, "repairs", func() error { return set(ctx, fromRepairSettings(r)) })
}

type backupsServer struct {
	metapb.UnimplementedBackupsServer
	cluster *clusterServer
}

func (s backupsServer) Note(ctx context.Context, r *metapb.BackupStatus) (*metapb.Empty, error) {
	note := s.cluster.to.NoteBackup
	return s.cluster.change(ctx, nil, note != nil, "backups", func() error { return note(ctx, fromBackupStatus(r), false) })
}

func (s backupsServer) Unwatch(ctx context.Context, r *metapb.BackupStatus) (*metapb.Empty, error) {
	note := s.cluster.to.NoteBackup
	return s.cluster.change(ctx, nil, note != nil, "backups", func() error { return note(ctx, fromBackupStatus(r), true) })
}

type restraintsServer struct {
	metapb.UnimplementedRestraintsServer
	cluster *clusterServer
}

func (s restraintsServer) SetRateLimit(ctx context.Context, r *metapb.RateLimit) (*metapb.Empty, error) {
	set := s.cluster.to.SetRateLimit
	return s.cluster.change(ctx, nil, set != nil, "rate limits", func() error { return set(ctx, fromRateLimit(r)) })
}

func (s restraintsServer) EndSession(ctx context.Context, r *metapb.Session) (*metapb.Empty, error) {
	end := s.cluster.to.EndSession
	return s.cluster.change(ctx, checkSession(r), end != nil, "ends of sessions",
		func() error { return end(ctx, fromSession(r)) })
}
