package reconcile

import (
	"context"

	"dfs/fs"
)

const suspectsMax = 256 // capacity of the queue of suspect copies

// Suspect queues a copy for an immediate check. It never blocks.
func (in *Inspector) Suspect(id fs.BlobID) {
	// The reader may be a node that heals its own copy. Two such nodes must not keep each other busy.
	if in.Damage.Has(id) && (in.Unreadable.Has(id) || !in.rechecks.Allow()) {
		return
	}
	select {
	case in.suspects <- id:
	default: // an inspection or the next scrub finds it
	}
}

// CheckSuspects checks and heals the queued copies until ctx ends.
func (in *Inspector) CheckSuspects(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-in.suspects:
			if err := in.checkSuspect(ctx, id); err != nil && ctx.Err() == nil {
				in.Log.Warn("a copy that a reader found missing or damaged cannot be checked now",
					"blob", id.String(), "err", err)
			}
		}
	}
}

func (in *Inspector) checkSuspect(ctx context.Context, id fs.BlobID) error {
	r, _, err := in.expectedHere(ctx, id)
	if err == nil && r != nil {
		in.verifyAndHeal(ctx, &r.BlobInfo)
	}
	return err
}
