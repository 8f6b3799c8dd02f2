package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

const (
	removedInterval = time.Second // between two checks whether the local state lists this node as removed

	// After noLeaderPeriod without a leader the node asks whether it is still a member. A node without
	// metadata never has a leader, so it asks regularly. The leader gives the metadata only to nodes that
	// have asked (package raftmeta, calledMax).
	noLeaderPeriod = 10 * time.Second
)

// self describes this node to the leader.
func (n *Node) self() (fs.NodeInfo, error) {
	term, err := n.meta.Term()
	return fs.NodeInfo{ID: n.dir.id, Addr: n.transport.Addr(), Zone: n.cfg.Zone, Directory: n.meta.Directory(), Level: state.NewestLevel, Term: term,
		Metadata: n.cfg.Metadata}, err
}

// stayMember returns when ctx ends or this node does not belong to the cluster any more: it was
// removed, another process has its name, its metadata is from before a recovery of the cluster, or it is
// to delete its metadata. In the last two cases the error is a *Restart, after which the node joins again.
//
// The node asks the leader by joining again, which changes nothing for a member. It does so when
// the log says that the node was removed, or when it has had no leader for noLeaderPeriod: a node
// that was cut off during its removal does not get that log entry. The log entry alone is no reason
// to stop, because Raft may still need this node's vote to remove it from the configuration.
func (n *Node) stayMember(ctx context.Context, id string) error {
	leaderSeen := time.Now()
	for retry.Sleep(ctx, removedInterval) == nil {
		n.expireIncidents()
		removed := n.removedHere(ctx)
		// Every leader has to know that this node does not want the metadata.
		if s, err := n.meta.Status(ctx); err == nil && s.Quorum && n.cfg.Metadata != fs.MetadataNo {
			leaderSeen = time.Now()
		}
		outdated := n.applied() > 0 && len(n.newerPeers(id)) > 0
		if !removed && time.Since(leaderSeen) < noLeaderPeriod && !outdated {
			continue
		}
		leaderSeen = time.Now()
		switch err := n.join(ctx, id); {
		case isRestart(err):
			return err
		case errors.Is(err, fs.ErrRemoved):
			return n.removedError(id)
		case errors.Is(err, fs.ErrExist):
			return n.nameTaken(err)
		case errors.Is(err, fs.ErrConflict):
			if err := n.rejoin(err); err != nil {
				return err
			}
			leaderSeen = time.Time{} // join at once
		}
	}
	return ctx.Err()
}

// removedHere reports whether the metadata lists this node as removed. It is false if that cannot be
// determined now.
func (n *Node) removedHere(ctx context.Context) bool {
	o, err := n.overview(ctx)
	return err == nil && o.Removed
}

// nameTaken returns the error with which this process ends if another process runs with the same
// node name. If both went on, they would replace each other for ever.
func (n *Node) nameTaken(err error) error {
	n.log.Error("stopping: another process has this node's name", "node", n.dir.id, "err", err)
	if ring := n.ringNow.Load(); ring != nil {
		_ = ring.Abandon() // Close returns the error again
	}
	return fmt.Errorf("%w; the data directory %s is not part of the cluster: if the other process is the wrong one, stop it and start this one "+
		"again; if it is the right one, start this node with an empty directory under another --name, and keep this directory, which may hold "+
		"the last copies of file data, until dfs doctor reports no blobs that lack replicas", err, n.dir.path)
}

// removedError returns the error with which a removed node ends.
func (n *Node) removedError(id string) error {
	n.log.Error("stopping: this node was removed from its cluster", "node", n.dir.id, "cluster", id)
	return fmt.Errorf("node %s, cluster %s: %w; to use this machine again, delete %s and start dfsnode with another --name, or without",
		n.dir.id, id, fs.ErrRemoved, n.dir.path)
}
