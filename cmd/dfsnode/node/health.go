package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"dfs/cmd/dfsnode/node/internal/messenger"
	"dfs/cmd/dfsnode/node/internal/monitor"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// examine collects the evidence for the judgement of the cluster's health.
func (n *Node) examine(ctx context.Context, c *metarpc.Client) (*diagnosis.Examination, error) {
	s, err := n.currentStatus(ctx)
	if err != nil {
		return nil, err
	}
	x := survey.Examine(ctx, c, s, n.cfg.Insecure)
	if n.applied() == 0 && x.Status.Quorum { // this node has no metadata
		_ = x.ReadQuotas(diagnosis.QuotasOf(ctx, c)) // if the leader fails now, the rest matters more
		return x, nil
	}
	return x, n.readQuotas(x)
}

// readQuotas adds the quotas and policies in this node's metadata to x.
func (n *Node) readQuotas(x *diagnosis.Examination) error {
	return n.meta.Local(func(v state.View, _ uint64) error { return n.quotas.Read(x, v.Quotas) })
}

// askMax is how long a node waits for the status of the others.
const askMax = 2 * statusTimeout

func (n *Node) withOwnClient(ctx context.Context, fn func(context.Context, *metarpc.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	return n.peers.AtLeaderOf([]string{n.transport.Addr()}, askMax, func(c *metarpc.Client) error { return fn(ctx, c) })
}

func (n *Node) examineWithOwnClient(ctx context.Context) (x *diagnosis.Examination, err error) {
	err = n.withOwnClient(ctx, func(ctx context.Context, c *metarpc.Client) error {
		x, err = n.examine(ctx, c)
		return err
	})
	return x, err
}

// doubts implements raftmeta.Config.Doubts.
func (n *Node) doubts(ctx context.Context) (doubts map[fs.NodeID]string, err error) {
	err = n.withOwnClient(ctx, func(ctx context.Context, c *metarpc.Client) error {
		s, err := n.currentStatus(ctx)
		if err == nil {
			doubts = diagnosis.Doubts(survey.AskMembers(ctx, c, s))
		}
		return err
	})
	return doubts, err
}

// watchHealth runs the monitor, and what builds on it, until ctx ends.
func (n *Node) watchHealth(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { n.monitor.Run(ctx, n.dir.ID, n.deps.Version) })
	loops.Go(func() { n.forecast.Run(ctx, n.meta, n.log) })
	loops.Go(func() {
		n.messenger.Run(ctx, messenger.Config{Node: n.dir.ID, Duty: n.monitor.Duty, Local: n.localDocument, Store: n.meta,
			Send: messenger.Send, Log: n.log})
	})
	loops.Wait()
	return ctx.Err()
}

func (n *Node) localDocument(name fs.DocumentName) (d fs.Document, err error) {
	err = n.meta.Local(func(v state.View, _ uint64) error {
		d, err = v.Document(name)
		return err
	})
	return d, err
}

// glance implements monitor.Config.Glance. It asks no other node.
func (n *Node) glance(ctx context.Context) (g monitor.Glance) {
	var members strings.Builder
	for _, m := range n.peers.Members() {
		fmt.Fprintln(&members, m.ID, m.State)
	}
	g.Members = members.String()
	if g.Term, _ = n.meta.Leader(); g.Term == 0 {
		s, err := n.meta.Raft(ctx)
		g.LacksQuorum = err == nil && s.Term > 0 && !s.Quorum
		g.IsLowest = g.LacksQuorum && !slices.ContainsFunc(n.peers.Members(), func(m fs.NodeInfo) bool {
			return m.ID < n.dir.ID && m.State == fs.NodeAlive && n.peers.Member(m.ID).Applied > 0
		})
	}
	return g
}

func (n *Node) noteAtLeader(ctx context.Context, entries []fs.HistoryEntry) error {
	return n.peers.AtLeader(n.ring.Cluster(), statusTimeout, func(c *metarpc.Client) error { return c.NoteHistory(ctx, entries) })
}
