package vfs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/vfs/atime"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/session"
	"dfs/fs/vfs/uplink"
)

// Limits of what runs at the same time.
const (
	stagesMax  = 4
	fetchesMax = 16
)

// FS is one mount. Its methods may be called from any goroutine.
type FS struct {
	cfg   Config
	meta  fs.Meta
	blobs Blobs
	log   *slog.Logger

	sessions   *session.Current
	pins       *session.Pins
	table      *inodeTable
	leases     *leases
	dirty      *dirtySet
	budget     *dirty.Budget
	flow       *uplink.Meter
	cache      *blobcache.Cache
	nodes      nodes
	unresolved *unresolvedTxs
	losses     losses
	atimes     *atime.Reads
	atimeTurn  chan struct{} // held while access times are sent
	offloads   *offloads
	locks      *locktable.Table
	mappings   *mapped.Files

	lastContact atomic.Pointer[time.Time] // see SinceContact
	root        atomic.Uint64             // see Root
	session     atomic.Uint64             // the id of the latest session
	bound       atomic.Bool               // the session may only read

	reserveSlots *semaphore.Weighted // one for each request for a reservation, all of them for returning all reservations
	inoTurn      chan struct{}       // held while asking for a range of inode numbers

	packMu  sync.Mutex    // see DESIGN.md, invariant 2
	stages  chan struct{} // a token for each Stage that runs
	fetches chan struct{} // a token for each Get that runs

	life   context.Context // ends when Close gives up on what is left
	cancel context.CancelFunc
	tasks  tasks
	closed sync.Once
	result error // of Close
}

// New opens a session and starts the loops that keep it alive. ctx bounds only the opening.
func New(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs) (*FS, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("vfs: %w", err)
	}
	f := &FS{
		cfg: cfg, meta: meta, blobs: blobs, log: cfg.Logger,
		pins: session.NewPins(), table: newTable(), leases: newLeases(cfg.Boottime, cfg.LeasesMax, cfg.MetadataMax), dirty: newDirtySet(), budget: dirty.NewBudget(cfg.DirtyMax), unresolved: newUnresolvedTxs(),
		atimes: atime.New(), atimeTurn: make(chan struct{}, 1), offloads: newOffloads(), locks: locktable.New(), mappings: mapped.NewFiles(), reserveSlots: semaphore.NewWeighted(reserveSlotsMax),
		inoTurn: make(chan struct{}, 1), stages: make(chan struct{}, stagesMax), fetches: make(chan struct{}, fetchesMax),
	}
	f.flow = uplink.New(cfg.DirtyMax, f.budget.SetMax)
	f.life, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f.tasks.next, f.tasks.over = make(chan func()), f.life.Done()
	f.cache = blobcache.New(int64(cfg.CacheSize), f.fetch)
	r, err := f.openSession(ctx)
	if err != nil {
		f.cancel()
		return nil, err
	}
	f.sessions = session.NewCurrent(r)
	f.noteContact()
	for _, loop := range []func(context.Context){f.keepSession, f.flushLoop, f.atimeLoop, f.resolveLoop, f.watchExpiry} {
		f.spawn(func() { loop(f.life) })
	}
	return f, nil
}

// Close flushes everything, ends the session and waits for all goroutines. If ctx ends first, or if
// something cannot be flushed, that data is lost and the error says so. Later calls return
// fs.ErrClosed.
func (f *FS) Close(ctx context.Context) error {
	f.closed.Do(func() { f.result = f.close(ctx) })
	return f.result
}

func (f *FS) close(ctx context.Context) error {
	err := f.flushAll(ctx)
	if inos := f.offloads.due(f.cfg.Now().Add(offloadAge)); len(inos) > 0 {
		f.offload(ctx, inos)
		err = errors.Join(err, f.flushAll(ctx))
	}
	f.sendLastAtimes(ctx)
	f.tasks.stop()
	lost := f.unflushedBytes()
	f.cancel()
	f.tasks.wait()
	f.loseLeases()
	if lost > 0 {
		err = errors.Join(err, fmt.Errorf("close: about %d bytes could not be flushed and are lost: %w", lost, fs.ErrUnavailable))
	}
	r := f.sessions.Get()
	if r == nil {
		return err
	}
	// End the session even if ctx is over: that frees pins and staged blobs at once.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(f.cfg.OpTimeout, 5*time.Second))
	defer cancel()
	if e := f.meta.CloseSession(ctx, r.Session); e != nil {
		f.log.Warn("cannot close the session; it will expire", "session", r.ID, "err", e)
	}
	return err
}

// spawn runs fn in a goroutine that Close waits for. Once Close has begun to wait, it returns false
// and runs nothing.
func (f *FS) spawn(fn func()) bool { return f.tasks.start(fn) }

func (f *FS) now() fs.Time { return fs.TimeOf(f.cfg.Now()) }

// bounded makes a call to the cluster that takes at most OpTimeout. If the leader says that the
// call waits for a mount that is still flushing, it is repeated, for at most waitsMax times
// OpTimeout.
func (f *FS) bounded(ctx context.Context, call func(context.Context) (fs.Attr, error)) (fs.Attr, error) {
	return bounded(ctx, f, call)
}

func bounded[T any](ctx context.Context, f *FS, call func(context.Context) (T, error)) (T, error) {
	if f.tasks.isStopped() {
		var zero T
		return zero, fs.ErrClosed
	}
	for end := time.Now().Add(waitsMax * f.cfg.OpTimeout); ; {
		step, cancel := lazycontext.WithTimeout(ctx, min(f.cfg.OpTimeout, time.Until(end)))
		v, err := call(step)
		cancel()
		if errors.Is(err, fs.ErrStillFlushing) && ctx.Err() == nil && time.Now().Before(end) {
			continue
		}
		if err != nil && errors.Is(err, context.DeadlineExceeded) {
			err = fs.Unavailable(err)
		}
		return v, err
	}
}

// plainCall makes a call to the leader that only reads, and keeps nothing of the answer.
func plainCall[T any](ctx context.Context, f *FS, call func(context.Context) (T, error)) (T, error) {
	return leasedCall(ctx, f, fs.LeaseNone, call, nil)
}

// Root returns the directory that the mount shows as its root. It can change: if the directory has
// been replaced by another one of that name, the next session shows the new one.
func (f *FS) Root() fs.Ino { return fs.Ino(f.root.Load()) }

// ReadOnly reports whether the mount may change nothing, because of its configuration or its
// certificate.
func (f *FS) ReadOnly() bool { return f.cfg.ReadOnly || f.bound.Load() }

// adoptSession takes over the limits of a new session.
func (f *FS) adoptSession(s *fs.Session) {
	f.root.Store(uint64(max(s.Root, fs.RootIno)))
	f.bound.Store(s.ReadOnly)
	f.session.Store(uint64(s.ID))
}

// Session returns the id of the mount's latest session.
func (f *FS) Session() fs.SessionID { return fs.SessionID(f.session.Load()) }

// tasks counts the goroutines that Close waits for.
type tasks struct {
	mu      sync.Mutex
	stopped bool
	wg      sync.WaitGroup
	next    chan func()     // to a goroutine that has nothing to do
	over    <-chan struct{} // closed when there is nothing more to do
}

// taskIdle is how long a goroutine without a task waits for the next one.
const taskIdle = time.Second

func (t *tasks) start(fn func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return false
	}
	t.wg.Add(1)
	select {
	case t.next <- fn:
	default:
		go t.work(fn)
	}
	return true
}

// work runs fn, and then other tasks. A new goroutine for each small flush would take a tenth of the
// mount's processor time, because its stack would have to grow several times.
func (t *tasks) work(fn func()) {
	for {
		fn()
		t.wg.Done()
		select {
		case fn = <-t.next:
		case <-time.After(taskIdle):
			return
		case <-t.over:
			return
		}
	}
}

// run is start for work that the caller does itself.
func (t *tasks) run(fn func()) bool {
	t.mu.Lock()
	if t.stopped {
		t.mu.Unlock()
		return false
	}
	t.wg.Add(1)
	t.mu.Unlock()
	defer t.wg.Done()
	fn()
	return true
}

func (t *tasks) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
}

func (t *tasks) isStopped() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stopped
}

func (t *tasks) wait() { t.wg.Wait() }
