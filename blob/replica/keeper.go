package replica

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/state"
)

// LocalStore is the store of a node, for its Keeper.
type LocalStore interface {
	blob.Store
	// Staged returns all staged blobs, without a look at the others.
	Staged(ctx context.Context) ([]blob.Entry, error)
	// Compress makes the store keep blobs compressed or uncompressed. It ignores unknown ids and blobs
	// that are as they should be. It works slowly, until ctx ends, and may be repeated. ErrNoSpace: it
	// has changed only some of the blobs.
	Compress(ctx context.Context, ids []fs.BlobID, on bool) error
}

// KeeperConfig configures a Keeper. Zero durations and rates mean the defaults.
type KeeperConfig struct {
	Node  fs.NodeID
	Store LocalStore // the store of this node
	// Set gives access to all nodes, including this one. The Keeper does not close it.
	Set *Set
	// Catalog has the metadata for what every node does, and Meta that for what only the leader does.
	Catalog catalog.Catalog
	Meta    Metadata

	SweepEvery   time.Duration // between two checks of all staged blobs of this node; default 30 s
	LeadEvery    time.Duration // between two rounds of the leader's tasks; default 1 s
	Grace        time.Duration // from when a blob becomes garbage to its deletion; default 30 s
	InspectEvery time.Duration // between two comparisons of store and metadata; default 10 min
	ScrubEvery   time.Duration // between the beginnings of two checks of all bytes in the store; default 7 days
	ReplaceAfter time.Duration // a dead node's replicas are copied to others after this time; default 10 min

	// RepairParallel is how many blobs are repaired or healed at the same time, and on how many nodes
	// garbage is deleted at the same time; default 8.
	RepairParallel       int
	RepairBytesPerSecond int64 // default 64 MiB
	ScrubBytesPerSecond  int64 // the most for a check of all bytes; default 64 MiB

	// Code returns the erasure code of a blob whose policy names none, or the zero Code if it should
	// stay replicated. Nil: only blobs whose policy names a code are coded. Only the leader calls it.
	Code               func(*state.BlobRecord) stripe.Code
	CodeAfter          time.Duration // the age from which on blobs are coded; default 1 h
	CodeBytesPerSecond int64         // how much is read to code it; default 32 MiB

	// KeepUnlisted keeps copies of blobs that are not in the metadata, because older metadata, which
	// was set aside, may list them.
	KeepUnlisted bool
	// Term is the Raft term of the metadata that the node had or followed when it was started; 0: it was no
	// member before.
	Term uint64
	// ScrubFile keeps the position of that check. Empty: after a restart it begins anew.
	ScrubFile string

	Faults fs.Faults
	Logger *slog.Logger // may be nil
}

// Validate checks c and fills in the defaults.
func (c *KeeperConfig) Validate() error {
	if c.Node == "" || c.Store == nil || c.Set == nil || c.Catalog == nil || c.Meta == nil {
		return fmt.Errorf("keeper: Node, Store, Set, Catalog and Meta must be set: %w", fs.ErrInvalid)
	}
	for _, d := range []struct {
		v *time.Duration
		d time.Duration
	}{{&c.SweepEvery, 30 * time.Second}, {&c.LeadEvery, time.Second}, {&c.Grace, 30 * time.Second},
		{&c.InspectEvery, 10 * time.Minute}, {&c.ScrubEvery, 7 * 24 * time.Hour}, {&c.ReplaceAfter, 10 * time.Minute}, {&c.CodeAfter, time.Hour}} {
		if *d.v <= 0 {
			*d.v = d.d
		}
	}
	if c.RepairParallel <= 0 {
		c.RepairParallel = 8
	}
	if c.RepairBytesPerSecond <= 0 {
		c.RepairBytesPerSecond = 64 << 20
	}
	if c.ScrubBytesPerSecond <= 0 {
		c.ScrubBytesPerSecond = 64 << 20
	}
	if c.CodeBytesPerSecond <= 0 {
		c.CodeBytesPerSecond = 32 << 20
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Keeper makes the store of its node hold what the metadata says. On the leader it also deletes
// garbage and repairs blobs that have too few replicas.
type Keeper struct {
	cfg      KeeperConfig
	log      *slog.Logger
	heals    catalog.Labels
	repairs  catalog.Labels
	parities catalog.Labels
	logged   deletionsLogged
	counts   counts

	decided    chan decision // limited; if it is full, a sweep is requested instead
	sweep      chan struct{}
	suspects   chan fs.BlobID // limited
	scrubNow   chan struct{}
	inspectNow chan struct{}
	computing  chan struct{} // limits how many blobs are computed at the same time for readers
	// computingWhole is the same for repairs.
	computingWhole chan struct{}
	settleDelay    time.Duration // the constant of this name; tests of single rounds do not wait

	// settling is held from a decision about copies of this node until it is carried out. It guards
	// the fields below.
	settling  sync.Mutex
	committed uint64 // what Catalog.Committed has returned; 0: unknown
	recovery  uint64 // the last one that this node knows; see catalog.Position
	caughtUp  bool   // the node knows the last recovery: the metadata has contained everything up to committed
	// keepUnlisted is as in KeeperConfig. It is also set if the cluster is recovered: blobs that were
	// written shortly before may be listed only in metadata that was set aside.
	keepUnlisted bool

	collector collector // used by the collect loop only
	repairer  repairer  // used by the repair loop, apart from what its mutex guards
	encoder   encoder   // used by the encode loop only
	// used by the compress loop only, apart from its channels
	compressor compressor
	encodeMin  uint32 // the constant of this name; tests have short blobs
	scrubRate  *rate.Limiter

	stop  context.CancelFunc
	loops sync.WaitGroup
}

// Counts says what a Keeper has done since it was started.
type Counts struct {
	Committed uint64 // staged copies that became live
	Dropped   uint64 // copies that were deleted because the metadata does not need them here
	Collected uint64 // garbage blobs deleted from the metadata, as the leader
	Repaired  uint64 // copies made on other nodes, as the leader
	Healed    uint64 // missing or damaged copies of this node that were replaced
	Lost      uint64 // failed attempts to replace a missing or damaged copy of this node
	Coded     uint64 // blobs that were put into stripes, as the leader
	Computed  uint64 // blobs, or parts of them, that were computed from others of their stripes

	// Results of the last inspection:
	Unknown uint64 // live copies that the metadata did not list here, and that could not be deleted yet
	Missing uint64 // missing or damaged copies that have not been replaced yet
	// Whole is the Raft index at the start of the last inspection after which nothing was missing;
	// 0: there was none yet.
	Whole uint64

	// The last check of all bytes: when it began, and the share of the blobs that it has reached.
	ScrubBegan time.Time
	ScrubDone  float64
}

type counts struct {
	committed, dropped, collected, repaired, healed, lost, coded, computed, unknown, missing, whole atomic.Uint64
	scrub                                                                                           atomic.Pointer[scrub] // a copy
}

// Counts returns the current counts.
func (k *Keeper) Counts() Counts {
	c := &k.counts
	all := Counts{Committed: c.committed.Load(), Dropped: c.dropped.Load(), Collected: c.collected.Load(), Repaired: c.repaired.Load(),
		Healed: c.healed.Load(), Lost: c.lost.Load(), Coded: c.coded.Load(), Computed: c.computed.Load(), Unknown: c.unknown.Load(), Missing: c.missing.Load(), Whole: c.whole.Load()}
	if s := c.scrub.Load(); s != nil {
		all.ScrubBegan, all.ScrubDone = s.Began, 1
		if !s.Done {
			all.ScrubDone = min(float64(s.Examined)/float64(max(s.total, 1)), 1)
		}
	}
	return all
}

// StartKeeper starts a Keeper with its goroutines.
func StartKeeper(cfg KeeperConfig) (*Keeper, error) {
	k, err := newKeeper(cfg)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.loops.Go(func() { k.settleLoop(ctx) })
	k.loops.Go(func() { k.inspectLoop(ctx) })
	k.loops.Go(func() { k.scrubLoop(ctx) })
	k.loops.Go(func() { k.compressLoop(ctx) })
	k.loops.Go(func() { k.leaderLoop(ctx, k.collect) })
	k.loops.Go(func() { k.leaderLoop(ctx, k.repair) })
	k.loops.Go(func() { k.leaderLoop(ctx, k.encode) })
	return k, nil
}

// newKeeper returns a Keeper without goroutines. Tests call its rounds themselves.
func newKeeper(cfg KeeperConfig) (*Keeper, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	k := &Keeper{cfg: cfg, log: cfg.Logger.With("node", cfg.Node), stop: func() {}, settleDelay: settleDelay, keepUnlisted: cfg.KeepUnlisted,
		recovery: catalog.Position{Term: cfg.Term}.Recovery(), caughtUp: cfg.Term != 0}
	k.decided = make(chan decision, decidedMax)
	k.sweep = make(chan struct{}, 1)
	k.suspects, k.scrubNow, k.inspectNow = make(chan fs.BlobID, suspectsMax), make(chan struct{}, 1), make(chan struct{}, 1)
	k.compressor.waiting, k.compressor.missed = make(chan recoding, compressQueue), make(chan struct{}, 1)
	k.computing, k.computingWhole = make(chan struct{}, computeMax), make(chan struct{}, computeWholeMax)
	k.scrubRate = rate.NewLimiter(rate.Limit(cfg.ScrubBytesPerSecond), fs.BlobMax)
	k.encoder.rate, k.encodeMin = rate.NewLimiter(rate.Limit(cfg.CodeBytesPerSecond), fs.BlobMax), encodeMin
	k.repairer.begin(0)
	k.repairer.rate = rate.NewLimiter(rate.Limit(cfg.RepairBytesPerSecond), fs.BlobMax)
	return k, nil
}

// Close stops the goroutines and waits for them.
func (k *Keeper) Close() error {
	k.stop()
	k.loops.Wait()
	return nil
}

// leadIdleMax is the longest pause between rounds of a leader's task that cannot make progress.
const leadIdleMax = 5 * time.Second

// leaderLoop runs one of the leader's tasks in rounds. round itself checks whether this node leads.
// The pause grows while there is work that cannot be done.
func (k *Keeper) leaderLoop(ctx context.Context, round func(context.Context) roundResult) {
	pause := k.cfg.LeadEvery
	for retry.Sleep(ctx, retry.NextTick(pause)) == nil {
		if round(ctx) == blocked {
			pause = min(2*pause, max(leadIdleMax, k.cfg.LeadEvery))
		} else {
			pause = k.cfg.LeadEvery
		}
	}
}

// roundResult is the result of one round of a leader's task.
type roundResult int

const (
	idle       roundResult = iota // there was nothing to do
	progressed                    // some work was done
	blocked                       // there is work, but none of it can be done now
)

// step runs one step of a protocol, with a failpoint before and after it.
func (k *Keeper) step(name string, f func() error) error {
	if err := k.cfg.Faults.At("keeper." + name + ".before"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return k.cfg.Faults.At("keeper." + name + ".after")
}
