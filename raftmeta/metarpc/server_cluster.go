package metarpc

import (
	"context"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// clusterServer serves operators and nodes. Only the leader answers calls that change something,
// and lists of quotas, tokens, accounts and locks; any node answers the others.
type clusterServer struct {
	metapb.UnimplementedClusterServer
	admin        fs.Admin
	scrub        func()
	changeDisk   func(string, fs.DiskChange) error
	recover      func(context.Context, fs.LogEnd) error
	membership   fs.Membership
	tokens       fs.JoinTokens
	accounts     fs.Accounts
	certificates fs.Certificates
	locks        fs.LockLister
	quotas       fs.Quotas
	snapshots    fs.Snapshots
	watcher      fs.Watcher
	auditor      fs.Auditor
	flushMounts  func(context.Context) error
	audits       chan struct{} // one token for each call of serveLong
	limit        *limiter
}

func notServed(what string) error {
	return fmt.Errorf("this node does not serve %s: %w", what, fs.ErrNotSupported)
}

func (s *clusterServer) Join(ctx context.Context, r *metapb.JoinRequest) (*metapb.JoinReply, error) {
	return serve(ctx, s.limit, r, checkJoin, func(ctx context.Context, r *metapb.JoinRequest) (fs.Joined, error) {
		if s.membership == nil {
			return fs.Joined{}, notServed("membership")
		}
		return s.membership.Join(ctx, fromJoin(r), r.GetCluster())
	}, toJoined)
}

func (s *clusterServer) Removal(ctx context.Context, r *metapb.RemovalRequest) (*metapb.RemovalReply, error) {
	return serve(ctx, s.limit, r, checkRemoval, func(ctx context.Context, r *metapb.RemovalRequest) (*fs.Removal, error) {
		if s.membership == nil {
			return nil, notServed("membership")
		}
		return s.membership.Removal(ctx, fs.NodeID(r.GetNode()))
	}, toRemoval)
}

func (s *clusterServer) RemoveNode(ctx context.Context, r *metapb.RemoveNodeRequest) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, checkRemoveNode, func(ctx context.Context, r *metapb.RemoveNodeRequest) (*metapb.Empty, error) {
		if s.membership == nil {
			return nil, notServed("membership")
		}
		return &metapb.Empty{}, s.membership.RemoveNode(ctx, fs.NodeID(r.GetNode()), r.GetForce())
	}, identity)
}

func (s *clusterServer) DrainNode(ctx context.Context, r *metapb.DrainNodeRequest) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, checkDrainNode, func(ctx context.Context, r *metapb.DrainNodeRequest) (*metapb.Empty, error) {
		if s.membership == nil {
			return nil, notServed("membership")
		}
		return &metapb.Empty{}, s.membership.DrainNode(ctx, fs.NodeID(r.GetNode()), r.GetDrain())
	}, identity)
}

func (s *clusterServer) GiveUpReplicas(ctx context.Context, r *metapb.GiveUpReplicasRequest) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, checkGiveUpReplicas, func(ctx context.Context, r *metapb.GiveUpReplicasRequest) (*metapb.Empty, error) {
		if s.membership == nil {
			return nil, notServed("membership")
		}
		return &metapb.Empty{}, s.membership.GiveUpReplicas(ctx, fs.NodeID(r.GetNode()), each(r.GetBlobs(), fromBlobID))
	}, identity)
}

func (s *clusterServer) Status(ctx context.Context, r *metapb.Empty) (*metapb.StatusReply, error) {
	return serve(ctx, s.limit, r, noCheck, func(ctx context.Context, _ *metapb.Empty) (*fs.Status, error) {
		if s.admin == nil {
			return nil, notServed("status")
		}
		return s.admin.Status(ctx)
	}, toStatus)
}

func (s *clusterServer) Scrub(ctx context.Context, r *metapb.Empty) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, noCheck, func(context.Context, *metapb.Empty) (*metapb.Empty, error) {
		if s.scrub == nil {
			return nil, notServed("checks of blobs")
		}
		s.scrub()
		return &metapb.Empty{}, nil
	}, identity)
}

func (s *clusterServer) ChangeDisk(ctx context.Context, r *metapb.ChangeDiskRequest) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, noCheck, func(_ context.Context, r *metapb.ChangeDiskRequest) (*metapb.Empty, error) {
		if s.changeDisk == nil {
			return nil, notServed("disks")
		}
		return &metapb.Empty{}, s.changeDisk(r.GetPath(), fs.DiskChange(r.GetChange()))
	}, identity)
}

func (s *clusterServer) Recover(ctx context.Context, r *metapb.RecoverRequest) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, noCheck, func(ctx context.Context, r *metapb.RecoverRequest) (*metapb.Empty, error) {
		if s.recover == nil {
			return nil, notServed("recoveries")
		}
		return &metapb.Empty{}, s.recover(ctx, fs.LogEnd{Last: r.GetLast(), LastTerm: r.GetLastTerm()})
	}, identity)
}

func (s *clusterServer) Transactions(ctx context.Context, r *metapb.TransactionsRequest) (*metapb.TransactionsReply, error) {
	return serve(ctx, s.limit, r, checkTransactions, func(ctx context.Context, r *metapb.TransactionsRequest) ([]fs.TxStatus, error) {
		if s.admin == nil {
			return nil, notServed("transactions")
		}
		return s.admin.Transactions(ctx, int(r.GetLimit()))
	}, func(t []fs.TxStatus) *metapb.TransactionsReply {
		return &metapb.TransactionsReply{Transactions: each(t, toTxStatus)}
	})
}

func (s *clusterServer) Transaction(ctx context.Context, r *metapb.TxID) (*metapb.TxStatus, error) {
	return serve(ctx, s.limit, r, checkTxID, func(ctx context.Context, r *metapb.TxID) (*fs.TxStatus, error) {
		if s.admin == nil {
			return nil, notServed("transactions")
		}
		return s.admin.Transaction(ctx, fromTxID(r))
	}, func(t *fs.TxStatus) *metapb.TxStatus { return toTxStatus(*t) })
}

func (s *clusterServer) Raft(ctx context.Context, r *metapb.Empty) (*metapb.RaftReply, error) {
	return serve(ctx, s.limit, r, noCheck, func(ctx context.Context, _ *metapb.Empty) (*fs.RaftStatus, error) {
		if s.admin == nil {
			return nil, notServed("the status of Raft")
		}
		return s.admin.Raft(ctx)
	}, toRaft)
}

func (s *clusterServer) Explain(ctx context.Context, r *metapb.ExplainRequest) (*metapb.ExplainReply, error) {
	return serve(ctx, s.limit, r, checkExplain, func(ctx context.Context, r *metapb.ExplainRequest) (*fs.Explanation, error) {
		if s.admin == nil {
			return nil, notServed("explanations")
		}
		return s.admin.Explain(ctx, string(r.GetPath()))
	}, toExplanation)
}
