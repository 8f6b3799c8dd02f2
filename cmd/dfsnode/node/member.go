package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"dfs/cluster"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/metarpc"
)

const (
	joinTimeout  = 10 * time.Second // for one attempt to reach the leader
	joinPause    = time.Second
	joinPauseMax = 10 * time.Second

	// After takenPeriod the leader has noticed that an earlier process with this node's name has
	// ended.
	takenPeriod = 5 * time.Second
)

// membership makes the node a member of its cluster, and ends or restarts it when it no longer belongs there.
type membership struct {
	n         *Node
	bootstrap *cluster.Bootstrap // nil if the node only joins clusters
	role      roleWatch
}

// openBootstrap prepares for forming a cluster, unless the node belongs to one or may only join.
// It reads the promises that the node has made to other candidates.
func (ms *membership) openBootstrap(context.Context) error {
	n := ms.n
	has, err := n.meta.HasState()
	if err != nil || has || n.cfg.BootstrapExpect == 0 || n.boundCluster() != "" {
		return err
	}
	ms.bootstrap, err = cluster.NewBootstrap(cluster.BootstrapConfig{
		Node: n.dir.ID, Addr: n.transport.Addr(), Directory: n.meta.Directory(), Expect: n.cfg.BootstrapExpect,
		Dir: n.dir.Path, View: n.ring, FormerMember: n.raft.IsFormerMember,
		Promise: cluster.PromiseOver(n.transport.Dialer), FormCluster: ms.formCluster, Faults: n.deps.Faults, Log: n.log,
	})
	return err
}

// run forms or joins a cluster, or returns to the one that the node belongs to. It then
// tells the leader this node's address, and stays until the node is removed or ctx ends.
func (ms *membership) run(ctx context.Context) error {
	id := ms.n.boundCluster()
	if id == "" {
		var err error
		if id, err = ms.findCluster(ctx); err != nil {
			return err
		}
		if err := ms.n.bind(id); err != nil {
			return err
		}
		if err := ms.n.ring.SetCluster(id); err != nil {
			return err
		}
	}
	if ms.bootstrap == nil || !ms.bootstrap.IsFounderOf(id) {
		ms.n.losses.Add() // a disk may have been emptied or exchanged while the node was stopped
	} else {
		ms.n.keeper.inspect()
	}
	if err := ms.announce(ctx, id); err != nil {
		return err
	}
	return ms.stayMember(ctx, id)
}

// findCluster waits until there is a cluster to join and returns its id. With --bootstrap-expect it
// forms one together with the other new nodes.
func (ms *membership) findCluster(ctx context.Context) (string, error) {
	if ms.bootstrap != nil {
		out, err := ms.bootstrap.Run(ctx)
		return out.Cluster, err
	}
	for {
		changed := ms.n.ring.Changed()
		if id := ms.n.ring.SeenCluster(); id != "" {
			return id, nil
		}
		ms.n.log.Info("looking for a cluster to join", "join", ms.n.addrs.join)
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-changed:
		case <-time.After(joinPauseMax):
		}
	}
}

// formCluster bootstraps Raft with the nodes of a proposal. After a crash it may be called again.
func (ms *membership) formCluster(_ context.Context, p *cluster.Proposal) error {
	var servers []fs.NodeInfo
	for _, f := range p.Founders {
		servers = append(servers, fs.NodeInfo{ID: f.ID, Addr: f.Addr, Zone: ms.n.peers.Member(f.ID).Zone, Directory: f.Directory})
	}
	return ms.n.meta.Bootstrap(servers, command.Init{
		Cluster: p.Cluster, Time: fs.TimeOf(time.Now()), Replicas: ms.n.cfg.Replicas, MinReplicas: ms.n.cfg.MinReplicas,
		InlineMax: fs.InlineMax, SessionTimeout: ms.n.cfg.SessionTimeout.Milliseconds(),
	})
}

// announce tells the leader this node's address, zone and data directory. It tries until it has
// succeeded once.
func (ms *membership) announce(ctx context.Context, id string) error {
	logged := ""
	began := time.Now()
	wait := retry.Backoff{Min: joinPause, Max: joinPauseMax}
	for {
		err := ms.join(ctx, id)
		switch {
		case errors.Is(err, fs.ErrRemoved):
			return ms.removedError(id)
		case err == nil:
			ms.n.log.Info("this node is a member of the cluster", "cluster", id)
			return nil
		case isRestart(err):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, fs.ErrWrongCluster):
			return err
		case errors.Is(err, fs.ErrConflict):
			if err := ms.rejoin(err); err != nil {
				return err
			}
		case errors.Is(err, fs.ErrExist) && time.Since(began) > takenPeriod:
			return ms.nameTaken(err)
		case errors.Is(err, fs.ErrUnavailable) && time.Since(began) < joinTimeout: // usual while nodes start
			ms.n.log.Debug("no leader is known yet", "cluster", id, "err", err)
		case err.Error() != logged:
			logged = err.Error()
			ms.n.log.Warn("cannot join through the leader; retrying", "cluster", id, "err", err)
		}
		if err := wait.Sleep(ctx); err != nil {
			return err
		}
	}
}

// join asks the leader to make this node a member, and tells it the node's address. It first asks the
// members that know of a later recovery of the cluster than this node: the others may be old members
// with a leader of their own.
func (ms *membership) join(ctx context.Context, id string) error {
	err := ms.askToJoin(ctx, id)
	if err != nil && ms.n.transport.IsRetired() { // its certificate is revoked, so it cannot ask
		return fs.ErrRemoved
	}
	return err
}

func (ms *membership) askToJoin(ctx context.Context, id string) error {
	self, err := ms.self()
	if err != nil {
		return err
	}
	ask := func(peers []string) error {
		return ms.n.peers.AtLeaderOf(peers, joinTimeout, func(c *metarpc.Client) error {
			joined, err := c.Join(ctx, self, id)
			if err == nil {
				return ms.joined(joined)
			}
			if errors.Is(err, fs.ErrInvalid) && self.Directory != "" {
				err = fmt.Errorf("%w; the leader runs an older version, which cannot accept a new data directory: "+
					"this node joins when a node with this version leads", err)
			}
			return err
		})
	}
	if newer := ms.newerPeers(id); len(newer) > 0 {
		if err := ask(newer); !errors.Is(err, fs.ErrUnavailable) && !errors.Is(err, fs.ErrTimeout) {
			return err
		}
	}
	return ask(ms.n.peers.MayLead(id, 0))
}

// joined stores the leader's reply. The error is a *Restart if this node has metadata that it
// does not need any more: nobody updates it.
func (ms *membership) joined(j fs.Joined) error {
	if err := ms.n.meta.Joined(j); err != nil || j.Metadata {
		return err
	}
	has, err := ms.n.meta.HasState()
	if err != nil || !has {
		return err
	}
	ms.n.log.Info("enough other members hold the metadata; this node deletes its own, "+
		"and only stores file data from now on", "node", ms.n.dir.ID)
	return ms.restart(deleteMetadata, errors.New("it only stores file data from now on"))
}

// isRestart reports whether an error of join must end Run.
func isRestart(err error) bool {
	_, ok := errors.AsType[*Restart](err)
	return ok
}

// newerPeers returns the addresses of the members that know of a later recovery of the cluster than
// this node. If it has metadata, that contradicts theirs, even if a majority of the old members is
// alive. Gossip is only a hint; the leader decides (see raftmeta.ErrOutdated).
func (ms *membership) newerPeers(id string) []string {
	return ms.n.peers.MayLead(id, ms.n.meta.Recovered()+1)
}

const (
	removedInterval = time.Second // between two checks whether the local state lists this node as removed

	// After noLeaderPeriod without a leader the node asks whether it is still a member. A node without
	// metadata never has a leader, so it asks regularly. The leader gives the metadata only to nodes that
	// have asked (package raftmeta, calledMax).
	noLeaderPeriod = 10 * time.Second
)

func (ms *membership) self() (fs.NodeInfo, error) {
	n := ms.n
	term, err := n.meta.Term()
	return fs.NodeInfo{ID: n.dir.ID, Addr: n.transport.Addr(), Zone: n.cfg.Zone, Directory: n.meta.Directory(),
		Level: n.meta.Level(), Term: term, Metadata: n.cfg.Metadata, Witness: n.cfg.Witness}, err
}

// stayMember returns when ctx ends or this node does not belong to the cluster any more: it was
// removed, another process has its name, its metadata is from before a recovery of the cluster, or it is
// to delete its metadata. In the last two cases the error is a *Restart, after which the node joins again.
//
// The node asks the leader by joining again, which changes nothing for a member. It does so when
// the log says that the node was removed, or when it has had no leader for noLeaderPeriod: a node
// that was cut off during its removal does not get that log entry. The log entry alone is no reason
// to stop, because Raft may still need this node's vote to remove it from the configuration. The node also
// joins again while the metadata has another role for it than --witness says.
func (ms *membership) stayMember(ctx context.Context, id string) error {
	leaderSeen := time.Now()
	for retry.Sleep(ctx, removedInterval) == nil {
		outdated := ms.n.applied() > 0 && len(ms.newerPeers(id)) > 0
		if !outdated { // otherwise the keeper could delete what the chosen history needs
			ms.n.incidents.Expire(ms.n.peers.Member)
		}
		removed := ms.removedHere(ctx)
		wrongRole := false
		if s, err := ms.n.meta.Status(ctx); err == nil && s.Quorum {
			wrongRole = ms.role.differs(s, ms.n.cfg.Witness, ms.n.log)
			if ms.n.cfg.Metadata != fs.MetadataNo { // every leader has to know that this node does not want the metadata
				leaderSeen = time.Now()
			}
		}
		if !removed && time.Since(leaderSeen) < noLeaderPeriod && !outdated && !wrongRole {
			continue
		}
		leaderSeen = time.Now()
		switch err := ms.join(ctx, id); {
		case isRestart(err):
			return err
		case errors.Is(err, fs.ErrRemoved):
			return ms.removedError(id)
		case errors.Is(err, fs.ErrExist):
			return ms.nameTaken(err)
		case errors.Is(err, fs.ErrConflict):
			if err := ms.rejoin(err); err != nil {
				return err
			}
			leaderSeen = time.Time{} // join at once
		}
	}
	return ctx.Err()
}

// removedHere reports whether the metadata lists this node as removed. It is false if that cannot be
// determined now.
func (ms *membership) removedHere(ctx context.Context) bool {
	o, err := ms.n.overview(ctx)
	return err == nil && o.Removed
}

// nameTaken returns the error with which this process ends if another process runs with the same
// node name. If both went on, they would replace each other for ever.
func (ms *membership) nameTaken(err error) error {
	ms.n.log.Error("stopping: another process has this node's name", "node", ms.n.dir.ID, "err", err)
	if ring := ms.n.peers.Ring(); ring != nil {
		_ = ring.Abandon() // Close returns the error again
	}
	return fmt.Errorf("%w; the data directory %s is not part of the cluster: if the other process is the wrong one, "+
		"stop it and start this one again; if it is the right one, start this node with an empty directory under "+
		"another --name, and keep this directory, which may hold the last copies of file data, "+
		"until dfs doctor reports no blobs that lack replicas", err, ms.n.dir.Path)
}

func (ms *membership) removedError(id string) error {
	ms.n.log.Error("stopping: this node was removed from its cluster", "node", ms.n.dir.ID, "cluster", id)
	return fmt.Errorf("node %s, cluster %s: %w; to use this machine again, delete %s and start dfsnode with another "+
		"--name, or without", ms.n.dir.ID, id, fs.ErrRemoved, ms.n.dir.Path)
}

// rootOwner returns the owner of a new cluster's root directory: the person who runs the node, or root
// if a system user such as "dfs" does.
func rootOwner() (uid, gid uint32) {
	const firstPerson = 1000 // UID_MIN in login.defs(5)
	if os.Geteuid() < firstPerson {
		return 0, 0
	}
	return uint32(os.Geteuid()), uint32(os.Getegid())
}
