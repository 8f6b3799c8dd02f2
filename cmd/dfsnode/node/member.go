package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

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

	// wrongJoinPeriod is the time after the start in which a wrong --join ends the node. The node
	// ends only after --join has led to another cluster for wrongJoinGrace, which is about the
	// interval at which gossip tries the addresses.
	wrongJoinPeriod = 15 * time.Second
	wrongJoinGrace  = 5 * time.Second
)

// Run makes the node a member of its cluster, and forms the cluster if needed. It returns when ctx
// ends or a part fails, with the cause.
func (n *Node) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.watchParts(ctx) })
	g.Go(func() error { return n.watchWrongJoin(ctx) })
	g.Go(func() error { return n.watchOldCluster(ctx) })
	g.Go(func() error { return n.becomeMember(ctx) })
	g.Go(n.onceBound(ctx, n.runKeeper))
	g.Go(n.onceBound(ctx, n.runCompactor))
	return g.Wait()
}

// watchParts returns the error of the first part that fails.
func (n *Node) watchParts(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-n.meta.Failed():
		return fmt.Errorf("metadata failed: %w", n.reportDropped(ctx, err))
	case err := <-n.store.Failed():
		return fmt.Errorf("blob store failed: %w", err)
	case err := <-n.failures:
		return err
	}
}

// becomeMember forms or joins a cluster, or returns to the one that the node belongs to. It then
// tells the leader this node's address, and stays until the node is removed or ctx ends.
func (n *Node) becomeMember(ctx context.Context) error {
	id := n.boundCluster()
	if id == "" {
		var err error
		if id, err = n.findCluster(ctx); err != nil {
			return err
		}
		if err := n.bind(id); err != nil {
			return err
		}
		if err := n.ring.SetCluster(id); err != nil {
			return err
		}
	}
	if err := n.announce(ctx, id); err != nil {
		return err
	}
	return n.stayMember(ctx, id)
}

// findCluster waits until there is a cluster to join and returns its id. With --bootstrap-expect it
// forms one together with the other new nodes.
func (n *Node) findCluster(ctx context.Context) (string, error) {
	if n.bootstrap != nil {
		out, err := n.bootstrap.Run(ctx)
		return out.Cluster, err
	}
	for {
		changed := n.ring.Changed()
		if id := n.ring.SeenCluster(); id != "" {
			return id, nil
		}
		n.log.Info("looking for a cluster to join", "join", n.addrs.join)
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-changed:
		case <-time.After(joinPauseMax):
		}
	}
}

// formCluster bootstraps Raft with the nodes of a proposal. After a crash it may be called again.
func (n *Node) formCluster(_ context.Context, p *cluster.Proposal) error {
	var servers []fs.NodeInfo
	for _, f := range p.Founders {
		servers = append(servers, fs.NodeInfo{ID: f.ID, Addr: f.Addr, Zone: n.member(f.ID).Zone, Directory: f.Directory})
	}
	return n.meta.Bootstrap(servers, command.Init{
		Cluster: p.Cluster, Time: fs.TimeOf(time.Now()), Replicas: n.cfg.Replicas, MinReplicas: n.cfg.MinReplicas,
		InlineMax: fs.InlineMax, SessionTimeout: n.cfg.SessionTimeout.Milliseconds(),
	})
}

// announce tells the leader this node's address, zone and data directory. It tries until it has
// succeeded once.
func (n *Node) announce(ctx context.Context, id string) error {
	logged := ""
	began := time.Now()
	wait := retry.Backoff{Min: joinPause, Max: joinPauseMax}
	for {
		err := n.join(ctx, id)
		switch {
		case errors.Is(err, fs.ErrRemoved):
			return n.removedError(id)
		case err == nil:
			n.log.Info("this node is a member of the cluster", "cluster", id)
			return nil
		case isRestart(err):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, fs.ErrWrongCluster):
			return err
		case errors.Is(err, fs.ErrConflict):
			if err := n.rejoin(err); err != nil {
				return err
			}
		case errors.Is(err, fs.ErrExist) && time.Since(began) > takenPeriod:
			return n.nameTaken(err)
		case err.Error() != logged:
			logged = err.Error()
			n.log.Warn("cannot join through the leader; retrying", "cluster", id, "err", err)
		}
		if err := wait.Sleep(ctx); err != nil {
			return err
		}
	}
}

// join asks the leader to make this node a member, and tells it the node's address. It first asks the
// members that know of a later recovery of the cluster than this node: the others may be old members
// with a leader of their own.
func (n *Node) join(ctx context.Context, id string) error {
	self, err := n.self()
	if err != nil {
		return err
	}
	ask := func(peers []string) error {
		return n.atLeaderOf(peers, joinTimeout, func(c *metarpc.Client) error {
			joined, err := c.Join(ctx, self, id)
			if err == nil {
				return n.joined(joined)
			}
			if errors.Is(err, fs.ErrInvalid) && self.Directory != "" {
				err = fmt.Errorf("%w; the leader runs an older version, which cannot accept a new data directory: this node joins when a node with this version leads", err)
			}
			return err
		})
	}
	if newer := n.newerPeers(id); len(newer) > 0 {
		if err := ask(newer); !errors.Is(err, fs.ErrUnavailable) && !errors.Is(err, fs.ErrTimeout) {
			return err
		}
	}
	return ask(n.peers(id, 0))
}

// joined stores what the leader has answered. The error is a *Restart if this node has metadata that it
// does not need any more: nobody updates it.
func (n *Node) joined(j fs.Joined) error {
	if err := n.meta.Joined(j); err != nil || j.Metadata {
		return err
	}
	has, err := n.meta.HasState()
	if err != nil || !has {
		return err
	}
	n.log.Info("enough other members hold the metadata; this node deletes its own, and only stores file data from now on", "node", n.dir.id)
	return n.restart(deleteMetadata, errors.New("it only stores file data from now on"))
}

// isRestart reports whether an error of join must end Run.
func isRestart(err error) bool {
	_, ok := errors.AsType[*Restart](err)
	return ok
}

// newerPeers returns the addresses of the members that know of a later recovery of the cluster than
// this node. If it has metadata, that contradicts theirs, even if a majority of the old members is
// alive. Gossip is only a hint; the leader decides (see raftmeta.ErrOutdated).
func (n *Node) newerPeers(id string) []string { return n.peers(id, n.meta.Recovered()+1) }

// peers returns the addresses of the nodes to ask for the leader: live members whose Recovered is at
// least recovered.
func (n *Node) peers(id string, recovered uint64) []string {
	return mayLead(slices.DeleteFunc(n.ring.Details(), func(m cluster.Member) bool {
		return m.Cluster != id || !m.State.Works() || m.Recovered < recovered
	}))
}

// mayLead returns the addresses of the members with metadata, because no other one can lead. If gossip
// knows none, it returns those of all members. Every storage node looks for the leader regularly. If they
// asked each other, there would be connections between all of them, and the kernel probes each
// connection once a second.
func mayLead(members []cluster.Member) (addrs []string) {
	known := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Applied > 0 })
	for _, m := range members {
		if m.Applied > 0 || !known {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}

// atLeader calls fn with a client for the cluster with this id. Each call of the client takes at
// most timeout.
func (n *Node) atLeader(id string, timeout time.Duration, fn func(*metarpc.Client) error) error {
	return n.atLeaderOf(n.peers(id, 0), timeout, fn)
}

func (n *Node) atLeaderOf(peers []string, timeout time.Duration, fn func(*metarpc.Client) error) (err error) {
	if len(peers) == 0 {
		return fmt.Errorf("gossip knows no live node of this cluster: %w", fs.ErrUnavailable)
	}
	client, err := metarpc.NewClient(metarpc.Config{
		Peers:     peers,
		Dial:      func(addr string) (grpc.ClientConnInterface, error) { return n.transport.DialGRPC(addr) },
		OpTimeout: timeout,
		Logger:    n.log,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	return fn(client)
}

// watchWrongJoin ends the node with an error if --join leads to another cluster than its own, so
// that the operator notices the mistake. It checks this only for wrongJoinPeriod after the start.
// If a node of another cluster appears at one of the addresses later, that is no reason to stop
// this one.
//
// Before it ends the node, it waits for wrongJoinGrace. The other node may be a member that has
// lost its disk and formed a new cluster. In that case this node's Raft contacts the other node,
// and that one ends (see watchOldCluster).
func (n *Node) watchWrongJoin(ctx context.Context) error {
	began := time.Now()
	var wrong wrongJoin
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		peer := n.wrongClusterPeer()
		if wrong.persists(peer, time.Now()) {
			return fmt.Errorf("--join leads to another cluster: %w; keep the data directory %s. If node %s has lost its disk and formed a new cluster, "+
				"stop it, and start it with an empty data directory and --join; otherwise correct --join", peer.Reason, n.dir.path, peer.Node)
		}
		if wrong.since.IsZero() && time.Since(began) > wrongJoinPeriod {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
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
func (n *Node) wrongClusterPeer() *cluster.Rejection {
	for _, r := range n.ring.Rejected() {
		if errors.Is(r.Reason, fs.ErrWrongCluster) && slices.Contains(n.addrs.join, r.Gossip) && n.boundCluster() != "" {
			return &r
		}
	}
	return nil
}
