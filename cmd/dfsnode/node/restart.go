package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta"
	"dfs/raftmeta/storage"
)

// metadataChange changes the metadata in the data directory of a closed node.
type metadataChange func(context.Context, Config, *Deps, *datadir.Dir) error

// Restart is an error of Run. The node must be closed. After Prepare it can be opened again. So the
// metadata is replaced only while nothing uses it.
type Restart struct {
	change metadataChange
	peers  []string // gossip addresses of the other nodes
	reason error
}

func (r *Restart) Error() string { return fmt.Sprintf("the node has to start again: %v", r.reason) }

// Prepare changes the metadata in the data directory of a closed node.
func (r *Restart) Prepare(ctx context.Context, cfg Config, deps *Deps) error {
	deps.Peers = r.peers
	return r.change.apply(ctx, cfg, deps)
}

func (change metadataChange) apply(ctx context.Context, cfg Config, deps *Deps) error {
	dir, err := datadir.Open(cfg.Dir, cfg.Name)
	if err != nil {
		return err
	}
	return errors.Join(change(ctx, cfg, deps, dir), dir.Close())
}

// setMetadataAside is a change for Restart, after which the node joins its cluster as a new member.
func setMetadataAside(_ context.Context, _ Config, deps *Deps, dir *datadir.Dir) error {
	old, err := storage.SetAside(dir.Sub(datadir.Meta))
	if err != nil {
		return fmt.Errorf("set the old metadata aside: %w", err)
	}
	deps.Logger.Warn("this node joins its cluster again as a new member; delete its old metadata when you are sure "+
		"that nothing is missing: until then, and until its next start, the node also keeps all file data", "old", old)
	return nil
}

// deleteMetadata is a change for Restart, after which the node only stores file data.
func deleteMetadata(_ context.Context, _ Config, _ *Deps, dir *datadir.Dir) error {
	if err := storage.Discard(dir.Sub(datadir.Meta)); err != nil {
		return fmt.Errorf("delete the metadata, which this node does not need any more: %w", err)
	}
	return nil
}

// recover makes this node the only voter of its cluster, if it has no leader, and its log still ends
// where the caller believes.
func (ms *membership) recover(ctx context.Context, end fs.LogEnd) error {
	s, err := ms.n.meta.Raft(ctx)
	switch {
	case err != nil:
		return err
	case s.Quorum:
		return fmt.Errorf("node %s has a leader, so there is nothing to recover: %w", ms.n.dir.ID, fs.ErrConflict)
	case s.End() != end:
		return fmt.Errorf("the log of node %s has changed; try again: %w", ms.n.dir.ID, fs.ErrConflict)
	}
	ms.n.log.Warn("an operator makes this node the only voter of its cluster", "last", end.Last, "term", end.LastTerm)
	ms.n.fail(ms.restart(becomeSoleVoter(io.Discard), errors.New("it becomes the only voter")))
	return nil
}

// rejoin prepares a node whose cluster was recovered without it for the next Join. If it has metadata, that
// must be replaced, and the error is a *Restart.
func (ms *membership) rejoin(reason error) error {
	ms.n.log.Warn("the cluster was recovered without this node", "node", ms.n.dir.ID, "err", reason)
	if has, err := ms.n.meta.HasState(); err != nil || has {
		return errors.Join(err, ms.restart(setMetadataAside, reason))
	}
	marker, err := storage.SetFollowedAside(ms.n.dir.Sub(datadir.Meta))
	if err != nil {
		return fmt.Errorf("note that the cluster was recovered: %w", err)
	}
	ms.n.log.Warn("this node keeps all file data, because the recovered metadata may lack some; delete this directory "+
		"when you are sure that nothing is missing: the node then deletes what the metadata does not list, "+
		"after its next start", "directory", marker)
	return nil
}

func (ms *membership) restart(change metadataChange, reason error) error {
	r := &Restart{change: change, reason: reason}
	for _, m := range ms.n.ring.Details() {
		if m.ID != ms.n.dir.ID {
			r.peers = append(r.peers, m.Gossip)
		}
	}
	return r
}

// MakeSoleVoter makes the node with this data directory the only voter of its cluster, for use
// after a majority was lost for good. It writes the next steps to out. The node must not be
// running.
func MakeSoleVoter(ctx context.Context, cfg Config, deps Deps, out io.Writer) error {
	return becomeSoleVoter(out).apply(ctx, cfg, &deps)
}

func becomeSoleVoter(out io.Writer) metadataChange {
	return func(ctx context.Context, cfg Config, deps *Deps, dir *datadir.Dir) error {
		keys, err := dir.ReadKeys(ctx, cfg.Encryption, deps.Logger)
		if err != nil {
			return err
		}
		others, last, err := raftmeta.MakeSoleVoterAsOf(raftmeta.Config{ID: dir.ID, Dir: dir.Sub(datadir.Meta), Keys: keys,
			MaxLevel: cfg.MaxFeatureLevel, Faults: deps.Faults, Logger: deps.Logger})
		if err != nil {
			return fmt.Errorf("make node %s the only voter: %w", dir.ID, err)
		}
		var names []string
		for _, id := range others {
			names = append(names, string(id))
		}
		_, err = fmt.Fprintf(out, soleVoterDone, dir.ID, diagnosis.MissingSince(last, time.Now()),
			cmp.Or(strings.Join(names, ", "), "none"))
		return err
	}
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
