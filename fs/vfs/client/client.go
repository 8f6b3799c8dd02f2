package client

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/internal/load"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/session"
	"dfs/fs/vfs/tasks"
)

// Config is what a client needs. Only Ledger, Cluster, ReadOnly, InlineMax and Faults may be zero.
type Config struct {
	Meta      fs.Meta
	Cache     *cache.Cache
	Locks     *locktable.Table // the locks that keepalives report
	Tasks     *tasks.Group
	Ledger    *ledger.Ledger // has the sessions
	Mount     fs.Mount       // describes the mount to operators
	Cluster   string         // see vfs.Config
	ReadOnly  bool
	InlineMax uint64        // files up to this size, in bytes, have their data in the metadata
	OpTimeout time.Duration // how long a call waits for a cluster that makes no progress
	Now       func() time.Time
	Activity  func() fs.Activity // for keepalives; it must not block
	Faults    fs.Faults
	Logger    *slog.Logger
}

// Hooks are what the client needs from the rest of the mount.
type Hooks struct {
	// CommitJournal commits the journal up to the last operation on some inodes. Otherwise the
	// leader would reply with their old state.
	CommitJournal func(context.Context, ...fs.Ino) error
	// EndSession is called when a session may have ended. It must call end once. If that returns
	// true, it must drop everything that belongs to the session, before it returns.
	EndSession func(end func() bool)
	// AwaitLosses returns when the flushes of the ended session have failed. Under the next session
	// their data would hide what other mounts have written since. It may be nil.
	AwaitLosses func()
	// OwesDelivery reports whether there may be work of an earlier session or process. Deliver
	// commits that, before anything else uses the session. Until then the client keeps the leases
	// that BacklogLeases returns. DropBacklog is called if there will be no further session. All
	// four may be nil.
	OwesDelivery  func() bool
	Deliver       func(context.Context, *session.Session) error
	BacklogLeases func() []fs.Base
	DropBacklog   func(error)
	// Sending is called by CommitOrAbort. It gets the result if that becomes known; nil: the
	// transaction is aborted. It may be nil.
	Sending func(context.Context, *fs.Tx) (decided func(*fs.TxResult))
	// WriteBack is called before a session ends, so that the stores to mappings become a part of its
	// work. It may be nil.
	WriteBack func()
	// LosingLocks is called with the locked files before their session ends. It may be nil.
	LosingLocks func([]fs.Ino)
	// Gone is called for an open inode that the cluster has deleted between two sessions.
	Gone func(fs.Ino)
	// Flushed and Late return these fields of a Keepalive.
	Flushed func() uint64
	Late    func() bool
	// Recall is called when the leader wants to decide the locks of some files again. It must not
	// block.
	Recall func([]fs.Ino)
	// CheckLocks is called with Event.LockChecks and Event.LockCheck. It must not block. If it is
	// nil, the leader makes no lock checks.
	CheckLocks func([]fs.Ino, uint64)
	// IsWriting reports whether a file is open for writing, or has changes that are not committed. It must
	// not block. If it is nil, the leader makes no writer checks.
	IsWriting func(fs.Ino) bool
	// Drain is that method of vfs.Queue. It may be nil.
	Drain func() uint64
	// AwaitDrops is called before the session of a dead process is ended. It may be nil.
	AwaitDrops func()
	// DropReservations is called for each new fs.Event.Barrier. It may be nil.
	DropReservations func()
	// CommitDeletions is called for each new fs.Event.Tidy. It may be nil.
	CommitDeletions func(context.Context)
	// ReleaseClean and Bases resume a suspended session. ReleaseClean releases the leases without
	// work, and Bases returns fs.Work.Bases for the others. If they are nil, such a session ends.
	ReleaseClean func(context.Context)
	Bases        func([]fs.Lease) []fs.Base
}

// Client is the client of one mount. Its methods may be called from any goroutine.
type Client struct {
	Gate load.Gate // front ends use it; keepalives report its load, and events bring its limits

	Pins    *session.Pins
	Origins *session.Origins
	Nodes   Nodes

	cfg   Config
	hooks Hooks
	meta  fs.Meta
	cache *cache.Cache
	log   *slog.Logger

	sessions    *session.Current
	turnover    sync.Mutex                 // held while a session ends
	latest      atomic.Pointer[fs.Session] // the session that was opened last, even if it has ended
	lastContact atomic.Pointer[time.Time]
	lastCommit  atomic.Int64                    // see LastCommit
	keeping     sync.WaitGroup                  // keepSession
	starting    atomic.Pointer[session.Session] // is being prepared, or is inherited and about to be
	attached    atomic.Pointer[session.Session] // starting, once the leader has answered for it
	abandoned   []fs.Session                    // of processes that have died; only keepSession uses them
	donor       atomic.Pointer[session.Session] // has been given up, and still has the locks; see movelocks.go

	admission  chan error    // has the first result of Attach that is nil or ErrBusy
	suspension uint64        // the fs.Event.Suspension that the next Attach answers; only keepSession uses it
	inoTurn    chan struct{} // held while asking for a range of inode numbers
	layouts    regionLocks   // one caller at a time asks for the layout of a file
	unresolved unresolvedTxs

	tidyAsked, tidied atomic.Uint64 // the last fs.Event.Tidy, and the last one that is done
	tidyDue           chan struct{}

	olderLeader atomic.Bool // the last event had no ChecksWriters
}

// Open opens a session with the cluster. Call Start right afterwards: the session expires unless it
// is renewed, and the renewals begin with Start.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	c := newClient(cfg)
	s, err := c.openSession(ctx)
	if err != nil {
		return nil, err
	}
	c.sessions = session.NewCurrent(s)
	c.noteContact()
	return c, nil
}

func newClient(cfg Config) *Client {
	if cfg.Ledger == nil {
		cfg.Ledger = ledger.Private()
	}
	return &Client{Pins: session.NewPins(), Origins: session.NewOrigins(), cfg: cfg, meta: cfg.Meta, cache: cfg.Cache,
		log: cfg.Logger, tidyDue: make(chan struct{}, 1), inoTurn: make(chan struct{}, 1), admission: make(chan error, 1),
		layouts:    regionLocks{locks: map[region]*regionLock{}},
		unresolved: unresolvedTxs{added: make(chan struct{}, 1)}, Nodes: Nodes{note: cfg.Ledger.Nodes}}
}

// Start starts the client's loops. They end when Config.Tasks is cancelled.
func (c *Client) Start(hooks Hooks) {
	if hooks.Drain == nil {
		hooks.Drain = func() uint64 { return 0 }
	}
	c.hooks = hooks
	c.keeping.Add(1)
	c.cfg.Tasks.Loop(func(ctx context.Context) {
		defer c.keeping.Done()
		c.keepSession(ctx)
	}, c.resolveLoop, c.tidyLoop)
}

// AwaitAdmission waits until the leader has accepted a stream of this client. The error is ErrBusy if
// the leader has too many. Call it at most once, after Start.
func (c *Client) AwaitAdmission(ctx context.Context) error {
	select {
	case err := <-c.admission:
		return err
	case <-ctx.Done():
		return fmt.Errorf("attach to the leader: %w", fs.Unavailable(ctx.Err()))
	}
}

// Close ends the sessions, after Config.Tasks was cancelled. It tries that even if ctx is over,
// because it frees pins and staged blobs at once. Otherwise the session expires.
func (c *Client) Close(ctx context.Context) {
	open := c.formerSessions()
	if s := c.Session(); s != nil {
		open = append(open, s.Session)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(c.cfg.OpTimeout, 5*time.Second))
	defer cancel()
	for _, s := range open {
		if err := c.meta.CloseSession(ctx, s); err != nil {
			c.log.Warn("cannot close the session; it will expire", "session", s.ID, "err", err)
		}
	}
}

// Session returns the current session, or nil while the next one is being opened.
func (c *Client) Session() *session.Session { return c.sessions.Get() }

// AwaitSession returns the current session, and waits until there is one.
func (c *Client) AwaitSession(ctx context.Context) (*session.Session, error) {
	return c.sessions.Wait(ctx)
}

// SessionFor is AwaitSession for a request. It returns ErrFenced if the request must not go on
// under another session than its own (session.Origin.MayRead).
func (c *Client) SessionFor(ctx context.Context) (*session.Session, error) {
	origin := session.OriginOf(ctx)
	if err := origin.MayRead(); err != nil {
		return nil, err
	}
	s, err := c.AwaitSession(ctx)
	return s, cmp.Or(origin.MayRead(), err)
}

// Begin returns the context for a request that begins now. If ctx is that of a request already, it
// returns ctx.
func (c *Client) Begin(ctx context.Context) context.Context {
	if session.OriginOf(ctx) != nil {
		return ctx
	}
	return session.WithOrigin(ctx, c.Origins.Current())
}

// BeginChange is Begin for a request that changes something. The error is that of MayChange, or
// ErrFenced if the request began under a session that has ended.
func (c *Client) BeginChange(ctx context.Context) (context.Context, error) {
	ctx = c.Begin(ctx)
	return ctx, cmp.Or(c.MayChange(), session.OriginOf(ctx).MayChange())
}

// Latest returns the session that was opened last, even if it has ended.
func (c *Client) Latest() fs.Session { return *c.latest.Load() }

// SessionID returns the id of the latest session.
func (c *Client) SessionID() fs.SessionID { return c.latest.Load().ID }

// Cluster returns the id of the cluster.
func (c *Client) Cluster() string { return c.latest.Load().Cluster }

// Root returns the directory to which the latest session is restricted.
func (c *Client) Root() fs.Ino { return max(c.latest.Load().Root, fs.RootIno) }

// ReadOnly reports whether the mount may change nothing, because of its configuration or its
// certificate, or because it has given up on its redo log.
func (c *Client) ReadOnly() bool {
	return c.cfg.ReadOnly || c.latest.Load().ReadOnly || c.cfg.Ledger.Halted.Load()
}

// MayChange returns ErrReadOnly or ErrClosed if the mount accepts no changes.
func (c *Client) MayChange() error {
	switch {
	case c.ReadOnly():
		return fs.ErrReadOnly
	case c.cfg.Tasks.Stopped():
		return fs.ErrClosed
	}
	return nil
}

// inoRange is how many inode numbers a mount asks for at once. The call waits at the leader behind
// the journal's transactions, and no file can be created meanwhile. So it should be rare.
const inoRange = 8192

// NewIno returns an inode number that nobody uses.
func (c *Client) NewIno(ctx context.Context) (fs.Ino, error) {
	if s := c.Session(); s != nil {
		if ino, ok := s.TakeIno(); ok {
			return ino, nil
		}
	}
	select {
	case c.inoTurn <- struct{}{}:
		defer func() { <-c.inoTurn }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	return retryInSession(ctx, c, c.NewInoOf)
}

// NewInoOf is one attempt of NewIno, under a session. One goroutine may call it at a time.
func (c *Client) NewInoOf(ctx context.Context, s *session.Session) (fs.Ino, error) {
	for {
		if ino, ok := s.TakeIno(); ok {
			return ino, nil
		}
		more, err := c.meta.AllocInos(ctx, s.Session, inoRange)
		if err != nil {
			return 0, fmt.Errorf("get inode numbers: %w", err)
		}
		s.AddInos(more)
	}
}

// Reserve asks the leader to reserve space for an addition, and returns earlier reservations.
func (c *Client) Reserve(ctx context.Context, add *fs.Addition, back fs.Return) (fs.Reservation, error) {
	if err := c.hooks.CommitJournal(ctx, add.Ino); err != nil {
		return fs.Reservation{}, err
	}
	return retryInSession(ctx, c, func(ctx context.Context, s *session.Session) (fs.Reservation, error) {
		return c.meta.Reserve(ctx, s.Session, *add, back)
	})
}
