package task

import (
	"context"
	"slices"

	"dfs/fs"
)

// MayDropUnlisted reports whether each listed copy of a blob has just been read whole and is sound.
// Otherwise an unlisted copy may be the best one.
func (e *Env) MayDropUnlisted(ctx context.Context, info *fs.BlobInfo) bool {
	return e.ReachesAll(info) && e.IsConfirmed(ctx, info, nil, max(1, len(info.Replicas)))
}

// ReachesAll reports whether all listed nodes of a blob seem to work. It does not wait.
func (e *Env) ReachesAll(info *fs.BlobInfo) bool {
	count := 0
	for _, n := range e.Pool.Members() {
		if slices.Contains(info.Replicas, n.ID) && !n.State.IsGone() && e.Pool.CheckHealth(n) {
			count++
		}
	}
	return count == len(info.Replicas)
}
