package repair

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/work"
	"dfs/blob/stripe"
	"dfs/fs"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

// While space is short, data leaves its stripe to free the deleted data beside it: the stripe is dissolved,
// or compaction copies the data. It then takes more space than before. So the Encoder codes it again
// at once, without waiting for CodeAfter or for the next BlobPass.

const (
	// recodeMax is how many blobs wait to be coded again before no more stripes are dissolved for space.
	recodeMax = WaitingMax / 2
	// recodeWait is how long such a blob is preferred. Then it is left to the pass.
	recodeWait = 10 * time.Minute
)

// uncoded is a replicated blob whose data was coded a moment ago.
type uncoded struct {
	id    fs.BlobID
	had   stripe.Code
	since time.Time
}

// isShort reports whether the cluster is short of disk space. The threshold is the one at which
// the leader begins to delete files from the trash early.
func (e *Encoder) isShort(members []fs.NodeInfo) bool {
	return e.clusterFor(members, fs.Policy{}).Shortage(diskspace.LeftByTrash, true).Bytes > 0
}

// codeAgain returns the code for data that has had one. Data keeps its code although coding was switched
// off, as it would in its old stripe.
func (e *Encoder) codeAgain(r *state.BlobRecord, had stripe.Code) stripe.Code {
	if code := e.codeOf(r); !code.IsZero() || decidesCode(r.Policy) || e.isTooWeak(had, r) {
		return code
	}
	return had
}

// canRecode reports whether the nodes can take new stripes with the used blobs of a stripe.
func (e *Encoder) canRecode(s *stripeUse) bool {
	return !slices.ContainsFunc(s.live, func(b state.BlobRecord) bool {
		code := e.codeAgain(&b, s.code)
		return code.IsZero() || !e.clusterFor(e.members, b.Policy).CanCode(code.Data, code.Parity)
	})
}

// Repack implements replica.Keeper.Repack. Any goroutine may call it.
func (e *Encoder) Repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error) {
	i := slices.IndexFunc(list, func(x state.MappedExtent) bool { return !x.Inline() && x.Stored.InStripe() })
	if i < 0 || !e.isShort(e.Pool.Members()) {
		return work.Repack(ctx, e.Env, list)
	}
	var old state.StripeRecord // it may end with this move
	if err := e.Meta.View(func(v state.View, _ catalog.Position) (err error) {
		old, _, err = v.Stripe(list[i].Stored.Stripe)
		return err
	}); err != nil {
		return 0, err
	}
	used, err = work.Repack(ctx, e.Env, list)
	// After an error here, the pass finds the new blob.
	_ = e.Meta.View(func(v state.View, _ catalog.Position) error {
		now, err := v.MappedExtents(list[i].Ino, list[i].Off, 1)
		if len(now) > 0 && !now[0].Inline() && now[0].Stored.Index > list[i].Stored.Index && now[0].Ino == list[i].Ino {
			select {
			case e.repacked <- uncoded{now[0].Blob, codeIn(&old), time.Now()}:
			default:
			}
		}
		return err
	})
	return used, err
}

// offerUncoded puts fresh records of the blobs that are to be coded again into Waiting.
func (e *Encoder) offerUncoded() error {
	for len(e.repacked) > 0 {
		u := <-e.repacked
		e.uncoded[u.id] = u
	}
	if len(e.uncoded) == 0 {
		return nil
	}
	e.Waiting = slices.DeleteFunc(e.Waiting, func(r state.BlobRecord) bool { return e.uncoded[r.ID].id == r.ID })
	maps.DeleteFunc(e.uncoded, func(_ fs.BlobID, u uncoded) bool { return time.Since(u.since) > recodeWait })
	return e.Meta.View(func(v state.View, _ catalog.Position) error {
		for id, u := range e.uncoded {
			r, _, err := v.BlobRecord(id)
			if err != nil {
				return err
			}
			switch code := e.codeAgain(&r, u.had); {
			case r.LiveBytes == 0 || r.InStripe() || int(r.Length) < e.CodeBytesMin || code.IsZero() || e.Unreadable.Has(id):
				delete(e.uncoded, id)
			case len(r.Replicas) >= r.Wanted:
				r.Policy.Code = code.String() // for planStripe
				e.Waiting = append(e.Waiting, r)
			}
		}
		return nil
	})
}
