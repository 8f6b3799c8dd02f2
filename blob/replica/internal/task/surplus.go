package task

import (
	"context"
	"slices"

	"dfs/blob"
	"dfs/fs"
)

// MayDropUnlisted reports whether each listed copy of a blob has just been read whole and is sound.
// Otherwise an unlisted copy may be the best one.
//
// A copy in Proofs is not read again if its node still has it. One copy is always read, so even a clock
// that has stood still cannot cost the last one.
func (e *Env) MayDropUnlisted(ctx context.Context, info *fs.BlobInfo) bool {
	if !e.ReachesAll(info) {
		return false
	}
	unread, proven := max(1, len(info.Replicas)), []fs.NodeID(nil)
	for _, id := range e.Proofs.Nodes(info.ID) {
		if unread > 1 && slices.Contains(info.Replicas, id) && e.stillHas(ctx, id, info) {
			unread, proven = unread-1, append(proven, id)
		}
	}
	return e.IsConfirmed(ctx, info, proven, unread)
}

// stillHas reports whether the index of a node has a blob, and the node knows of no damage to it.
func (e *Env) stillHas(ctx context.Context, id fs.NodeID, info *fs.BlobInfo) bool {
	node, err := e.Member(id)
	if err != nil {
		return false
	}
	store, err := e.StoreOf(node)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, e.Pool.GetTimeout)
	defer cancel()
	list, err := store.List(ctx, blob.JustBelow(info.ID), 1)
	return err == nil && len(list) == 1 && list[0].ID == info.ID && list[0].Sum == info.Sum && !list[0].Damaged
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
