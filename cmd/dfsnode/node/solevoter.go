package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta"
)

// MakeSoleVoter makes the node with this data directory the only voter of its cluster, for use
// after a majority was lost for good. It writes the next steps to out. The node must not be
// running.
func MakeSoleVoter(ctx context.Context, cfg Config, deps Deps, out io.Writer) (err error) {
	dir, err := openDirectory(cfg.Dir, cfg.Name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	keys, err := readKeys(ctx, &cfg, dir, deps.Logger)
	if err != nil {
		return err
	}
	others, last, err := raftmeta.MakeSoleVoterAsOf(raftmeta.Config{ID: dir.id, Dir: dir.sub(metaName), Keys: keys, Faults: deps.Faults, Logger: deps.Logger})
	if err != nil {
		return fmt.Errorf("make node %s the only voter: %w", dir.id, err)
	}
	_, err = fmt.Fprintf(out, soleVoterDone, dir.id, diagnosis.MissingSince(last, time.Now()), names(others))
	return err
}

const soleVoterDone = `Node %s is now the only voter of its cluster. Everything that it did not know is lost.
%s
Next:
  1. Start this node as usual, without --sole-voter.
  2. Start the other members (%s), if they still exist. They set their old metadata aside and copy
     that of this node. If they cannot find it, add --join and its address.
  3. Remove the members that will not come back:   dfs node remove NODE --force
  4. Check which files have lost data:   dfs fsck
`

func names(nodes []fs.NodeID) string {
	if len(nodes) == 0 {
		return "none"
	}
	list := make([]string, len(nodes))
	for i, id := range nodes {
		list[i] = string(id)
	}
	return strings.Join(list, ", ")
}
