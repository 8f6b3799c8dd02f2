package metarpc

import (
	"context"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Join implements fs.Membership, at the leader.
func (c *Client) Join(ctx context.Context, node fs.NodeInfo, cluster string) (j fs.Joined, err error) {
	err = atLeader(ctx, c, "join", toJoin(node, cluster), checkJoin, metapb.ClusterClient.Join,
		func(rep *metapb.JoinReply) { j = fromJoined(rep) })
	return j, err
}

// Removal implements fs.Membership, at the leader.
func (c *Client) Removal(ctx context.Context, node fs.NodeID) (*fs.Removal, error) {
	return c.RemovalWithout(ctx, node, nil)
}

// RemovalWithout is Removal, if the copies on some other nodes do not count. Below feature level 16, the
// leader may ignore these nodes.
func (c *Client) RemovalWithout(ctx context.Context, node fs.NodeID, without []fs.NodeID) (*fs.Removal, error) {
	return c.RemovalDoubting(ctx, node, fs.Doubted{Nodes: without})
}

// RemovalDoubting is RemovalWithout that can also doubt single copies.
func (c *Client) RemovalDoubting(ctx context.Context, node fs.NodeID, d fs.Doubted) (r *fs.Removal, err error) {
	req := toRemovalRequest(node, d)
	err = longAtLeader(ctx, c, "removal", req, checkRemoval, metapb.ClusterClient.Removal,
		func(rep *metapb.RemovalReply) { r = fromRemoval(rep) })
	return r, err
}

// RemoveNode implements fs.Membership, at the leader.
func (c *Client) RemoveNode(ctx context.Context, node fs.NodeID, force bool) error {
	req := &metapb.RemoveNodeRequest{Node: string(node), Force: force}
	return longAtLeader(ctx, c, "remove node", req, checkRemoveNode, metapb.ClusterClient.RemoveNode, nil)
}

// DrainNode implements fs.Membership, at the leader.
func (c *Client) DrainNode(ctx context.Context, node fs.NodeID, drain bool) error {
	req := &metapb.DrainNodeRequest{Node: string(node), Drain: drain}
	return atLeader(ctx, c, "drain node", req, checkDrainNode, metapb.ClusterClient.DrainNode, nil)
}

// SetRepair replaces the limits of the repair. ErrNotSupported: a member runs an older version of dfs.
func (c *Client) SetRepair(ctx context.Context, s fs.RepairSettings) error {
	return c.retry(ctx, "limit the repair", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewRepairClient(conn).Set(ctx, toRepairSettings(s), callOptions()...)
		return err
	})
}

// NoteBackup tells the cluster of a complete backup, or of a schedule. The leader sets b.Time. It needs
// feature level 15.
func (c *Client) NoteBackup(ctx context.Context, b fs.BackupStatus) error {
	return c.retry(ctx, "note a backup", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewBackupsClient(conn).Note(ctx, toBackupStatus(b), callOptions()...)
		return err
	})
}

// UnwatchBackups removes a place from fs.Status.Backups, if it is there.
func (c *Client) UnwatchBackups(ctx context.Context, place string) error {
	return c.retry(ctx, "stop watching backups", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewBackupsClient(conn).Unwatch(ctx, &metapb.BackupStatus{Place: []byte(place)}, callOptions()...)
		return err
	})
}

// SetRateLimit replaces the limit of a mount or an account, or removes it if both rates are 0. It needs
// feature level 15. ErrTooLarge: there are fs.RateLimitsMax limits already.
func (c *Client) SetRateLimit(ctx context.Context, l fs.RateLimit) error {
	return c.retry(ctx, "set a rate limit", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewRestraintsClient(conn).SetRateLimit(ctx, toRateLimit(l), callOptions()...)
		return err
	})
}

// EndSession begins to end the session of another client. The caller repeats it until it returns
// fs.ErrFenced, because a new leader does not know of the request.
func (c *Client) EndSession(ctx context.Context, s fs.Session) error {
	return c.retry(ctx, "end a session", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewRestraintsClient(conn).EndSession(ctx, toSession(s), callOptions()...)
		return err
	})
}

// GiveUpReplicas implements fs.Membership, at the leader.
func (c *Client) GiveUpReplicas(ctx context.Context, node fs.NodeID, blobs []fs.BlobID) error {
	req := &metapb.GiveUpReplicasRequest{Node: string(node), Blobs: each(blobs, toBlobID)}
	return atLeader(ctx, c, "give up replicas", req, checkGiveUpReplicas, metapb.ClusterClient.GiveUpReplicas, nil)
}

// VoidVotes tells the leader that a node may have lost blobs that it has staged; see fs.Tx.StagedAfter.
// It does nothing while a member runs an older version of dfs.
func (c *Client) VoidVotes(ctx context.Context, node fs.NodeID) error {
	req := &metapb.GiveUpReplicasRequest{Node: string(node), Votes: true}
	return atLeader(ctx, c, "void votes", req, checkGiveUpReplicas, metapb.ClusterClient.GiveUpReplicas, nil)
}
