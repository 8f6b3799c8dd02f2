package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/fs"
	"dfs/fs/retry"
)

// wrongJoinPeriod is the time after the start in which a wrong --join ends the node. The node ends only after --join
// has led to another cluster for wrongJoinGrace, which is about the interval at which gossip tries the addresses.
const (
	wrongJoinPeriod = 15 * time.Second
	wrongJoinGrace  = 5 * time.Second
)

// watchWrongJoin ends the node with an error if --join leads to another cluster than its own, so
// that the operator notices the mistake. It checks this only for wrongJoinPeriod after the start.
// If a node of another cluster appears at one of the addresses later, that is no reason to stop
// this one.
//
// Before it ends the node, it waits for wrongJoinGrace. The other node may be a member that has
// lost its disk and formed a new cluster. In that case this node's Raft contacts the other node,
// and that one ends (see watchOldCluster).
func (ms *membership) watchWrongJoin(ctx context.Context) error {
	began := time.Now()
	var wrong wrongJoin
	for {
		peer := ms.wrongClusterPeer()
		if wrong.persists(peer, time.Now()) {
			return fmt.Errorf("--join leads to another cluster: %w; keep the data directory %s. If node %s has lost "+
				"its disk and formed a new cluster, stop it, and start it with an empty data directory and --join; "+
				"otherwise correct --join", peer.Reason, ms.n.dir.Path, peer.Node)
		}
		over := wrong.since.IsZero() && time.Since(began) > wrongJoinPeriod
		if over || retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return nil
		}
	}
}

// wrongJoin decides whether --join keeps leading to another cluster.
type wrongJoin struct {
	since time.Time // when gossip first met a node of another cluster; zero if there is none now
}

// persists takes gossip's last rejection of a node of another cluster, or nil. It returns true when
// such rejections have gone on for longer than wrongJoinGrace. Gossip remembers old rejections, so
// one that is older than twice that time counts as none.
func (w *wrongJoin) persists(last *cluster.Rejection, now time.Time) bool {
	switch {
	case last == nil || now.Sub(last.Time) > 2*wrongJoinGrace:
		w.since = time.Time{}
	case w.since.IsZero():
		w.since = last.Time
	}
	return !w.since.IsZero() && last.Time.Sub(w.since) > wrongJoinGrace
}

// wrongClusterPeer returns the rejection of a node of another cluster at one of the addresses of
// --join, or nil if there is none.
func (ms *membership) wrongClusterPeer() *cluster.Rejection {
	for _, r := range ms.n.ring.Rejected() {
		if errors.Is(r.Reason, fs.ErrWrongCluster) && slices.Contains(ms.n.addrs.join, r.Gossip) && ms.n.boundCluster() != "" {
			return &r
		}
	}
	return nil
}

const oldClusterInterval = time.Second // between two checks

// watchOldCluster ends a node that has lost its disk and then formed a new cluster of one node,
// because no member of its old cluster was running at that time. It notices this when a member of
// the old cluster contacts this node's Raft. It ends the node only while the new cluster is empty:
// a cluster with files may be in use, and the old members also contact a node that --sole-voter has
// separated from them.
func (ms *membership) watchOldCluster(ctx context.Context) error {
	for retry.Sleep(ctx, oldClusterInterval) == nil {
		if !ms.n.raft.IsFormerMember() || !ms.leadsEmptyCluster(ctx) {
			continue
		}
		return fmt.Errorf("node %s has formed a new, empty cluster, but another running cluster lists it as a member: "+
			"its data was lost, or --dir is wrong; to return to that cluster, delete %s and start the node again with "+
			"--join and the address of a member: %w", ms.n.dir.ID, ms.n.dir.Path, fs.ErrWrongCluster)
	}
	return ctx.Err()
}

// leadsEmptyCluster reports whether this node leads a cluster without other members and without
// files. A node that is still catching up with a larger cluster is not its leader.
func (ms *membership) leadsEmptyCluster(ctx context.Context) bool {
	if !ms.n.meta.IsLeader() {
		return false
	}
	r, err := ms.n.meta.Raft(ctx)
	if err != nil || len(r.Servers) != 1 {
		return false
	}
	s, err := ms.n.meta.Statfs(ctx, fs.RootIno)
	return err == nil && s.Inodes <= 1 // only the root directory
}
