package protect

import (
	"context"
	"fmt"
	"time"

	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

// leaderPoll is the pause between two questions about a leader that has just changed.
const leaderPoll = 200 * time.Millisecond

// awaitLeader returns the status of the leader, and never that of another node.
func awaitLeader(ctx context.Context, c *metarpc.Client, timeout time.Duration) (*fs.Status, error) {
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		if _, err := c.Blobs(ctx, fs.BlobID{}, 1); err != nil { // waits for an election
			return nil, err
		}
		if s, err := survey.CurrentStatus(ctx, c); err != nil || survey.Leads(s) {
			return s, err
		}
		if err := retry.Sleep(ctx, leaderPoll); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf(`no leader has named the members within %v; see "dfs doctor": %w`, timeout, fs.ErrUnavailable)
}

// currentMetadata is an fsck.Metadata that takes no reply from a node that is behind.
type currentMetadata struct {
	*metarpc.Client
	leader *fs.Status // when the check began
}

// Status implements fsck.Metadata.
func (m currentMetadata) Status(ctx context.Context) (*fs.Status, error) {
	return survey.CurrentStatus(ctx, m.Client)
}

// CheckMetadata implements fsck.Metadata. It spares the leader this work, unless the first node is behind.
func (m currentMetadata) CheckMetadata(ctx context.Context, lost []fs.BlobID,
	progress func(share float64)) (*fs.MetadataReport, error) {
	r, err := m.Client.CheckMetadata(ctx, lost, progress)
	for i := range m.leader.Nodes {
		if n := &m.leader.Nodes[i]; n.ID == m.leader.Node && err == nil && r.Index < m.leader.Changed {
			r, err = m.CheckMetadataAt(ctx, []string{n.Addr}, lost, progress)
		}
	}
	if err == nil && r.Index < m.leader.Changed {
		return nil, fmt.Errorf("check the metadata: node %s is behind; try again: %w", r.Node, fs.ErrUnavailable)
	}
	return r, err
}
