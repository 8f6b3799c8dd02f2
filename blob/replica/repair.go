package replica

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
	repairPage    = 1024             // under-replicated blobs read at a time
	repairScanMax = 16 << 10         // read in one round; the next round continues after them
	repairsMax    = 1024             // repaired in one round; then the order is determined again
	repairRound   = 10 * time.Second // after this time no further repair begins in a round: the nodes may have changed
	targetsMax    = 3                // nodes tried for one copy
	repairTimeout = time.Minute
	abandonedMax  = 1024 // abandoned copies that the keeper remembers; others are settled later

	postponedMax       = 4096             // blobs that the keeper remembers after a failed repair
	retryFailedAfter   = 30 * time.Second // pause after a failed repair
	retryNoTargetAfter = 5 * time.Second  // pause if no other node can take a copy
)

var errNoTarget = errors.New("no other node can take a copy")

// repair runs one round: it takes the next step for blobs whose replicas are not in the right places.
// The metadata lists blobs that were written with too few replicas, or that have lost one; these
// come first. It also lists those that have more replicas than their policy wants, or some in other
// zones.
func (k *Keeper) repair(ctx context.Context) roundResult {
	term, leads := k.cfg.Meta.Leader()
	if !leads {
		return idle
	}
	if k.repairer.term != term {
		k.repairer.begin(term)
	}
	k.dropAbandoned(ctx)
	s, err := k.sites()
	if err != nil {
		k.log.Warn("the next round tries again to repair blobs", "err", err)
		return blocked
	}
	listed, err := k.underReplicated(s)
	if err != nil {
		k.log.Warn("the list of under-replicated blobs cannot be read; the next round tries again", "err", err)
		return blocked
	}
	_, repaired := k.repairAll(ctx, term, s, listed)
	misplaced, err := k.misplaced(s)
	if err != nil {
		k.log.Warn("the list of misplaced blobs cannot be read; the next round tries again", "err", err)
		return blocked
	}
	_, moved := k.repairAll(ctx, term, s, misplaced)
	repaired += moved
	did := k.relocate(ctx, term, s)
	switch {
	case repaired > 0:
		return progressed
	case did == idle && len(listed) > 0:
		return blocked
	}
	return did
}

// repairAll takes the next step for each of the blobs, for up to repairRound. It returns those that
// are left, and for how many the step succeeded.
func (k *Keeper) repairAll(ctx context.Context, term uint64, s sites, ids []fs.BlobID) (rest []fs.BlobID, done int) {
	var wg sync.WaitGroup
	var repaired atomic.Int64
	slots := make(chan struct{}, k.cfg.RepairParallel)
	began := time.Now()
	for i, id := range ids {
		if k.repairer.isPostponed(id) {
			continue
		}
		slots <- struct{}{}
		if k.checkTerm(term) != nil || ctx.Err() != nil || time.Since(began) > repairRound {
			rest = ids[i:]
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			if k.repairOne(ctx, term, s, id) {
				repaired.Add(1)
			}
		})
	}
	wg.Wait()
	return rest, int(repaired.Load())
}

// underReplicated returns some of the blobs that the metadata lists as under-replicated, those with
// the fewest replicas first.
func (k *Keeper) underReplicated(s sites) ([]fs.BlobID, error) {
	r := &k.repairer
	var all []fs.BlobInfo
	for len(all) < repairScanMax {
		var page []fs.BlobInfo
		err := k.cfg.Meta.View(func(v state.View, _ catalog.Position) (err error) {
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
			if n := s[id]; n != nil && !n.State.IsGone() {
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

// misplaced returns some of the blobs that the metadata lists as misplaced: those for which something
// can be done now.
func (k *Keeper) misplaced(s sites) (ids []fs.BlobID, err error) {
	r := &k.repairer
	for read := 0; read < repairScanMax && len(ids) < repairsMax; {
		var page []state.BlobRecord
		err := k.cfg.Meta.View(func(v state.View, _ catalog.Position) (err error) {
			page, err = v.Misplaced(r.afterMisplaced, repairPage)
			return err
		})
		if err != nil {
			return nil, err
		}
		for i := range page {
			if step := s.next(&page[i], nil); step.isStep() && !r.isPostponed(page[i].ID) {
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
func (k *Keeper) repairOne(ctx context.Context, term uint64, s sites, id fs.BlobID) bool {
	cctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	err := k.takeStep(cctx, term, s, id)
	switch {
	case err == nil:
		return true
	case errors.Is(err, errNoTarget):
		k.log.Debug("a blob has too few replicas, but no other node can take a copy", "blob", id.String(), "err", err)
		k.repairer.postpone(id, retryNoTargetAfter)
	case ctx.Err() == nil:
		k.log.Warn("the replicas of a blob are not in the right places, and the repair failed", "blob", id.String(), "err", err)
		k.repairer.postpone(id, retryFailedAfter)
	}
	return false
}

// takeStep makes a further replica of a blob, or removes replicas that are not needed, or both, as
// sites.next says.
func (k *Keeper) takeStep(ctx context.Context, term uint64, s sites, id fs.BlobID) error {
	r, at, err := k.neededBlob(id)
	if err != nil || r == nil {
		return err
	}
	var avoid []fs.NodeID
	reads := 1 // how many blobs are read to make a copy
	err = k.cfg.Meta.View(func(v state.View, _ catalog.Position) (err error) {
		if r.InStripe() && !k.cfg.Set.hasWorkingReplica(&r.BlobInfo, k.cfg.Set.nodes()) {
			s, _, err := v.Stripe(r.Stripe)
			if err != nil {
				return err
			}
			reads = s.Data
		}
		avoid, err = v.StripeNodes(r)
		return err
	})
	if err != nil {
		return err
	}
	step := s.next(r, avoid)
	switch {
	case step.copyTo != nil:
	case step.remove != nil:
		if !k.isConfirmed(ctx, &r.BlobInfo, step.remove, r.Wanted) {
			return fmt.Errorf("blob %s keeps its replicas for now: %w", id, errUnconfirmed)
		}
		return k.setReplicas(ctx, term, &command.SetReplicas{Blob: id, Remove: step.remove})
	case step.missing:
		return fmt.Errorf("blob %s has only %d replicas: %w", id, step.good, errNoTarget)
	default:
		return nil
	}
	for range reads {
		if err := k.repairer.rate.WaitN(ctx, int(r.Length)); err != nil {
			return err
		}
	}
	b, err := k.readWhole(ctx, "repair.read", &r.BlobInfo, r.InStripe())
	if err != nil {
		return err
	}
	if step.remove != nil && !k.isConfirmed(ctx, &r.BlobInfo, step.remove, r.Wanted-1) {
		step.remove = nil
	}
	for _, target := range k.bestTargets(s, step.copyTo) {
		label := k.repairs.Next(blob.RepairSession, at, term)
		copied := abandoned{target.ID, blob.Staged{ID: id, Tx: label.ID}}
		if err = k.stageOn(ctx, term, target, label, b); err == nil {
			err = k.recordReplica(ctx, term, copied, &r.BlobInfo, step.remove)
			if err == nil {
				s.moved(&r.BlobInfo, target.ID, step.remove)
			}
			return err
		}
		k.repairer.addAbandoned(copied)
		err = fmt.Errorf("stage on node %s: %w", target.ID, err)
	}
	return err
}

// errUnconfirmed means that some of the nodes that should have a blob do not have it now.
var errUnconfirmed = errors.New("not enough other nodes have shown that they have it")

// isConfirmed reports whether at least want of a blob's replicas really exist, apart from those that
// are to be removed. A node may be listed although its disk is new and still empty.
func (k *Keeper) isConfirmed(ctx context.Context, info *fs.BlobInfo, except []fs.NodeID, want int) bool {
	for _, n := range k.cfg.Set.nodes() {
		if want > 0 && slices.Contains(info.Replicas, n.ID) && !slices.Contains(except, n.ID) && k.hasBlob(ctx, n, info) {
			want--
		}
	}
	return want <= 0
}

// hasBlob reports whether a node returns the first byte of a blob.
func (k *Keeper) hasBlob(ctx context.Context, n fs.NodeInfo, info *fs.BlobInfo) bool {
	if !k.cfg.Set.health.good(n.ID) {
		k.cfg.Set.probe(n) // no other call of this node may find out that it works again
		return false
	}
	store, err := k.open(n)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(blob.WithOwnCopy(ctx), k.cfg.Set.cfg.GetTimeout)
	defer cancel()
	got, err := store.Get(ctx, info, 0, 1)
	if err == nil {
		_, err = got.Verify(info, 0, 1)
	}
	return err == nil
}

// neededBlob returns the record of a blob, nil if it is not needed any more, and the position in
// the log for which that is true.
func (k *Keeper) neededBlob(id fs.BlobID) (needed *state.BlobRecord, at catalog.Position, err error) {
	err = k.cfg.Meta.View(func(v state.View, p catalog.Position) error {
		at = p
		r, ok, err := v.BlobRecord(id)
		if ok && r.Needed() {
			needed = &r
		}
		return err
	})
	return needed, at, err
}

// bestTargets returns the nodes that should be tried for a new replica, best first: at most
// targetsMax.
func (k *Keeper) bestTargets(s sites, ids []fs.NodeID) []fs.NodeInfo {
	nodes := make([]fs.NodeInfo, len(ids))
	for i, id := range ids {
		nodes[i] = s[id].NodeInfo
	}
	queue, reserve := k.cfg.Set.splitByHealth(nodes, k.cfg.Set.cfg.WriteOrder, func(*fs.NodeInfo) bool { return true })
	all := append(queue, reserve...)
	return all[:min(len(all), targetsMax)]
}

// readWhole reads a whole blob from its replicas and verifies it. A blob in a stripe can also be
// computed from others. That comes first if no node works that should have it; then a node that the
// metadata does not list any more may still have a copy.
func (k *Keeper) readWhole(ctx context.Context, step string, info *fs.BlobInfo, inStripe bool) (*blob.Blob, error) {
	var r *blob.Range
	get := func() (*blob.Range, error) { return k.cfg.Set.Get(blob.WithOwnCopy(ctx), info, 0, info.Length) }
	ways := []func() (*blob.Range, error){get}
	if inStripe {
		ways = append(ways, func() (*blob.Range, error) { return k.computeWhole(ctx, info) })
		if !k.cfg.Set.hasWorkingReplica(info, k.cfg.Set.nodes()) {
			slices.Reverse(ways)
		}
	}
	err := k.step(step, func() error {
		var failed error
		for _, read := range ways {
			var err error
			if r, err = read(); err == nil {
				return nil
			}
			failed = errors.Join(failed, err)
		}
		return failed
	})
	if err != nil {
		return nil, err
	}
	return &blob.Blob{ID: info.ID, Data: r.Data, Sums: r.Sums}, nil
}

// stageOn stages a copy on the target node.
func (k *Keeper) stageOn(ctx context.Context, term uint64, target fs.NodeInfo, label blob.Tx, b *blob.Blob) error {
	if err := k.checkTerm(term); err != nil {
		return err
	}
	store, err := k.open(target)
	if err != nil {
		return err
	}
	set := k.cfg.Set
	// If the node hangs, another one can be tried.
	ctx, cancel := context.WithTimeout(ctx, set.cfg.StageTimeout)
	defer cancel()
	return k.step("repair.stage", func() error {
		voters, err := observeCall(set, target.ID, set.stages.of(len(b.Data)), func() ([]fs.NodeID, error) { return store.Stage(ctx, label, b) })
		if err == nil && !slices.Equal(voters, []fs.NodeID{target.ID}) {
			err = fmt.Errorf("the store at %s belongs to node %q: %w", target.Addr, voters, fs.ErrWrongCluster)
		}
		if err != nil {
			set.recordFailures([]failure{{node: target.ID, err: err}})
		}
		return err
	})
}

// recordReplica adds a staged copy to the metadata, and removes replicas that are not needed any
// more. If there is no answer, the command may still be applied, so the copy is not touched.
func (k *Keeper) recordReplica(ctx context.Context, term uint64, c abandoned, info *fs.BlobInfo, remove []fs.NodeID) error {
	err := k.setReplicas(ctx, term, &command.SetReplicas{Blob: info.ID, Add: []fs.NodeID{c.node}, Remove: remove})
	if errors.Is(err, errRefused) {
		k.repairer.addAbandoned(c)
	}
	if err != nil {
		return err
	}
	k.counts.repaired.Add(1)
	k.repairer.copied(info.Length)
	k.log.Debug("copied a blob to another node", "blob", info.ID.String(), "on", c.node, "instead of", remove)
	return nil
}

// errRefused means that a command will never be applied.
var errRefused = errors.New("the replicas in the metadata were not changed")

// setReplicas proposes a change of a blob's replicas.
func (k *Keeper) setReplicas(ctx context.Context, term uint64, cmd *command.SetReplicas) error {
	if err := k.checkTerm(term); err != nil {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	var answer state.Answer
	err := k.step("repair.propose", func() (err error) {
		answer, err = k.cfg.Meta.ProposeIn(ctx, term, cmd)
		return err
	})
	if err != nil {
		return fmt.Errorf("add %v to the replicas of blob %s, and remove %v: %w", cmd.Add, cmd.Blob, cmd.Remove, err)
	}
	if answer.Err != fs.CodeOK {
		return fmt.Errorf("%w: %w", errRefused, fs.FromCode(answer.Err))
	}
	return nil
}

// checkTerm returns ErrNotLeader if this node does not lead in that term any more.
func (k *Keeper) checkTerm(term uint64) error {
	if now, leads := k.cfg.Meta.Leader(); !leads || now != term {
		return fmt.Errorf("this node does not lead in term %d any more: %w", term, fs.ErrNotLeader)
	}
	return nil
}

// dropAbandoned drops abandoned copies from the nodes that can be reached. It makes one call per
// node, and none to failed nodes. So a node that hangs delays only one round, by deleteTimeout.
func (k *Keeper) dropAbandoned(ctx context.Context) {
	byNode := map[fs.NodeID][]abandoned{}
	for _, a := range k.repairer.takeAbandoned() {
		// Another leader may have made the same replica since, and our delayed request may have put our
		// label on it.
		if r, _, err := k.neededBlob(a.staged.ID); err == nil && (r == nil || !slices.Contains(r.Replicas, a.node)) {
			byNode[a.node] = append(byNode[a.node], a)
		}
	}
	set := k.cfg.Set
	for _, node := range set.nodes() { // copies on a removed node need no dropping
		id, copies := node.ID, byNode[node.ID]
		if len(copies) == 0 {
			continue
		}
		if !set.health.good(id) {
			set.probe(node)
		} else if err := k.dropOn(ctx, node, copies); err == nil {
			continue
		} else {
			set.recordFailures([]failure{{node: id, err: err}})
		}
		for _, a := range copies {
			k.repairer.addAbandoned(a)
		}
	}
}

func (k *Keeper) dropOn(ctx context.Context, node fs.NodeInfo, copies []abandoned) error {
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	store, err := k.open(node)
	if err != nil {
		return err
	}
	staged := make([]blob.Staged, len(copies))
	for i, a := range copies {
		staged[i] = a.staged
	}
	return store.Drop(ctx, staged)
}
