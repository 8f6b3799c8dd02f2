package cache

import (
	"cmp"
	"container/list"
	"log/slog"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/lease"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/state"
)

// Config is what a cache needs.
type Config struct {
	LeasesMax int   // how many leases to hold, about
	BytesMax  int64 // how many bytes of leases and records to keep, about
	Mappings  *mapped.Files
	Logger    *slog.Logger
	Ledger    *ledger.Ledger // has the leases; nil: a private one
	// Boottime is a clock that goes on while the machine sleeps. nil means CLOCK_BOOTTIME.
	Boottime func() time.Duration
	Tuning
}

// Tuning has the thresholds that tests lower. A field that is zero means its default.
type Tuning struct {
	LargeDir       int // how many known names make a directory large; see forgetNames
	LookupsMissing int // after how many lookups of missing names the mount asks for all names
	AbsentMin      int // how many names that do not exist are kept at least
	FewLeases      int // how many leases to hold without fs.Event.ManyLeases
}

// Stamp orders the calls to the leader, new leases, and the changes by this mount. A later event
// has a higher stamp. It tells whether a reply may be older than the records.
type Stamp uint64

// Cache is the metadata cache of one mount. Its methods may be called from any goroutine. Cache
// itself changes the records: by replies of the leader, by the journal, and by eviction. Each part
// uses only the parts above it in this list.
type Cache struct {
	*table
	*kernelCache
	*keepalives
	*reader
	*releaser

	manyLeases bool             // see fs.Event.ManyLeases and ShedLeases
	absentKept int              // how many names the last forgetAbsent has kept
	batches    []*journal.Batch // the uncommitted batches of the journal
	squash     fs.Squash        // of the mount's certificate
}

// New returns a cache without leases. SetHooks must be called before it gets any.
func New(cfg Config) *Cache {
	if cfg.Boottime == nil {
		cfg.Boottime = bootTime.now
	}
	if cfg.Ledger == nil {
		cfg.Ledger = ledger.Private()
	}
	cfg.LargeDir = cmp.Or(cfg.LargeDir, 1024)
	cfg.LookupsMissing = cmp.Or(cfg.LookupsMissing, lookupsMissing)
	cfg.AbsentMin = cmp.Or(cfg.AbsentMin, 32<<10)
	cfg.FewLeases = cmp.Or(cfg.FewLeases, fs.LeasesMax/2)
	t := &table{cfg: cfg, holder: lease.NewHolder(), entries: map[fs.Ino]*entry{}, lru: list.New(), arrivals: list.New(),
		records: state.NewPartial(), pending: map[fs.Ino]*journal.Batch{}, calls: newCallsInFlight(),
		deciding: decisions{map[fs.Ino]int{}, map[fs.Ino]int{}}}
	kernel := &kernelCache{table: t}
	alive := &keepalives{table: t, due: make(chan struct{}, 1), sentAt: map[uint64]time.Duration{}}
	return &Cache{table: t, kernelCache: kernel, keepalives: alive, reader: &reader{t, kernel},
		releaser: &releaser{table: t, kernel: kernel, keepalives: alive, releasing: map[fs.Ino]*release{},
			yields: yields{byIno: map[fs.Ino]yield{}}}}
}

// HandleEvent takes in what the leader says about leases. It does not wait for the releases.
func (c *Cache) HandleEvent(event *fs.Event) {
	binding, optional, unflushed := c.sortRevocations(event.Revocations)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holder.Attached(event.Term)
	c.manyLeases = event.ManyLeases
	c.endUnlisted()
	if len(binding) > 0 { // otherwise the leader only wants to save memory
		c.unflushedGuesses = unflushed
	}
	c.revoke(binding, optional)
	if event.Extended {
		c.holder.Extended()
	}
}

// LoseAll forgets all leases and records, because the session has ended. It returns when the kernel
// has dropped what it has cached.
func (c *Cache) LoseAll() {
	c.mu.Lock()
	inos := slices.Collect(maps.Keys(c.entries))
	c.mu.Unlock()
	open := c.openAmong(inos)

	c.mu.Lock()
	var cached []kernelInode
	for _, e := range c.entries {
		if is, asked := open[e.ino]; e.inKernel || is || !asked { // not asked: the lease is newer than the list
			cached = append(cached, c.kernelInode(e))
		}
	}
	lost := slices.Collect(maps.Values(c.entries))
	c.holder.Lose()
	clear(c.entries)
	c.lru.Init()
	c.arrivals.Init()
	c.records = state.NewPartial()
	clear(c.sentAt)
	c.released, c.lowered, c.loweredAt = nil, false, 0
	c.drops++
	drop := c.drops
	c.changed.Announce()
	c.mu.Unlock()
	c.dropWithPages(cached, drop)
	for _, e := range lost {
		c.cfg.Ledger.Leases.Remove(e.record)
	}
}
