package reconcile

import (
	"context"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const (
	catchUpMax  = 20 * time.Second
	catchUpPoll = 50 * time.Millisecond
)

// isListedNow reports whether this node should have a blob, by metadata that has all that was committed
// before the call. Later replies of the catalog are at least as new.
//
// Only such metadata can tell that a copy is missing. Older metadata lists copies that have moved to
// other nodes, and blobs that the leader has deleted.
func (in *Inspector) isListedNow(ctx context.Context, id fs.BlobID) (bool, error) {
	committed, err := in.Catalog.Committed(ctx)
	if err != nil {
		return false, fmt.Errorf("ask the leader how much of the log is committed: %w", err)
	}
	for began := time.Now(); ; {
		r, at, err := in.expectedHere(ctx, id)
		if err != nil || at.Index >= committed {
			return r != nil, err
		}
		if time.Since(began) >= in.CatchUpMax {
			return false, fmt.Errorf("this node has applied %d of %d log entries: %w", at.Index, committed, fs.ErrUnavailable)
		}
		if err := retry.Sleep(ctx, catchUpPoll); err != nil {
			return false, err
		}
	}
}

// isUnlistedNow is true if the node certainly need not have a blob.
func (in *Inspector) isUnlistedNow(ctx context.Context, id fs.BlobID) bool {
	listed, err := in.isListedNow(ctx, id)
	return err == nil && !listed
}
