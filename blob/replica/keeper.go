package replica

import (
	"context"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/damage"
	"dfs/blob/replica/internal/reconcile"
	"dfs/blob/replica/internal/repair"
	"dfs/blob/replica/internal/task"
	"dfs/blob/replica/internal/work"
	"dfs/fs"
	"dfs/raftmeta/state"
)

type (
	// KeeperConfig configures a Keeper. Zero durations and rates mean the defaults.
	KeeperConfig = task.KeeperConfig
	// LocalStore is the store of a node, for its Keeper.
	LocalStore = task.LocalStore
	// ClassedDisks are the disks of a node that has several.
	ClassedDisks = task.ClassedDisks
	// Metadata is the node's own replica of the metadata, and the way to change the metadata.
	Metadata = task.Metadata
	// DamageList has the copies of a node that are missing or damaged, and could not be healed.
	DamageList = damage.List
)

// Keeper makes the store of its node match the metadata. On the leader it also deletes garbage,
// repairs blobs and erasure-codes them.
type Keeper struct {
	env *task.Env

	// The tasks of every node.
	settler    *reconcile.Settler
	inspector  *reconcile.Inspector
	scrubber   *reconcile.Scrubber
	compressor *reconcile.Compressor
	// The tasks of the leader.
	collector *repair.Collector
	repairer  *repair.Repairer
	encoder   *repair.Encoder
	ager      *repair.Ager

	stop  context.CancelFunc
	loops sync.WaitGroup
}

// StartKeeper starts a Keeper, with one goroutine for each task.
func StartKeeper(cfg KeeperConfig) (*Keeper, error) {
	k, err := newKeeper(cfg)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.loops.Go(func() { k.settler.Run(ctx) })
	k.loops.Go(func() { k.inspector.Run(ctx) })
	k.loops.Go(func() { k.inspector.CheckSuspects(ctx) })
	k.loops.Go(func() { k.inspector.WatchSources(ctx) })
	k.loops.Go(func() { k.inspector.SaveDamage(ctx) })
	k.loops.Go(func() { k.scrubber.Run(ctx) })
	k.loops.Go(func() { k.compressor.Run(ctx) })
	k.loops.Go(func() { repair.Loop(ctx, k.env.LeadEvery, k.collector.Round) })
	k.loops.Go(func() { repair.Loop(ctx, k.env.LeadEvery, k.repairer.Round) })
	k.loops.Go(func() { repair.Loop(ctx, k.env.LeadEvery, k.encoder.Round) })
	k.loops.Go(func() { repair.Loop(ctx, k.env.LeadEvery, k.ager.Round) })
	return k, nil
}

// newKeeper returns a Keeper without goroutines. Tests run its rounds themselves.
func newKeeper(cfg KeeperConfig) (*Keeper, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	env := task.NewEnv(cfg)
	compressor := reconcile.NewCompressor(env)
	settler := reconcile.NewSettler(env, compressor)
	inspector := reconcile.NewInspector(settler)
	copier := &repair.Copier{Env: env}
	repairer := repair.NewRepairer(copier)
	return &Keeper{env: env, stop: func() {},
		settler: settler, inspector: inspector, scrubber: reconcile.NewScrubber(inspector), compressor: compressor,
		collector: &repair.Collector{Env: env, Repair: repairer.Relocation},
		repairer:  repairer, encoder: repair.NewEncoder(copier), ager: &repair.Ager{Env: env},
	}, nil
}

// Close stops the goroutines and waits for them.
func (k *Keeper) Close() error {
	k.stop()
	k.loops.Wait()
	return nil
}

// Decided tells the Keeper that this node has applied a transaction that names these blobs or, if
// tx is zero, a command that removes the node from their replicas. It never blocks. If too many
// decisions wait, it requests a sweep instead; the next inspection then finds the live copies.
func (k *Keeper) Decided(tx blob.Tx, blobs []fs.BlobID) {
	k.settler.Decided(reconcile.Decision{Tx: tx, Blobs: blobs})
}

// Sweep makes the Keeper settle all staged copies of this node soon. It never blocks.
func (k *Keeper) Sweep() { k.settler.RequestSweep() }

// Inspect makes the Keeper compare the store with the metadata at once, and then as often as after
// a start, because the store may have lost blobs. It never blocks.
func (k *Keeper) Inspect() {
	k.env.Unreadable.Reset()
	k.inspector.Request()
	k.compressor.RequestPass() // a disk may have been away when a policy changed
}

// Scrub begins a new scrub at once, and runs it faster than usual. It never blocks.
func (k *Keeper) Scrub() { k.scrubber.Request() }

// Suspect reports that a reader found this node's copy of a blob missing or damaged. It never blocks.
func (k *Keeper) Suspect(id fs.BlobID) { k.inspector.Suspect(id) }

// Moved reports that the store has rewritten copies, which may have lost the compression that their
// policies ask for. It never blocks.
func (k *Keeper) Moved() { k.compressor.RequestPass() }

// Compute reconstructs a range of a blob from the other blobs of its stripe. The result is like that
// of blob.Store.Get. It returns ErrNotExist if the blob is in no stripe.
func (k *Keeper) Compute(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	return k.env.Compute(ctx, info, off, n)
}

// Relocation returns the progress of the repair, if this node leads.
func (k *Keeper) Relocation() fs.Relocation { return k.repairer.Relocation() }

// Do runs a task of the leader; it implements blob.Worker.
func (k *Keeper) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	return work.Do(ctx, k.env, t)
}

// Repack has KeeperConfig.Repack called on a node that stores the data. This node must lead. Repack
// waits while the repair is paused.
func (k *Keeper) Repack(ctx context.Context, list []state.MappedExtent) (used uint64, err error) {
	return k.encoder.Repack(ctx, list)
}

// SetRepair applies the cluster's settings to this node. Call it every second or so.
func (k *Keeper) SetRepair(s fs.RepairSettings) { k.env.Pacer.Set(s) }

// Served counts a call that this node serves, so that its background work gives way to users. It never
// blocks.
func (k *Keeper) Served(bytes int, background bool) blob.Backoff {
	if background {
		return k.env.Pacer.Sent(bytes)
	}
	k.env.Pacer.CountUser(bytes)
	return blob.Backoff{}
}

// Counts has the counters of a Keeper since its start.
type Counts struct {
	Committed uint64 // staged copies that became live
	Dropped   uint64 // copies that were deleted because the metadata does not need them here
	Collected uint64 // garbage blobs deleted from the metadata, as the leader
	Repaired  uint64 // copies made on other nodes, as the leader
	Healed    uint64 // missing or damaged copies of this node that were replaced
	Lost      uint64 // failed attempts to replace a missing or damaged copy of this node
	Coded     uint64 // blobs that were put into stripes, as the leader
	Computed  uint64 // ranges that were reconstructed from a stripe for readers

	Damaged uint64 // copies in KeeperConfig.Damage now, except those that only wait for a failed disk

	LastHealed, LastDamaged fs.Time // see fs.Upkeep

	// Results of the last inspection:
	Unknown uint64 // live copies that the metadata did not list here, and that could not be deleted yet
	Missing uint64 // missing or damaged copies that have not been replaced yet
	// Whole is the Raft index at the start of the last inspection that left no copy missing, or 0 if
	// there was none since the last call of Keeper.Inspect.
	Whole uint64
	// Inspected is Whole that allows for the lost copies in the damage list.
	Inspected uint64

	// When the last scrub began, and the share of the blobs that it has reached.
	ScrubBegan   time.Time
	ScrubDone    float64
	ScrubOverdue bool // it has not ended within ScrubEvery
}

// Counts returns the current counts.
func (k *Keeper) Counts() Counts {
	c := &k.env.Counters
	all := Counts{Committed: c.Committed.Load(), Dropped: c.Dropped.Load(), Collected: c.Collected.Load(),
		Repaired: c.Repaired.Load(), Healed: c.Healed.Load(), Lost: c.Lost.Load(), Coded: c.Coded.Load(),
		Computed: c.Computed.Load(), Unknown: c.Unknown.Load(), Missing: c.Missing.Load(), Whole: c.Whole.Load()}
	all.LastHealed, all.LastDamaged = fs.Time(c.LastHealed.Load()), fs.Time(c.LastDamaged.Load())
	all.Damaged, all.Inspected = uint64(k.env.Damage.Lost()), c.Inspected.Load()
	all.Missing = max(all.Missing, uint64(k.env.Damage.Len()))
	all.ScrubBegan, all.ScrubDone = k.scrubber.Progress()
	all.ScrubOverdue = k.scrubber.IsOverdue()
	return all
}
