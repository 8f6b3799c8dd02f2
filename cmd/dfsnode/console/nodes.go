package console

import (
	"context"
	"slices"

	"dfs/cluster/pki"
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

// MachineRequest asks for the command that adds a machine.
type MachineRequest struct{ Role pki.Role }

// addMachine only says how to get that command, because a node makes no join tokens. "dfs console" answers
// the request itself.
func addMachine(_ context.Context, r *MachineRequest) (outcome, error) {
	if !slices.Contains([]pki.Role{pki.RoleNode, pki.RoleMount, pki.RoleAdmin}, r.Role) {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "the role %q: want node, mount or admin", r.Role)
	}
	return outcome{Command: "dfs join-token --command --role " + string(r.Role),
		Advice: "Run this on an operator's machine. It prints the command for the new machine. The cluster must use TLS."}, nil
}

type diskRequest struct {
	Node, Disk string
	Change     fs.DiskChange
}

func (c *Console) changeDisk(ctx context.Context, r *diskRequest) (outcome, error) {
	_, err := manage.ChangeDisk(ctx, c.cfg.Cluster, r.Node, r.Disk, r.Change)
	return outcome{}, err
}
