package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
)

// healOrLog heals a copy and logs the result, a success at the given level. It returns false if the
// copy is still needed and still missing or damaged.
func (in *Inspector) healOrLog(ctx context.Context, id fs.BlobID, fault error, level slog.Level) bool {
	healed, err := in.heal(ctx, id)
	switch {
	case err != nil && ctx.Err() == nil && in.mayBeDeleted(ctx, id):
		in.Log.Info("a blob is missing, but it may have been deleted, because this node's metadata is old; "+
			"the next inspection tells", "blob", id.String(), "err", err)
	case err != nil && ctx.Err() == nil:
		in.Counters.Lost.Add(1)
		in.Log.Error("this node's copy of a blob is missing or damaged and could not be replaced",
			"blob", id.String(), "fault", fault, "err", err)
	case healed:
		in.Counters.Healed.Add(1)
		in.Log.Log(ctx, level, "replaced this node's missing or damaged copy of a blob", "blob", id.String(), "fault", fault)
	}
	return err == nil
}

func (in *Inspector) rememberDamaged(id fs.BlobID) {
	select {
	case in.damaged <- id:
	default: // a reader or the next scrub finds it
	}
}

// healDamaged tries again to heal the damaged copies, each once. Only Inspect may call it.
func (in *Inspector) healDamaged(ctx context.Context) {
	ids := map[fs.BlobID]bool{}
	for range len(in.damaged) {
		ids[<-in.damaged] = true
	}
	for id := range ids {
		if !in.healOrLog(ctx, id, fs.ErrCorrupt, slog.LevelWarn) {
			in.rememberDamaged(id)
		}
	}
}

// mayBeDeleted reports whether the blob is not needed here any more, or the metadata is too old to
// tell. A node that replays the log meets blobs that were deleted long ago.
func (in *Inspector) mayBeDeleted(ctx context.Context, id fs.BlobID) bool {
	committed := in.settler.learnCommitted(ctx)
	info, at, err := in.expectedHere(ctx, id)
	return err == nil && (info == nil || committed == 0 || at.Index < committed)
}

// heal reads a blob from another replica, or computes it, and stages it here. It returns false if
// this node should not have the blob any more.
func (in *Inspector) heal(ctx context.Context, id fs.BlobID) (bool, error) {
	r, _, err := in.expectedHere(ctx, id)
	if err != nil || r == nil {
		return false, err
	}
	others := r.BlobInfo
	others.Replicas = slices.DeleteFunc(slices.Clone(r.Replicas), func(n fs.NodeID) bool { return n == in.Node })
	if len(others.Replicas) == 0 && r.Stripe == nil {
		return false, errors.New("there is no other replica")
	}
	if u, err := in.Store.Usage(ctx); err == nil && u.ReadOnly {
		return false, errors.Join(fs.ErrNoSpace, in.giveUpReplica(ctx, id))
	}
	b, err := in.ReadWhole(ctx, "heal.read", &others, r.Stripe != nil, "")
	if err != nil {
		return false, err
	}
	r, at, err := in.expectedHere(ctx, id) // reading took a while; check again
	if err != nil || r == nil {
		return false, err
	}
	label := in.labels.Next(blob.HealSession, at, 0)
	err = in.Step("heal.stage", func() error { return in.restage(ctx, label, b) })
	if errors.Is(err, fs.ErrNoSpace) {
		return false, errors.Join(err, in.giveUpReplica(ctx, id))
	}
	if err != nil {
		return false, err
	}
	_, err = in.settler.settle(ctx, []blob.Entry{{ID: id, Staged: true, Tx: label}}, false)
	return true, err
}

// restage stages the blob over the local copy. ErrInvalid means that the store has different bytes
// under this id. Those must be wrong, because b has been verified against the metadata. So restage
// deletes them.
func (in *Inspector) restage(ctx context.Context, label blob.Tx, b *blob.Blob) error {
	_, err := in.Store.Stage(ctx, label, b)
	if !errors.Is(err, fs.ErrInvalid) {
		return err
	}
	if err := in.Store.Delete(ctx, []fs.BlobID{b.ID}); err != nil {
		return err
	}
	_, err = in.Store.Stage(ctx, label, b)
	return err
}

// expectedHere returns the blob if it is needed and the metadata lists it on this node, or else
// nil.
func (in *Inspector) expectedHere(ctx context.Context, id fs.BlobID) (*catalog.Blob, catalog.Position, error) {
	r, at, err := in.Catalog.Blob(ctx, id)
	if err != nil || r == nil || !slices.Contains(r.Replicas, in.Node) {
		return nil, at, err
	}
	return r, at, err
}

// giveUpReplica asks the leader to remove this node from the blob's replicas, so that repair makes
// a copy elsewhere.
func (in *Inspector) giveUpReplica(ctx context.Context, id fs.BlobID) error {
	return in.Step("heal.disown", func() error {
		if err := in.Meta.GiveUpReplicas(ctx, []fs.BlobID{id}); err != nil {
			return fmt.Errorf("remove this node from the blob's replicas: %w", err)
		}
		return nil
	})
}
