package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	decidedMax = 1024 // capacity of the queue of decisions
	// SettleDelay is how long decisions are batched, so that one write settles all of them.
	SettleDelay = 200 * time.Millisecond
	// settleBatch is how many copies are settled in one write. A transaction is never split, so
	// there may be a few more.
	settleBatch = 512
	// judgeTimeout limits a call of Catalog.Judge, and so how long a hung node can block settling.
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
	// healsFirst says that the node may lack copies, and that an inspection will settle all copies after
	// it has healed those. Until then, no decision makes the node verify copies on other nodes.
	healsFirst atomic.Bool

	// settling is held from Catalog.Judge until the verdicts are carried out, so that no copy
	// becomes live between the verdict to drop it and the drop. It guards the fields below.
	settling  sync.Mutex
	committed uint64 // the result of Catalog.Committed; 0: unknown
	recovery  uint64 // the latest recovery that this node knows; see catalog.Position
	caughtUp  bool   // the metadata has reached committed, so recovery is up to date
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

// Decision is a committed or aborted transaction that this node has applied. If Tx is zero, the
// node has been removed from the replicas of the blobs.
type Decision struct {
	Tx    blob.Tx
	Blobs []fs.BlobID
}

// Decided queues a decision for Run. It never blocks.
func (s *Settler) Decided(d Decision) {
	select {
	case s.decided <- d:
	default:
		broadcast.Notify(s.sweep)
	}
}

// RequestSweep makes Run sweep soon. It never blocks.
func (s *Settler) RequestSweep() { broadcast.Notify(s.sweep) }

// Run settles staged copies: after each decision, when a sweep is requested, and regularly.
func (s *Settler) Run(ctx context.Context) {
	tick := time.NewTicker(s.SweepEvery)
	defer tick.Stop()
	broadcast.Notify(s.sweep)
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
		if err != nil && failed == nil && ctx.Err() == nil { // warn once per outage
			s.Log.Warn("some staged blobs could not be settled; the next sweep tries again", "err", err)
		}
		failed = err
	}
}

// SettleDecided settles a decision, together with those that arrive within Delay, so that the store
// syncs only once. The delay is harmless, because staged blobs can be read like live ones.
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

// Sweep settles all staged copies in the store, and the live ones that have just moved to other nodes.
func (s *Settler) Sweep(ctx context.Context) error {
	s.learnCommitted(ctx)
	if _, err := s.settle(ctx, nil, false); err != nil { // a node without blobs must notice a recovery, too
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
	return s.settleMoved(ctx)
}

type settlePlan struct {
	commit  []fs.BlobID
	drop    []blob.Staged
	surplus []blob.Entry // copies that the metadata lists on other nodes only
	unknown int
	recode  Recoding // copies that become live
}

// settle judges copies, and commits or drops them. It returns how many unlisted copies it has kept
// because it cannot prove that they are unneeded.
//
// unconfirmed means that the entries come from a transaction, and the store may not have them.
// Staged copies of blobs listed elsewhere are then left to the next sweep; otherwise every node
// would try to drop every blob.
func (s *Settler) settle(ctx context.Context, entries []blob.Entry, unconfirmed bool) (unknown int, err error) {
	plan, err := s.settleOnce(ctx, entries, unconfirmed, nil)
	if err != nil || len(plan.surplus) == 0 {
		return plan.unknown, err
	}
	kept, err := s.dropSurplus(ctx, plan.surplus, unconfirmed)
	return plan.unknown + kept, err
}

// settleOnce makes one call of Judge. It drops a surplus copy only if elsewhere confirms
// the listed copies, and returns the other surplus copies in the plan.
func (s *Settler) settleOnce(ctx context.Context, entries []blob.Entry, unconfirmed bool,
	elsewhere map[fs.BlobID]bool) (plan settlePlan, err error) {
	s.settling.Lock()
	defer s.settling.Unlock()
	if len(entries) == 0 && s.caughtUp {
		return plan, nil
	}
	judging, cancel := context.WithTimeout(ctx, judgeTimeout)
	defer cancel()
	j, err := s.Catalog.Judge(judging, &catalog.Copies{Node: s.Node, List: entries, Committed: s.committed})
	if err != nil {
		return plan, fmt.Errorf("read the metadata: %w", err)
	}
	if err := s.noteRecovery(j.At); err != nil {
		return plan, err
	}
	keepUnlisted := s.KeepUnlisted || s.recovered || s.IsDisputed()
	for i := range entries {
		plan.add(&entries[i], &j.Verdicts[i], unconfirmed, keepUnlisted, elsewhere)
	}
	return plan, s.execute(ctx, &plan)
}

// noteRecovery detects a recovery of the cluster since the last call, or since the node was
// stopped. Recoveries that a new node meets while it replays the log do not count. It returns
// ErrUnavailable if the metadata predates a known recovery, because such metadata may lack newer
// blobs. The caller holds settling.
func (s *Settler) noteRecovery(at catalog.Position) error {
	now := at.Recovery()
	if now < s.recovery {
		return fmt.Errorf("the metadata is from before the last recovery of the cluster: %w", fs.ErrUnavailable)
	}
	if now > s.recovery {
		if s.caughtUp && !s.recovered && !s.KeepUnlisted {
			s.Log.Warn("the cluster was recovered; " +
				"until its next start the node keeps copies of blobs that are not in the metadata")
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

func (p *settlePlan) add(e *blob.Entry, v *catalog.Verdict, unconfirmed, keepUnlisted bool, elsewhere map[fs.BlobID]bool) {
	switch v.Action {
	case catalog.Commit:
		p.commit = append(p.commit, e.ID)
		p.recode.add(e.ID, v)
	case catalog.Drop, catalog.Surplus:
		switch {
		case unconfirmed && e.Staged && v.Registered:
		case !v.Registered && keepUnlisted:
			p.unknown++
		case v.Registered && !elsewhere[e.ID]:
			p.surplus = append(p.surplus, *e)
		default:
			p.drop = append(p.drop, blob.Staged{ID: e.ID, Tx: e.Tx.ID})
		}
	case catalog.Unknown:
		p.unknown++
	}
}

func (s *Settler) execute(ctx context.Context, p *settlePlan) error {
	if len(p.commit) > 0 {
		err := s.Step("settle.commit", func() error { return s.Store.Commit(ctx, p.commit) })
		s.compressor.enqueue(p.recode) // also after an error, because other disks may have made their copies live
		if err != nil {
			return fmt.Errorf("commit %d blobs: %w", len(p.commit), err)
		}
		s.Counters.Committed.Add(uint64(len(p.commit)))
	}
	if len(p.drop) > 0 {
		if err := s.Step("settle.drop", func() error { return s.Store.Drop(ctx, p.drop) }); err != nil {
			return fmt.Errorf("drop %d blobs: %w", len(p.drop), err)
		}
		for _, d := range p.drop {
			s.Proofs.Remove(d.ID)
		}
		s.Counters.Dropped.Add(uint64(len(p.drop)))
		s.Log.Debug("deleted copies that the metadata does not need on this node", "count", len(p.drop),
			"first", p.drop[0].ID.String())
	}
	return nil
}
