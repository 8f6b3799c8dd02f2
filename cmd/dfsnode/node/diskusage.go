package node

import (
	"context"
	"fmt"

	"dfs/fs"
)

// DiskUsage implements fs.UsageCounter. It first waits until this node has applied what is committed,
// so the reply has every change that a mount has flushed before the call.
func (a nodeAuditor) DiskUsage(ctx context.Context, r fs.DiskUsageRequest) (*fs.DiskUsage, error) {
	if applied, _ := a.AppliedNotify(); applied == 0 {
		if peers := a.n.peers.WithMetadata(); len(peers) > 0 {
			return nil, fmt.Errorf("this node holds no metadata: %w", &fs.NotLeaderError{Leader: peers[0]})
		}
	}
	if r.Flush {
		if fs.CallerOf(ctx).Owner.Scope.HidesFiles() {
			return nil, fmt.Errorf("a certificate that sees only some files cannot make all mounts flush: %w", fs.ErrAccess)
		}
		if err := a.flushMounts(ctx); err != nil {
			return nil, fmt.Errorf("wait until the mounts have stored what programs have written: %w", err)
		}
	}
	if err := a.catchUp(ctx); err != nil {
		return nil, err
	}
	return a.Node.DiskUsage(ctx, r)
}
