package succession

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
)

// Transfer makes one of some voters the leader, or any voter if wanted is empty. It takes the first
// one that has the whole log and agrees. It returns nil when this node knows the new leader, because
// the successor may need this node's vote until then.
//
// The caller has called Adapter.HandOver, and adds no entries to the log meanwhile. An entry that is
// added nevertheless may cost an ordinary election. After an error no part of the transfer remains on
// this node.
func (t Term) Transfer(ctx context.Context, wanted []fs.NodeID) error {
	if err := t.startElection(ctx, wanted); err != nil {
		return err
	}
	for {
		if _, leader := t.Raft.LeaderWithID(); leader != "" && leader != t.Self {
			return nil
		}
		if err := retry.Sleep(ctx, t.Heartbeat/100); err != nil {
			return fmt.Errorf("no successor was elected: %w", err)
		}
	}
}

// startElection returns nil when a successor stands for election, or the term has ended in another way.
func (t Term) startElection(ctx context.Context, wanted []fs.NodeID) error {
	var refusal error
	asked := map[raft.ServerID]bool{}
	for t.lasts() {
		list := t.successors(wanted)
		list = slices.DeleteFunc(list, func(f follower) bool { return asked[f.ID] })
		if len(list) == 0 && refusal != nil {
			return refusal
		}
		for _, f := range list {
			// The probe also tells the successor that this node hands over.
			if f.lastLog != t.Raft.LastIndex() || t.probe(ctx, f.Server) != hasWholeLog {
				continue
			}
			asked[f.ID] = true
			if refusal = t.askToStand(ctx, f.Server); refusal == nil {
				return nil
			}
		}
		t.Raft.VerifyLeader() // sends heartbeats, whose replies say where the logs end
		if err := retry.Sleep(ctx, t.Heartbeat/50); err != nil {
			return fmt.Errorf("no successor has the whole log: %w", err)
		}
	}
	return nil
}

// successors returns the wanted voters that reply, in the same order.
func (t Term) successors(wanted []fs.NodeID) []follower {
	list, _ := t.followers()
	list = replying(list)
	if len(wanted) == 0 {
		return list
	}
	rank := func(f follower) int { return slices.Index(wanted, consensus.NodeOf(f.ID)) }
	list = slices.DeleteFunc(list, func(f follower) bool { return rank(f) < 0 })
	slices.SortFunc(list, func(a, b follower) int { return rank(a) - rank(b) })
	return list
}

func (t Term) askToStand(ctx context.Context, s raft.Server) error {
	err := t.call(ctx, func() error {
		return t.Adapter.TimeoutNow(s.ID, s.Address, &raft.TimeoutNowRequest{RPCHeader: t.header()}, &raft.TimeoutNowResponse{})
	})
	if err != nil {
		return fmt.Errorf("ask %s to stand for election: %w", consensus.NodeOf(s.ID), err)
	}
	return nil
}
