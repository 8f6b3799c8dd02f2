package manage

import (
	"context"
	"errors"
	"slices"

	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// AddrOf returns the address of a member.
func AddrOf(s *fs.Status, id fs.NodeID) (string, error) {
	i := slices.IndexFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member })
	if i < 0 {
		return "", NoNode(id, fs.ErrNotExist)
	}
	return s.Nodes[i].Addr, nil
}

// NoNode explains fs.ErrNotExist from a call about a node, and returns other errors unchanged.
func NoNode(id fs.NodeID, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return Refuse(fs.ErrNotExist, "there is no node %q, see \"dfs node ls\"", id)
	}
	return err
}

// ChangeDisk asks a node to change how it uses a disk, and returns the node's address.
func ChangeDisk(ctx context.Context, c *metarpc.Client, node, path string, change fs.DiskChange) (addr string, err error) {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return "", err
	}
	if addr, err = AddrOf(s, fs.NodeID(node)); err != nil {
		return "", err
	}
	path = printable.UTF8(path)
	err = c.ChangeDisk(ctx, addr, path, change)
	if errors.Is(err, fs.ErrNotExist) { // it may also be about a file of the disk
		isDisk := func(d fs.DiskStatus) bool { return d.Path == path }
		if s, failed := c.Admin(addr).Status(ctx); failed == nil && !slices.ContainsFunc(s.Disks, isDisk) {
			err = Refuse(fs.ErrNotExist, "node %s has no disk %q, see \"dfs node disk ls\"", node, path)
		}
	}
	return addr, err
}
