package console

import (
	"context"

	"dfs/cmd/internal/manage"
	"dfs/fs"
)

// The changes of nodes and disks return at once, like the commands with --background. The overview
// shows their progress.

type drainRequest struct {
	Node  fs.NodeID
	Drain bool // false: the node stores file data again
}

func (c *Console) drainNode(ctx context.Context, r *drainRequest) (outcome, error) {
	if !r.Drain {
		return outcome{}, c.cfg.Cluster.DrainNode(ctx, r.Node, false)
	}
	_, err := manage.BeginDrain(ctx, c.cfg.Cluster, r.Node)
	return outcome{}, err
}

type diskRequest struct {
	Node, Disk string
	Change     fs.DiskChange
}

func (c *Console) changeDisk(ctx context.Context, r *diskRequest) (outcome, error) {
	_, err := manage.ChangeDisk(ctx, c.cfg.Cluster, r.Node, r.Disk, r.Change)
	return outcome{}, err
}
