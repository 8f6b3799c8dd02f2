package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// stripeUse is a stripe with the records of its blobs.
type stripeUse struct {
	*state.StripeRecord
	code        stripe.Code
	blobs       []state.BlobRecord
	live        []state.BlobRecord // data blobs in use; they need all their replicas before the stripe ends
	bytes, used uint64             // of the data blobs
}

func codeIn(s *state.StripeRecord) stripe.Code {
	return stripe.Code{Data: s.Data, Parity: len(s.Blobs) - s.Data}
}

func readUse(v state.View, r *state.StripeRecord) (*stripeUse, error) {
	s := &stripeUse{StripeRecord: r, code: codeIn(r), blobs: make([]state.BlobRecord, 0, len(r.Blobs))}
	for i, id := range r.Blobs {
		b, _, err := v.BlobRecord(id)
		if err != nil {
			return nil, err
		}
		if s.blobs = append(s.blobs, b); i < r.Data {
			s.bytes += uint64(b.Length)
			s.used += min(b.LiveBytes, uint64(b.Length))
		}
		if b.LiveBytes > 0 {
			s.live = append(s.live, b)
		}
	}
	return s, nil
}

// dissolution is the next command for a stripe that is being dissolved.
type dissolution struct {
	*stripeUse
	End bool
}

// dissolveRound examines the next page of stripes. It begins to dissolve those that should go, and
// ends those whose blobs are replicated again.
func (e *Encoder) dissolveRound(ctx context.Context, term uint64) (did Result, err error) {
	if time.Now().Before(e.nextStripePass) {
		return Idle, nil
	}
	var found []dissolution
	var planned uint64
	err = e.Meta.View(func(v state.View, at catalog.Position) (err error) {
		planned = at.Index
		if e.afterStripe.IsZero() {
			if !e.StripePass.IsDue(at) {
				return nil
			}
			e.StripePass = catalog.BeginPass(at)
		}
		found, err = e.examinePage(v)
		return err
	})
	did, failed := e.proposeAll(ctx, term, planned, found)
	return did, errors.Join(err, failed)
}

func (e *Encoder) examinePage(v state.View) (found []dissolution, _ error) {
	page, err := v.Stripes(e.afterStripe, encodePage)
	if err != nil {
		return nil, fmt.Errorf("read the stripes: %w", err)
	}
	if e.afterStripe.IsZero() {
		e.StripePass.Unfinished = false // the pass has begun, and resumes after an error
	}
	for i := range page {
		s, err := readUse(v, &page[i])
		if err != nil {
			return found, err
		}
		d, waits, err := e.examine(v, s)
		if err != nil {
			return found, err
		}
		if d != nil {
			found = append(found, *d)
		}
		e.StripePass.Unfinished = e.StripePass.Unfinished || d != nil || waits || s.Dissolving
		if waits && e.underway.makesProgress() { // the next pass may be hours away
			e.afterStripe = blob.JustBelow(s.ID())
			return found, nil
		}
		e.StripePass.Records++
	}
	if e.afterStripe = (fs.BlobID{}); len(page) == encodePage {
		e.afterStripe = page[len(page)-1].ID()
	} else {
		e.nextStripePass = time.Now().Add(min(e.encodePause(), dissolvePauseMax))
	}
	return found, nil
}

// examine returns the next command for a stripe, or nil if there is none. waits says that the stripe
// should be dissolved when there is room.
func (e *Encoder) examine(v state.View, s *stripeUse) (_ *dissolution, waits bool, _ error) {
	switch {
	case e.underway.has(s.ID()):
		return nil, false, nil
	case s.Dissolving:
		if done, err := isReplicated(v, s); err != nil || !done {
			e.follow(s)
			return nil, false, err
		}
		return &dissolution{s, true}, false, nil
	case s.used == 0:
		return &dissolution{s, true}, false, nil
	case e.isUnwanted(s):
	case e.wastesSpace(s):
		waits = !e.hasRoomFor(s, keptForSmallWrites) || len(e.uncoded) >= recodeMax
	case !e.staysWeak(s):
		return nil, false, nil
	case e.short:
		e.warnOfWeakStripes()
		return nil, false, nil
	default:
		waits = !e.hasRoomFor(s, keptForTrash)
	}
	if waits {
		return nil, true, nil
	}
	e.follow(s)
	return &dissolution{s, false}, false, nil
}

// isUnwanted reports whether the code of a stripe no longer matches a policy.
func (e *Encoder) isUnwanted(s *stripeUse) bool {
	return slices.ContainsFunc(s.live, func(b state.BlobRecord) bool {
		// A file may have left the policy that allowed a weak code.
		return (decidesCode(b.Policy) || e.isTooWeak(s.code, &b)) && e.codeOf(&b) != s.code
	})
}

// wastesSpace reports whether a stripe has enough unused data to be dissolved. That is half of it. While
// space is short, one unused blob is enough, but the rest must not take more space in the end.
func (e *Encoder) wastesSpace(s *stripeUse) bool {
	if !e.short {
		return s.used <= s.bytes/2
	}
	now, replicated := lengthOf(s.blobs), lengthOf(s.live)+e.copiesFor(s)
	return len(s.live) < s.Data && (replicated <= now || e.canRecode(s))
}

func lengthOf(blobs []state.BlobRecord) (bytes uint64) {
	for i := range blobs {
		bytes += uint64(blobs[i].Length)
	}
	return bytes
}

// isReplicated reports whether the Repairer has given the used blobs of a stripe their replicas.
func isReplicated(v state.View, s *stripeUse) (bool, error) {
	records, err := v.NodeRecords()
	storing := len(slices.DeleteFunc(records, func(n state.NodeRecord) bool { return !n.Storing }))
	return !slices.ContainsFunc(s.live, func(b state.BlobRecord) bool { return len(b.Replicas) < min(b.Wanted, storing) }), err
}

func (e *Encoder) proposeAll(ctx context.Context, term, planned uint64, found []dissolution) (did Result, err error) {
	unconfirmed := func(b state.BlobRecord) bool { return !e.hasAllReplicas(ctx, term, b.BlobInfo) }
	for _, d := range found {
		if d.End && slices.ContainsFunc(d.live, unconfirmed) {
			continue // a listed node may still be refilling a new disk
		}
		cmd := &command.DissolveStripe{Stripe: d.ID(), End: d.End, CheckedAfter: e.checkedAfter(planned)}
		switch failed := propose(ctx, e.Env, "encode.propose", term, cmd); {
		case failed == nil:
			did, e.underway.progressed = Progressed, time.Now()
			if d.End && e.short && e.canRecode(d.stripeUse) {
				for _, b := range d.live {
					e.uncoded[b.ID] = uncoded{b.ID, d.code, time.Now()}
				}
			}
		case !errors.Is(failed, fs.ErrNotExist): // the stripe may have ended with its last byte
			err = errors.Join(err, failed)
		}
	}
	return did, err
}

func (e *Encoder) warnOfWeakStripes() {
	e.weakWarnings.Do(func() {
		e.Log.Warn("some erasure-coded data would not survive the loss of a zone, and the disks are too full to " +
			"replicate it; add nodes in other zones, or free space")
	})
}
