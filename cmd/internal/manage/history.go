package manage

import (
	"cmp"
	"context"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// History returns the events of some time, or all if age is 0, the oldest first. It asks the leader, or else
// the node with the longest log that answers. The list is not nil.
func History(ctx context.Context, c *metarpc.Client, s *fs.Status, age time.Duration) ([]fs.HistoryEntry, error) {
	since := fs.Time(0)
	if age > 0 {
		since = s.Time - fs.Time(age)
	}
	holders := slices.DeleteFunc(slices.Clone(s.Nodes), func(n fs.NodeStatus) bool { return !n.Metadata || !n.State.Works() })
	rank := func(n fs.NodeStatus) uint64 {
		if n.ID == s.Leader && s.Quorum {
			return 1 << 63
		}
		return n.Applied
	}
	slices.SortFunc(holders, func(a, b fs.NodeStatus) int { return cmp.Compare(rank(b), rank(a)) })
	err := Refuse(fs.ErrUnavailable, "no node with the metadata works")
	for _, n := range holders {
		var list []fs.HistoryEntry
		if list, err = c.History(ctx, n.Addr, since); err == nil {
			slices.SortStableFunc(list, func(a, b fs.HistoryEntry) int { return cmp.Compare(a.Time, b.Time) })
			return append([]fs.HistoryEntry{}, slices.Compact(list)...), nil // a node repeats entries after a lost reply
		}
	}
	return nil, err
}
