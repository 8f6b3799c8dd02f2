package cache

import (
	"cmp"
	"container/list"
	"log/slog"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/lease"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/state"
)

// Config is what a cache needs.
type Config struct {
	LeasesMax int   // how many leases to hold, about
	BytesMax  int64 // how many bytes of records to keep, about
	Mappings  *mapped.Files
	Logger    *slog.Logger
	// Boottime is a clock that goes on while the machine sleeps. nil means CLOCK_BOOTTIME.
	Boottime func() time.Duration
	Tuning
}

// Tuning has the thresholds that tests lower. A field that is zero means its default.
type Tuning struct {
	LargeDir       int // how many known names make a directory large; see forgetNames
	LookupsMissing int // after how many lookups of missing names the mount asks for all names
}

// Stamp orders the calls to the leader, new leases, and the changes by this mount. A later event
// has a higher stamp. It tells whether an answer may be older than the records.
type Stamp uint64

// Cache is the metadata cache of one mount. Its methods may be called from any goroutine.
type Cache struct {
	cfg       Config
	hooks     Hooks
	answering chan struct{} // has a token when the kernel gets the first answer after kernelUntil
	due       chan struct{} // has a token when releases are waiting to be sent

	// mu is held for short times only. Unexported methods expect it to be held, unless they say
	// otherwise.
	mu      sync.Mutex
	holder  *lease.Holder
	entries map[fs.Ino]*entry // one for each lease
	lru     *list.List        // of *entry, the least recently used in front
	records *state.Partial    // of the inodes in entries, and of no others
	evictAt int64             // the size of records at which some are evicted
	now     Stamp
	calls   callsInFlight
	changed broadcast.Change // announced when a change has ended, and at each step of a release

	batches []*journal.Batch          // the uncommitted batches of the journal
	pending map[fs.Ino]*journal.Batch // the last of them that changes an inode

	kernel      Kernel
	kernelUntil time.Time // until then the kernel may use answers, by the monotonic clock
	expired     bool      // the leases have expired, and the kernel was told
	drops       uint64    // how often the kernel has been told to drop pages

	releasing  map[fs.Ino]*release
	released   []fs.LeaseRelease        // for the next keepalive
	keepalives map[uint64]time.Duration // when each unanswered keepalive was sent
}

// entry is a lease that the mount has. The records that it covers are removed with it.
type entry struct {
	ino      fs.Ino
	elem     *list.Element
	since    Stamp         // when the lease came
	cleared  Stamp         // answers to earlier calls may be outdated
	changed  Stamp         // when this mount last changed the inode
	inKernel bool          // the kernel may have cached something
	opened   fs.Time       // the file's ctime at the last open under this lease; 0 before the first
	lookups  lookups       // of a directory: which names the leader was asked for
	located  time.Duration // no extent among the records is older, by Boottime
	stale    bool          // the records may be wrong, so the lease is being released
}

// New returns a cache without leases. SetHooks must be called before it gets any.
func New(cfg Config) *Cache {
	if cfg.Boottime == nil {
		cfg.Boottime = bootTime.now
	}
	cfg.LargeDir = cmp.Or(cfg.LargeDir, 1024)
	cfg.LookupsMissing = cmp.Or(cfg.LookupsMissing, lookupsMissing)
	return &Cache{
		cfg:        cfg,
		answering:  make(chan struct{}, 1),
		due:        make(chan struct{}, 1),
		holder:     lease.NewHolder(),
		entries:    map[fs.Ino]*entry{},
		lru:        list.New(),
		records:    state.NewPartial(),
		evictAt:    cfg.BytesMax,
		calls:      newCallsInFlight(),
		pending:    map[fs.Ino]*journal.Batch{},
		releasing:  map[fs.Ino]*release{},
		keepalives: map[uint64]time.Duration{},
	}
}

// Now returns the stamp of the present moment.
func (c *Cache) Now() Stamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// usable returns the entry of an inode if its records may be used now, and nil otherwise.
func (c *Cache) usable(ino fs.Ino) *entry {
	e := c.entries[ino]
	if e == nil || e.stale || c.remaining(ino) == 0 {
		return nil
	}
	c.lru.MoveToBack(e.elem)
	return e
}

// remaining returns for how long the records of an inode may be used without asking the leader.
func (c *Cache) remaining(ino fs.Ino) time.Duration { return c.holder.Readable(ino, c.cfg.Boottime()) }

// addEntry adds an entry for a new lease.
func (c *Cache) addEntry(ino fs.Ino) {
	if c.entries[ino] == nil {
		c.now++
		e := &entry{ino: ino, since: c.now, cleared: c.calls.changed[ino], located: c.cfg.Boottime()}
		e.elem = c.lru.PushBack(e)
		c.entries[ino] = e
	}
}

// removeEntry removes the entry and the records of an inode whose lease is gone.
func (c *Cache) removeEntry(e *entry) {
	c.calls.noteChange(e.ino, max(e.changed, e.cleared))
	c.lru.Remove(e.elem)
	delete(c.entries, e.ino)
	c.records.Forget(e.ino)
}

// markChanged notes that this mount has changed an inode. Answers to earlier calls do not contain
// the change.
func (c *Cache) markChanged(ino fs.Ino) {
	c.now++
	if e := c.entries[ino]; e != nil {
		e.changed = c.now
	} else {
		c.calls.noteChange(ino, c.now)
	}
}

// signal puts a token into a channel with room for one, unless it has one.
func signal(token chan<- struct{}) {
	select {
	case token <- struct{}{}:
	default:
	}
}
