package node

import (
	"context"
	"fmt"

	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/dfsnode/service"
	"dfs/fs"
)

// Probe checks that the node does not hang. It syncs a small write to each of the disks that the
// node cannot do without, sends a job to the blob store's writer and reads the metadata's status. It
// blocks as long as a disk does, even after ctx has ended.
//
// A full disk is no error, and neither is a lost network, because a restart would not help. After
// any other error of a disk the node must not write to it any more, so Probe also makes Run return
// the error.
func (n *Node) Probe(ctx context.Context) error {
	dirs := []string{n.dir.Path, n.dir.Sub(datadir.Meta)}
	if n.home != nil {
		dirs = append(dirs, n.dir.Sub(datadir.Blobs))
	}
	for _, dir := range dirs {
		if err := service.ProbeDisk(dir, n.deps.Faults); err != nil {
			err = fmt.Errorf("probe of the disk under %s: %w", dir, err)
			n.fail(err)
			return err
		}
	}
	if n.home != nil {
		if err := n.home.Alive(ctx); err != nil {
			return fmt.Errorf("the writer of the blob store does not answer: %w", err)
		}
	}
	if _, err := n.meta.Status(ctx); err != nil {
		return fmt.Errorf("the metadata does not answer: %w", err)
	}
	return nil
}

// Describe returns the node's state in one line, for the service manager.
func (n *Node) Describe(ctx context.Context) string {
	s, err := n.currentStatus(ctx)
	if err != nil {
		return "status unknown: " + err.Error()
	}
	members, alive := 0, 0
	for _, m := range s.Nodes {
		if m.Member {
			members++
			if m.State == fs.NodeAlive {
				alive++
			}
		}
	}
	switch {
	case s.Cluster == "" && n.cfg.BootstrapExpect > 0:
		return fmt.Sprintf("belongs to no cluster yet; forms one when %d new nodes see each other", n.cfg.BootstrapExpect)
	case s.Cluster == "":
		return "belongs to no cluster yet; looks for one at " + n.cfg.Join
	case !s.Quorum:
		return fmt.Sprintf("in cluster %s, NO QUORUM: %d of %d nodes are alive", s.Cluster, alive, members)
	}
	return fmt.Sprintf("in cluster %s, led by %s; %d of %d nodes are alive", s.Cluster, s.Leader, alive, members)
}
