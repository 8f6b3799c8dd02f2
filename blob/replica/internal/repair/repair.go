package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	repairPage    = 1024             // blobs read at a time
	repairScanMax = 16 << 10         // blobs read in one round; the next round continues after them
	repairsMax    = 1024             // blobs repaired in one round, before priorities are computed again
	repairRound   = 10 * time.Second // a round starts no repair later, because its Topology may be stale
	targetsMax    = 3                // nodes tried for one copy
	repairTimeout = time.Minute

	postponedMax       = 4096             // capacity of Repairer.postponed
	retryFailedAfter   = 30 * time.Second // pause after a failed repair
	retryNoTargetAfter = 5 * time.Second  // pause if no other node can take a copy
)

var errNoTarget = errors.New("no other node can take a copy")

// Round takes one repair step for under-replicated blobs, then for misplaced ones (with surplus
// replicas, or replicas outside their policy's zones), and then continues the relocation pass. The
// metadata has an index for each of the first two.
func (r *Repairer) Round(ctx context.Context) Result {
	term, leads := r.Meta.Leader()
	if !leads {
		return Idle
	}
	if r.term != term {
		r.begin(term)
	}
	r.DropAbandoned(ctx)
	t, err := r.Topology()
	if err != nil {
		r.Log.Warn("the next round tries again to repair blobs", "err", err)
		return Blocked
	}
	listed, err := r.UnderReplicated(t)
	if err != nil {
		r.Log.Warn("the list of under-replicated blobs cannot be read; the next round tries again", "err", err)
		return Blocked
	}
	_, repaired := r.repairAll(ctx, term, t, listed)
	misplaced, err := r.misplaced(t)
	if err != nil {
		r.Log.Warn("the list of misplaced blobs cannot be read; the next round tries again", "err", err)
		return Blocked
	}
	_, moved := r.repairAll(ctx, term, t, misplaced)
	repaired += moved
	did := r.relocate(ctx, term, t)
	switch {
	case repaired > 0:
		return Progressed
	case did == Idle && len(listed) > 0:
		return Blocked
	}
	return did
}

// repairAll takes one step for each blob, for up to repairRound. It returns the blobs that it did
// not reach, and the number of successful steps.
func (r *Repairer) repairAll(ctx context.Context, term uint64, t Topology, ids []fs.BlobID) (rest []fs.BlobID, done int) {
	var wg sync.WaitGroup
	var repaired atomic.Int64
	slots := make(chan struct{}, r.RepairParallel)
	began := time.Now()
	for i, id := range ids {
		if r.isPostponed(id) {
			continue
		}
		slots <- struct{}{}
		if checkTerm(r.Env, term) != nil || ctx.Err() != nil || time.Since(began) > repairRound {
			rest = ids[i:]
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			if r.repairOne(ctx, term, t, id) {
				repaired.Add(1)
			}
		})
	}
	wg.Wait()
	return rest, int(repaired.Load())
}

// UnderReplicated returns some of the blobs that the metadata lists as under-replicated, those with
// the fewest replicas first.
func (r *Repairer) UnderReplicated(t Topology) ([]fs.BlobID, error) {
	var all []fs.BlobInfo
	for len(all) < repairScanMax {
		var page []fs.BlobInfo
		err := r.Meta.View(func(v state.View, _ catalog.Position) (err error) {
			page, err = v.UnderReplicated(r.after, repairPage)
			return err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) < repairPage {
			r.after = fs.BlobID{}
			break
		}
		r.after = page[len(page)-1].ID
	}
	all = slices.DeleteFunc(all, func(i fs.BlobInfo) bool { return r.isPostponed(i.ID) })
	left := make(map[fs.BlobID]int, len(all)) // replicas on nodes that work
	for _, info := range all {
		for _, id := range info.Replicas {
			if n := t[id]; n != nil && !n.State.IsGone() {
				left[info.ID]++
			}
		}
	}
	slices.SortStableFunc(all, func(a, b fs.BlobInfo) int { return cmp.Compare(left[a.ID], left[b.ID]) })
	ids := make([]fs.BlobID, min(len(all), repairsMax))
	for i := range ids {
		ids[i] = all[i].ID
	}
	return ids, nil
}

// misplaced returns some of the misplaced blobs for which a step is possible now.
func (r *Repairer) misplaced(t Topology) (ids []fs.BlobID, err error) {
	for read := 0; read < repairScanMax && len(ids) < repairsMax; {
		var page []state.BlobRecord
		err := r.Meta.View(func(v state.View, _ catalog.Position) (err error) {
			page, err = v.Misplaced(r.afterMisplaced, repairPage)
			return err
		})
		if err != nil {
			return nil, err
		}
		for i := range page {
			if step := t.next(&page[i], nil); step.isStep() && !r.isPostponed(page[i].ID) {
				ids = append(ids, page[i].ID)
			}
		}
		if len(page) < repairPage {
			r.afterMisplaced = fs.BlobID{}
			break
		}
		r.afterMisplaced = page[len(page)-1].ID
		read += len(page)
	}
	return ids, nil
}

// repairOne takes the next step for a blob, and reports whether that succeeded.
func (r *Repairer) repairOne(ctx context.Context, term uint64, t Topology, id fs.BlobID) bool {
	cctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	err := r.takeStep(cctx, term, t, id)
	switch {
	case err == nil:
		return true
	case errors.Is(err, errNoTarget):
		r.Log.Debug("a blob has too few replicas, but no other node can take a copy", "blob", id.String(), "err", err)
		r.postpone(id, retryNoTargetAfter)
	case ctx.Err() == nil:
		r.Log.Warn("the replicas of a blob are not in the right places, and the repair failed", "blob", id.String(), "err", err)
		r.postpone(id, retryFailedAfter)
	}
	return false
}

// takeStep adds a replica, removes replicas, or both, as Topology.next says.
func (r *Repairer) takeStep(ctx context.Context, term uint64, t Topology, id fs.BlobID) error {
	b, at, err := neededBlob(r.Meta, id)
	if err != nil || b == nil {
		return err
	}
	var avoid []fs.NodeID
	reads := 1 // how many blobs are read to make a copy
	err = r.Meta.View(func(v state.View, _ catalog.Position) (err error) {
		if b.InStripe() && !r.Pool.HasWorkingReplica(&b.BlobInfo) {
			s, _, err := v.Stripe(b.Stripe)
			if err != nil {
				return err
			}
			reads = s.Data
		}
		avoid, err = v.StripeNodes(b)
		return err
	})
	if err != nil {
		return err
	}
	step := t.next(b, avoid)
	switch {
	case step.copyTo != nil:
	case step.remove != nil:
		if b.Wanted == 1 { // MayRemain reads the blob
			if err := r.rate.WaitN(ctx, int(b.Length)); err != nil {
				return err
			}
		}
		if !r.MayRemain(ctx, &b.BlobInfo, step.remove, b.Wanted) {
			return fmt.Errorf("blob %s keeps its replicas for now: %w", id, errUnconfirmed)
		}
		return r.setReplicas(ctx, term, &command.SetReplicas{Blob: id, Remove: step.remove})
	case step.missing:
		return fmt.Errorf("blob %s has only %d replicas: %w", id, step.good, errNoTarget)
	default:
		return nil
	}
	for range reads {
		if err := r.rate.WaitN(ctx, int(b.Length)); err != nil {
			return err
		}
	}
	data, err := r.ReadWhole(ctx, "repair.read", &b.BlobInfo, b.InStripe())
	if err != nil {
		return err
	}
	if step.remove != nil && !r.IsConfirmed(ctx, &b.BlobInfo, step.remove, b.Wanted-1) {
		step.remove = nil
	}
	for _, target := range r.bestTargets(t, step.copyTo) {
		label := r.labels.Next(blob.RepairSession, at, term)
		copied := Copy{target.ID, blob.Staged{ID: id, Tx: label.ID}}
		if err = r.stageOn(ctx, term, target, label, data); err == nil {
			err = r.recordReplica(ctx, term, copied, &b.BlobInfo, step.remove)
			if err == nil {
				t.moved(&b.BlobInfo, target.ID, step.remove)
			}
			return err
		}
		r.Abandon(copied)
		err = fmt.Errorf("stage on node %s: %w", target.ID, err)
	}
	return err
}

// errUnconfirmed means that some of the nodes that should have a blob do not have it now.
var errUnconfirmed = errors.New("not enough other nodes have shown that they have it")

// bestTargets returns the nodes that should be tried for a new replica, best first: at most
// targetsMax.
func (r *Repairer) bestTargets(t Topology, ids []fs.NodeID) []fs.NodeInfo {
	nodes := make([]fs.NodeInfo, len(ids))
	for i, id := range ids {
		nodes[i] = t[id].NodeInfo
	}
	all := r.Pool.RankTargets(nodes)
	return all[:min(len(all), targetsMax)]
}

// recordReplica adds a staged copy to the metadata, and removes the given replicas. It abandons the
// copy only after a refusal: without a reply, the command may still be applied.
func (r *Repairer) recordReplica(ctx context.Context, term uint64, c Copy, info *fs.BlobInfo, remove []fs.NodeID) error {
	err := r.setReplicas(ctx, term, &command.SetReplicas{Blob: info.ID, Add: []fs.NodeID{c.Node}, Remove: remove})
	if errors.Is(err, errRefused) {
		r.Abandon(c)
	}
	if err != nil {
		return err
	}
	r.noteAdded(c)
	r.Counters.Repaired.Add(1)
	r.copied(info.Length)
	r.Log.Debug("copied a blob to another node", "blob", info.ID.String(), "on", c.Node, "instead of", remove)
	return nil
}

func (r *Repairer) setReplicas(ctx context.Context, term uint64, cmd *command.SetReplicas) error {
	err := propose(ctx, r.Env, "repair.propose", term, cmd)
	if err != nil && !errors.Is(err, errRefused) {
		return fmt.Errorf("add %v to the replicas of blob %s, and remove %v: %w", cmd.Add, cmd.Blob, cmd.Remove, err)
	}
	return err
}
