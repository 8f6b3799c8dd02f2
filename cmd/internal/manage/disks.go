package manage

import (
	"context"
	"slices"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// AddrOf returns the address of a member.
func AddrOf(s *fs.Status, id fs.NodeID) (string, error) {
	i := slices.IndexFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == id && n.Member })
	if i < 0 {
		return "", Refuse(fs.ErrNotExist, "there is no node %q, see \"dfs node ls\"", id)
	}
	return s.Nodes[i].Addr, nil
}

// ChangeDisk asks a node to change how it uses a disk, and returns the node's address.
func ChangeDisk(ctx context.Context, c *metarpc.Client, node, path string, change fs.DiskChange) (addr string, err error) {
	s, err := diagnosis.CurrentStatus(ctx, c)
	if err != nil {
		return "", err
	}
	if addr, err = AddrOf(s, fs.NodeID(node)); err != nil {
		return "", err
	}
	return addr, c.ChangeDisk(ctx, addr, printable.UTF8(path), change)
}
