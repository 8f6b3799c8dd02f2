// Package survey asks the nodes of a cluster for the evidence that package diagnosis judges.
package survey

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Examine asks all members for their evidence. first is the status of any node.
func Examine(ctx context.Context, c *metarpc.Client, first *fs.Status, insecure bool) *diagnosis.Examination {
	x := &diagnosis.Examination{Nodes: AskMembers(ctx, c, first), Insecure: insecure}
	if x.Status = BestStatus(first, x.Nodes); !maps.Equal(memberAddrs(first), memberAddrs(x.Status)) {
		x.Nodes = AskMembers(ctx, c, x.Status)
	}
	return x
}

// AskMembers asks all members in s for their status at the same time. If the node that sent s is
// new and knows no members, it asks all nodes in s. It uses at most half of the remaining time, so
// that one node that hangs leaves time for the next requests.
func AskMembers(ctx context.Context, c *metarpc.Client, s *fs.Status) []diagnosis.NodeAnswer {
	ctx, cancel := Half(ctx)
	defer cancel()
	var list []diagnosis.NodeAnswer
	knowsMembers := slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.Member })
	for i := range s.Nodes {
		if n := &s.Nodes[i]; (n.Member || !knowsMembers) && n.Addr != "" {
			list = append(list, diagnosis.NodeAnswer{ID: n.ID, Addr: n.Addr})
		}
	}
	var requests sync.WaitGroup
	for i := range list {
		requests.Go(func() {
			n := &list[i]
			sent := time.Now()
			n.Status, n.Err = c.Admin(n.Addr).Status(ctx)
			if n.Err == nil && n.Status.Node != n.ID {
				n.Status, n.Err = nil, fmt.Errorf("node %s has that address now: %w", n.Status.Node, fs.ErrUnavailable)
			}
			if n.Took = time.Since(sent); n.Err == nil {
				n.Offset = n.Status.Time.Std().Sub(sent.Add(n.Took / 2))
			}
		})
	}
	requests.Wait()
	return list
}

// AskDown asks the leader which data only the members have that do not work. It also returns the
// nodes whose blobs the leader has not counted within half of the remaining time.
func AskDown(ctx context.Context, c fs.Membership, s *fs.Status) (list []fs.Removal, uncounted []fs.NodeID) {
	ctx, cancel := Half(ctx)
	defer cancel()
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member && n.State.IsGone() {
			if r, err := c.Removal(ctx, n.ID); err == nil {
				list = append(list, *r)
			} else if ctx.Err() != nil {
				uncounted = append(uncounted, n.ID)
			}
		}
	}
	return list, uncounted
}

// Half returns a context that ends after half of the time that ctx has left.
func Half(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(end)/2)
}

// BestStatus returns the status that says most about the cluster. A leader with a quorum is best,
// then a node that sees a quorum, then any other node; among equals the newest term wins, and
// then the newest state. A node that is cut off would report all others as dead, and a node with a
// new data directory knows no members.
func BestStatus(first *fs.Status, nodes []diagnosis.NodeAnswer) *fs.Status {
	best := first
	for i := range nodes {
		n := &nodes[i]
		if n.Err != nil || first.Cluster != "" && n.Status.Cluster != first.Cluster {
			continue
		}
		if s := n.Status; cmp.Or(rank(s)-rank(best), cmp.Compare(s.Term, best.Term), cmp.Compare(s.Applied, best.Applied)) > 0 {
			best = n.Status
		}
	}
	return best
}

func rank(s *fs.Status) int {
	switch {
	case Leads(s):
		return 3
	case isCurrent(s):
		return 2
	case s.Quorum:
		return 1
	}
	return 0
}

// Leads reports whether a status is that of a leader with a quorum. No other node can know that it
// is not behind.
func Leads(s *fs.Status) bool { return s.Quorum && s.Leader == s.Node }

// isCurrent reports whether a node follows the log. A follower with a full disk may have stepped aside.
func isCurrent(s *fs.Status) bool {
	isFull := slices.ContainsFunc(s.Nodes, func(n fs.NodeStatus) bool { return n.ID == s.Node && n.Load.MetaFull })
	return s.Quorum && !s.CatchingUp() && (s.Leader == s.Node || !isFull)
}

// memberAddrs returns the members that a node knows, with their addresses.
func memberAddrs(s *fs.Status) map[fs.NodeID]string {
	addrs := map[fs.NodeID]string{}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Member {
			addrs[n.ID] = n.Addr
		}
	}
	return addrs
}

// FromLeader returns the leader's status if the leader replies, and otherwise s.
func FromLeader(ctx context.Context, c *metarpc.Client, s *fs.Status) *fs.Status {
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.ID == s.Leader && s.Leader != s.Node {
			if better, err := c.Admin(n.Addr).Status(ctx); err == nil {
				return better
			}
		}
	}
	return s
}

// CurrentStatus returns the status of the leader. Without one, it returns that of the node that
// knows most.
func CurrentStatus(ctx context.Context, c *metarpc.Client) (*fs.Status, error) {
	first, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	asking, cancel := Half(ctx)
	defer cancel()
	if s := FromLeader(asking, c, first); Leads(s) && s.Cluster == first.Cluster {
		return s, nil
	}
	return BestStatus(first, AskMembers(ctx, c, first)), nil
}
