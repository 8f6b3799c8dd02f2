package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
)

const (
	decidedMax = 1024 // decisions that may wait
	// SettleDelay is how long a decision waits for others, so that one write settles all of them.
	SettleDelay = 200 * time.Millisecond
	// settleBatch is how many copies are settled in one write. The last transaction is not divided,
	// so there may be a few more.
	settleBatch = 512
	// judgeTimeout bounds a decision about copies.
	judgeTimeout = 10 * time.Second
)

// Settler commits or drops the copies in the local store, as the metadata says. DESIGN.md has the
// decision table.
type Settler struct {
	*task.Env
	Delay time.Duration // SettleDelay, except in tests of single rounds

	compressor *Compressor
	decided    chan Decision // if it is full, a sweep is requested instead
	sweep      chan struct{}

	// settling is held from a decision about copies of this node until it is carried out. It guards
	// the fields below.
	settling  sync.Mutex
	committed uint64 // what Catalog.Committed has returned; 0: unknown
	recovery  uint64 // the last one that this node knows; see catalog.Position
	caughtUp  bool   // the node knows the last recovery: the metadata has contained everything up to committed
	// recovered has the effect of KeepUnlisted. It is set when the cluster is recovered, because recent
	// blobs may be listed only in metadata that other nodes have set aside.
	recovered bool
}

// NewSettler returns a Settler that passes new live copies to c.
func NewSettler(env *task.Env, c *Compressor) *Settler {
	return &Settler{Env: env, Delay: SettleDelay, compressor: c,
		decided: make(chan Decision, decidedMax), sweep: make(chan struct{}, 1),
		recovery: catalog.Position{Term: env.Term}.Recovery(), caughtUp: env.Term != 0}
}

// Decision is a transaction that this node has applied: it is committed or aborted. Without a
// transaction, the node has been removed from the replicas of the blobs.
type Decision struct {
	Tx    blob.Tx
	Blobs []fs.BlobID
}

// Decided queues a decision for Run. It never blocks.
func (s *Settler) Decided(d Decision) {
	select {
	case s.decided <- d:
	default:
		notify(s.sweep)
	}
}

// RequestSweep makes Run sweep soon. It never blocks.
func (s *Settler) RequestSweep() { notify(s.sweep) }

// Run settles staged copies: after each decision, when a sweep is requested, and regularly.
func (s *Settler) Run(ctx context.Context) {
	tick := time.NewTicker(s.SweepEvery)
	defer tick.Stop()
	notify(s.sweep)
	var failed error // of the last attempt
	for ctx.Err() == nil {
		var err error
		select {
		case d := <-s.decided:
			err = s.SettleDecided(ctx, d)
		case <-s.sweep:
			err = s.Sweep(ctx)
		case <-tick.C:
			err = s.Sweep(ctx)
		case <-ctx.Done():
		}
		if err != nil && failed == nil && ctx.Err() == nil { // not every two seconds while the metadata cannot be reached
			s.Log.Warn("some staged blobs could not be settled; the next sweep tries again", "err", err)
		}
		failed = err
	}
}

// SettleDecided settles a decision, together with those that arrive within SettleDelay, so that the
// store syncs only once. Nobody waits for this, because staged blobs can be read like live ones.
func (s *Settler) SettleDecided(ctx context.Context, d Decision) error {
	t := time.NewTimer(s.Delay)
	defer t.Stop()
	entries := d.entries(nil)
	for waiting := true; waiting && len(entries) < settleBatch; {
		select {
		case d = <-s.decided:
			entries = d.entries(entries)
		case <-t.C:
			waiting = false
		case <-ctx.Done(): // the sweep at the next start settles them
			return ctx.Err()
		}
	}
	_, err := s.settle(ctx, entries, true)
	return err
}

// entries appends the copies that the store may have of the decision's blobs.
func (d Decision) entries(list []blob.Entry) []blob.Entry {
	for _, id := range d.Blobs {
		list = append(list, blob.Entry{ID: id, Staged: d.Tx != blob.Tx{}, Tx: d.Tx})
	}
	return list
}

// Sweep settles all staged copies in the store.
func (s *Settler) Sweep(ctx context.Context) error {
	s.learnCommitted(ctx)
	if _, err := s.settle(ctx, nil, false); err != nil { // so that also a node without blobs notices a recovery
		return err
	}
	staged, err := s.Store.Staged(ctx)
	if err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	for part := range slices.Chunk(staged, listPage) {
		if _, err := s.settle(ctx, part, false); err != nil {
			return err
		}
	}
	return nil
}

// settlePlan lists copies by the action to take.
type settlePlan struct {
	commit  []fs.BlobID
	drop    []blob.Staged
	surplus []fs.BlobInfo // live copies that the metadata lists on other nodes only
	unknown int
	recode  Recoding // copies that become live
}

// settle decides what to do with copies, and does it. It returns how many live copies it has left
// alone although the metadata does not list them, because the metadata may be old.
//
// unconfirmed means that the store may not have the copies at all. Then surplus staged copies are
// left to the next sweep; otherwise every node would try to drop every blob.
func (s *Settler) settle(ctx context.Context, entries []blob.Entry, unconfirmed bool) (unknown int, err error) {
	plan, err := s.settleOnce(ctx, entries, unconfirmed, nil)
	if err != nil || len(plan.surplus) == 0 {
		return plan.unknown, err
	}
	// The nodes that should have these blobs may have lost them.
	elsewhere := map[fs.BlobID]bool{}
	var again []blob.Entry
	for i := range plan.surplus {
		if info := &plan.surplus[i]; s.IsConfirmed(ctx, info, nil, 1) {
			elsewhere[info.ID] = true
			again = append(again, blob.Entry{ID: info.ID})
		}
	}
	kept := len(plan.surplus) - len(again)
	rest, err := s.settleOnce(ctx, again, unconfirmed, elsewhere)
	return plan.unknown + kept + rest.unknown, err
}

// settleOnce is settle, apart from surplus live copies. It drops those that another node has
// according to elsewhere, and returns the others.
func (s *Settler) settleOnce(ctx context.Context, entries []blob.Entry, unconfirmed bool, elsewhere map[fs.BlobID]bool) (plan settlePlan, err error) {
	// No copy may become live between the decision to drop live copies and the drop.
	s.settling.Lock()
	defer s.settling.Unlock()
	if len(entries) == 0 && s.caughtUp {
		return plan, nil
	}
	// So a node with the metadata that does not answer holds up the others for a bounded time only.
	judging, cancel := context.WithTimeout(ctx, judgeTimeout)
	defer cancel()
	j, err := s.Catalog.Judge(judging, &catalog.Copies{Node: s.Node, List: entries, Committed: s.committed})
	if err != nil {
		return plan, fmt.Errorf("read the metadata: %w", err)
	}
	if err := s.noteRecovery(j.At); err != nil {
		return plan, err
	}
	for i := range entries {
		plan.add(&entries[i], &j.Verdicts[i], unconfirmed, s.KeepUnlisted || s.recovered, elsewhere)
	}
	return plan, s.execute(ctx, &plan)
}

// noteRecovery notices that the cluster was recovered since the last decision, or since the node was
// stopped. A new node that builds its metadata from the log also passes earlier recoveries; these do not
// count. ErrUnavailable: the metadata is from before a recovery that this node knows, so it may lack blobs
// that were written since. The caller holds settling.
func (s *Settler) noteRecovery(at catalog.Position) error {
	now := at.Recovery()
	if now < s.recovery {
		return fmt.Errorf("the metadata is from before the last recovery of the cluster: %w", fs.ErrUnavailable)
	}
	if now > s.recovery {
		if s.caughtUp && !s.recovered && !s.KeepUnlisted {
			s.Log.Warn("the cluster was recovered; until its next start the node keeps copies of blobs that are not in the metadata")
		}
		if s.caughtUp {
			s.recovered, s.committed = true, 0
		}
		s.recovery = now
	}
	s.caughtUp = s.caughtUp || s.committed != 0 && at.Index >= s.committed
	return nil
}

// learnCommitted returns the leader's commit index at some time after this process started, or 0 if
// the leader cannot be reached. It caches the reply; see catalog.Copies.Committed.
func (s *Settler) learnCommitted(ctx context.Context) uint64 {
	s.settling.Lock()
	index := s.committed
	s.settling.Unlock()
	if index != 0 {
		return index
	}
	index, err := s.Catalog.Committed(ctx)
	s.settling.Lock()
	defer s.settling.Unlock()
	if err != nil {
		s.Log.Debug("the next inspection asks again how much of the log is committed", "err", err)
	} else {
		s.committed = index
	}
	return s.committed
}

// add adds the action for one copy.
func (p *settlePlan) add(e *blob.Entry, v *catalog.Verdict, unconfirmed, keepUnlisted bool, elsewhere map[fs.BlobID]bool) {
	switch v.Action {
	case catalog.Commit:
		p.commit = append(p.commit, e.ID)
		p.recode.add(e.ID, v.Compress)
	case catalog.Drop:
		switch {
		case unconfirmed && e.Staged && v.Registered:
		case !v.Registered && keepUnlisted:
			p.unknown++
		default:
			p.drop = append(p.drop, blob.Staged{ID: e.ID, Tx: e.Tx.ID})
		}
	case catalog.Surplus:
		if elsewhere[e.ID] {
			p.drop = append(p.drop, blob.Staged{ID: e.ID})
		} else {
			p.surplus = append(p.surplus, v.Blob)
		}
	case catalog.Unknown:
		p.unknown++
	}
}

// execute carries out a plan.
func (s *Settler) execute(ctx context.Context, p *settlePlan) error {
	if len(p.commit) > 0 {
		if err := s.Step("settle.commit", func() error { return s.Store.Commit(ctx, p.commit) }); err != nil {
			return fmt.Errorf("commit %d blobs: %w", len(p.commit), err)
		}
		s.Counters.Committed.Add(uint64(len(p.commit)))
		s.compressor.enqueue(p.recode)
	}
	if len(p.drop) > 0 {
		if err := s.Step("settle.drop", func() error { return s.Store.Drop(ctx, p.drop) }); err != nil {
			return fmt.Errorf("drop %d blobs: %w", len(p.drop), err)
		}
		s.Counters.Dropped.Add(uint64(len(p.drop)))
		s.Log.Debug("deleted copies that the metadata does not need on this node", "count", len(p.drop), "first", p.drop[0].ID.String())
	}
	return nil
}
