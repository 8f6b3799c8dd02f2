package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"dfs/blob/compact"
	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// roleWatch compares the option --witness with the role that the metadata has for this node.
type roleWatch struct {
	warned bool // of the feature level
}

// differs reports whether the node should ask the leader for its role. s is the node's own status.
func (w *roleWatch) differs(s *fs.Status, witness bool, log *slog.Logger) bool {
	i := slices.IndexFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == s.Node && n.Member })
	if i < 0 || s.CatchingUp() || s.Nodes[i].Witness == witness {
		return false
	}
	if s.Level >= state.LevelWitnesses {
		return true
	}
	if !w.warned {
		w.warned = true
		log.Warn(fmt.Sprintf("--witness has no effect yet: it needs feature level %d, and the cluster has level %d. "+
			"This node becomes a witness when all nodes run this version of dfs without --max-feature-level. Until then "+
			`it stores file data like a server, unless you run "dfs node drain %s"`, state.LevelWitnesses, s.Level, s.Node))
	}
	return false
}

// sparingWitness refuses to compact while a witness stands in for a server. Compaction would copy old data
// to the witness, whose small disk is for new data.
type sparingWitness struct {
	compact.Files
	status func(context.Context) (*fs.Status, error)
}

// Repack implements compact.Files.
func (s sparingWitness) Repack(ctx context.Context, list []state.MappedExtent) (uint64, error) {
	status, err := s.status(ctx)
	if err != nil {
		return 0, err
	}
	if slices.ContainsFunc(status.Nodes, func(n fs.NodeStatus) bool { return space.Of(&n.NodeInfo).StandsIn }) {
		return 0, fmt.Errorf("a server is away, and a witness takes only new data: %w", fs.ErrUnavailable)
	}
	return s.Files.Repack(ctx, list)
}
