package raftmeta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/retry"
	"dfs/raftmeta/internal/membership"
)

// droppedFile exists in the directory of the state databases if the cluster has dropped changes
// that this node has. It contains a DroppedError. The node does not start while it exists.
const droppedFile = "DROPPED"

func (d *divergence) droppedPath() string { return filepath.Join(d.n.cfg.Dir, "state", droppedFile) }

// DroppedError means that a node has stopped because it has committed changes that the rest of its
// cluster lacks. It may have the only copy of them. It is an fs.ErrConflict.
type DroppedError struct {
	Node    fs.NodeID
	Cluster string   // id
	Cause   string   // how the node has noticed it
	Peers   []string // addresses of the other members, which should be told
}

func (e *DroppedError) Error() string {
	return fmt.Sprintf("the cluster has dropped changes that were committed, "+
		"probably because a voter was restored from an old copy (%s); "+
		"node %s still has them, and does not start, so that they stay intact: keep its data directory, "+
		"and see DROPPED CHANGES in \"dfsnode --help\"", e.Cause, e.Node)
}

// Unwrap returns fs.ErrConflict.
func (e *DroppedError) Unwrap() error { return fs.ErrConflict }

// keepDropped stops the node for good, because other nodes lack changes that it has. It does not
// advise to replace the node: the others are the majority, but their history is the one with the
// loss.
func (d *divergence) keepDropped(cause error) {
	if d.n.ctx.Err() != nil {
		return
	}
	e := &DroppedError{Node: d.n.cfg.ID, Cluster: d.n.ClusterID(), Cause: cause.Error()}
	for _, m := range slices.Concat(d.n.roster.Members(), d.n.cfg.Gossip()) {
		e.Peers = append(e.Peers, m.Addr)
	}
	for _, s := range d.n.adapter.Servers() {
		e.Peers = append(e.Peers, string(s.Address))
	}
	slices.Sort(e.Peers)
	e.Peers = slices.DeleteFunc(slices.Compact(e.Peers),
		func(addr string) bool { return addr == d.n.cfg.Addr || membership.IsGoneAddr(addr) })
	text, err := json.Marshal(e)
	if err == nil {
		err = durable.WriteFile(d.droppedPath(), text, 0o600)
	}
	d.n.fail(errors.Join(e, err))
}

// checkDropped returns the error with which keepDropped has stopped the node before, if it has.
func (d *divergence) checkDropped() error {
	text, err := os.ReadFile(d.droppedPath())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	e := &DroppedError{}
	if json.Unmarshal(text, e) != nil {
		e = &DroppedError{Node: d.n.cfg.ID, Cause: "the file " + d.droppedPath() + " exists"}
	}
	return e
}

// clearDropped lets the node start again, after its history was chosen for the whole cluster.
func (d *divergence) clearDropped() error {
	if err := os.Remove(d.droppedPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(d.droppedPath()))
}

// agreedPause is the time between two checks of WaitAgreed.
const agreedPause = 100 * time.Millisecond

// WaitAgreed returns nil when this node knows that its cluster has all changes that the node had
// applied before it was opened. Until then the node must delete nothing because of what other nodes
// say.
func (n *Node) WaitAgreed(ctx context.Context) error {
	// Raft begins without a commit index. It gets one from a leader whose message has passed the
	// checks of package consensus, or when it leads.
	for n.store.History.Applied().Last.Index > 0 && n.raft.Load().CommitIndex() == 0 || n.ctx.Err() != nil {
		if err := retry.Sleep(ctx, agreedPause); err != nil {
			return err
		}
	}
	return nil
}
