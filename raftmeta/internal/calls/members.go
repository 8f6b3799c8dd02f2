package calls

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/membership"
	"dfs/raftmeta/state"
)

// Admin serves the calls about members, accounts, join tokens and certificates.
type Admin struct{ node Node }

// NewAdmin returns the Admin of a node.
func NewAdmin(n Node) *Admin { return &Admin{n} }

// Join implements fs.Membership. It may be repeated. A node calls it at every start, because its
// address may have changed.
func (a *Admin) Join(ctx context.Context, node fs.NodeInfo, cluster string) (fs.Joined, error) {
	ctx, cancel := a.node.bound(ctx)
	defer cancel()
	joined, err := a.join(ctx, node, cluster)
	if err != nil {
		return fs.Joined{}, fmt.Errorf("join %s: %w", node.ID, err)
	}
	return joined, nil
}

func (a *Admin) join(ctx context.Context, node fs.NodeInfo, cluster string) (j fs.Joined, err error) {
	if err := consensus.CheckNode(node); err != nil {
		return j, err
	}
	j.Cluster, err = ask(ctx, &a.node, func(v state.View) (string, error) {
		c, ok, err := v.Config()
		if err == nil && !ok {
			err = fmt.Errorf("the cluster is still being formed: %w", fs.ErrUnavailable)
		}
		return c.Cluster, err
	})
	if err != nil {
		return j, err
	}
	if cluster != "" && cluster != j.Cluster {
		return j, fmt.Errorf("the node belongs to cluster %s, this is cluster %s: %w", cluster, j.Cluster, fs.ErrWrongCluster)
	}
	_, members, err := a.node.Leading(ctx)
	if err != nil {
		return j, err
	}
	j.Metadata, err = members.Join(ctx, node)
	j.Recovered = membership.RecoveredAt(members.Raft().CurrentTerm())
	return j, err
}

// members returns the Manager of the present term, for a call that sets its own time-outs.
func (a *Admin) members(ctx context.Context) (*membership.Manager, error) {
	ctx, cancel := a.node.bound(ctx)
	defer cancel()
	_, members, err := a.node.Leading(ctx)
	return members, err
}

// RemoveNode implements fs.Membership. The leader cannot remove itself: it transfers its
// leadership, and the caller asks the next leader.
func (a *Admin) RemoveNode(ctx context.Context, id fs.NodeID, force bool) error {
	members, err := a.members(ctx)
	if err == nil {
		err = members.Remove(ctx, id, force)
	}
	if err != nil {
		return fmt.Errorf("remove node %s: %w", id, err)
	}
	return nil
}

// Removal implements fs.Membership.
func (a *Admin) Removal(ctx context.Context, id fs.NodeID) (*fs.Removal, error) {
	return a.RemovalWithout(ctx, id, nil)
}

// RemovalWithout is Removal, if the copies on some other nodes do not count.
func (a *Admin) RemovalWithout(ctx context.Context, id fs.NodeID, without []fs.NodeID) (*fs.Removal, error) {
	return a.RemovalDoubting(ctx, id, fs.Doubted{Nodes: without})
}

// RemovalDoubting is RemovalWithout that can also doubt single copies.
func (a *Admin) RemovalDoubting(ctx context.Context, id fs.NodeID, d fs.Doubted) (*fs.Removal, error) {
	members, err := a.members(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := members.Removal(ctx, id, d)
	if err != nil {
		return nil, fmt.Errorf("removal of node %s: %w", id, err)
	}
	return plan, nil
}

// DrainNode implements fs.Membership. The blob keeper of the leader moves the replicas.
func (a *Admin) DrainNode(ctx context.Context, id fs.NodeID, drain bool) error {
	if _, err := a.node.Change(ctx, &command.DrainNode{Node: id, Drain: drain}); err != nil {
		return fmt.Errorf("drain node %s: %w", id, err)
	}
	return nil
}

// GiveUpReplicas implements fs.Membership.
func (a *Admin) GiveUpReplicas(ctx context.Context, id fs.NodeID, blobs []fs.BlobID) error {
	for _, b := range blobs {
		_, err := a.node.Change(ctx, &command.SetReplicas{Blob: b, Remove: []fs.NodeID{id}})
		if err != nil && !errors.Is(err, fs.ErrInvalid) && !errors.Is(err, fs.ErrNotExist) { // the last replica; a deleted blob
			return fmt.Errorf("remove node %s from the replicas of blob %s: %w", id, b, err)
		}
	}
	return nil
}

// VoidVotes proposes command.VoidVotes. It does nothing below the feature level of that command.
func (a *Admin) VoidVotes(ctx context.Context, id fs.NodeID) error {
	if _, err := a.node.Change(ctx, &command.VoidVotes{Node: id}); err != nil && !errors.Is(err, fs.ErrNotSupported) {
		return fmt.Errorf("void the votes of node %s: %w", id, err)
	}
	return nil
}

// SetRepair replaces the limits of the repair. All nodes apply them within seconds.
func (a *Admin) SetRepair(ctx context.Context, s fs.RepairSettings) error {
	err := s.Validate()
	if err == nil {
		_, err = a.node.Change(ctx, &command.SetRepair{RepairSettings: s})
	}
	if err != nil {
		return fmt.Errorf("set the limits of the repair: %w", err)
	}
	return nil
}
