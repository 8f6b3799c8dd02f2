package vfs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/internal/load"
	"dfs/fs/vfs/atime"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/locks"
	"dfs/fs/vfs/locktable"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/tasks"
	"dfs/fs/vfs/writeback"
)

// Kernel is a front end's cache of replies of this package.
type Kernel = cache.Kernel

// Validity says for how long a front end may use a reply without asking again.
type Validity = cache.Validity

// FS is one mount. Its methods may be called from any goroutine. FS itself opens files and
// directories; its parts have the calls that need no handle.
type FS struct {
	*engine
	atimeUpdater

	closed   sync.Once
	closeErr error
}

// engine has the components of a mount, which all parts of FS use.
type engine struct {
	cfg         Config
	tasks       *tasks.Group
	cache       *cache.Cache
	client      *client.Client
	writer      *writeback.Writer
	reader      *blobreader.Reader
	locks       *locks.Manager
	lockTable   *locktable.Table
	mappings    *mapped.Files
	atimes      *atime.Reads
	queue       optionalQueue
	outage      outageWatch
	rescuer     *rescuer
	ledger      *ledger.Ledger
	redo        *redo.Log // nil: unflushed work ends with its session
	kept        keptHandles
	backlogPins []fs.Ino // see inheritWork
	// detached says that the session is another process's: Resume has not been called yet, or Leave has.
	detached atomic.Bool
}

// New opens a session and starts the loops that keep it alive. ctx bounds only the opening.
func New(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs) (*FS, error) {
	return open(ctx, cfg, meta, blobs, ledger.Private())
}

func open(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs, l *ledger.Ledger) (*FS, error) {
	f, err := assemble(ctx, cfg, meta, blobs, l, func(cfg client.Config) (*client.Client, error) { return client.Open(ctx, cfg) })
	if err == nil {
		f.start(nil)
	}
	return f, err
}

// assemble returns a mount whose loops do not run yet.
func assemble(ctx context.Context, cfg Config, meta fs.Meta, blobs Blobs, l *ledger.Ledger,
	newClient func(client.Config) (*client.Client, error)) (*FS, error) {
	cfg.setDefaults()
	err := cfg.Validate()
	if err != nil {
		return nil, fmt.Errorf("vfs: %w", err)
	}
	e := &engine{cfg: cfg, tasks: tasks.New(ctx), mappings: mapped.NewFilesIn(l.SharedHeap()), atimes: atime.New(),
		lockTable: locktable.NewIn(l), ledger: l}
	if cfg.Mount.Courteous || l.IsShared() || cfg.isForSavedWork {
		e.redo = redo.New(l)
	}
	f := &FS{engine: e, atimeUpdater: atimeUpdater{e, make(chan struct{}, 1)}}
	f.cache = cache.New(cache.Config{LeasesMax: cfg.LeasesMax, BytesMax: cfg.MetadataMax, Mappings: f.mappings,
		Logger: cfg.Logger, Ledger: l, Boottime: cfg.Boottime, Tuning: cfg.cacheTuning})
	f.client, err = newClient(client.Config{Meta: meta, Cache: f.cache, Locks: f.lockTable, Tasks: f.tasks, Ledger: l,
		Mount: cfg.Mount, Cluster: cfg.Cluster, ReadOnly: cfg.ReadOnly, InlineMax: uint64(max(cfg.InlineMax, 0)),
		OpTimeout: cfg.OpTimeout, Now: cfg.Now, Activity: cfg.Activity, Faults: cfg.Faults, Logger: cfg.Logger})
	if err != nil {
		f.tasks.Cancel()
		return nil, err
	}
	f.reader = blobreader.New(blobreader.Config{Store: blobs, Tasks: f.tasks, Session: f.client.Session,
		CacheBytes: int64(cfg.CacheSize), Timeout: cfg.OpTimeout, Faults: cfg.Faults})
	f.rescuer = newRescuer(e, meta, blobs)
	f.writer = writeback.New(f.rescuer.connect(writeback.Config{Client: f.client, Cache: f.cache, Store: blobs,
		BlobCache: f.reader.Cache(),
		Mappings:  f.mappings, Tasks: f.tasks, DirtyMax: cfg.DirtyMax, FlushAge: cfg.FlushAge, BlobSize: cfg.BlobSize,
		InlineMax: cfg.InlineMax, OpTimeout: cfg.OpTimeout, WriteThrough: cfg.WriteThrough, CloseSync: cfg.CloseSync,
		Now: cfg.Now, IsGateway: cfg.WriteThrough && !cfg.Mount.Courteous,
		Ledger: l, Tracer: cfg.Tracer, Faults: cfg.Faults, Logger: cfg.Logger,
		LostStores: f.kept.loseStores, Meta: meta, Redo: f.redo, ReadLayouts: f.readLayouts,
		Locked: f.lockTable.Locked, IsForSavedWork: cfg.isForSavedWork}))
	f.locks = locks.New(locks.Config{Meta: meta, Table: f.lockTable, Client: f.client, Cache: f.cache, Writer: f.writer,
		Mappings: f.mappings, Tasks: f.tasks, Queue: &f.queue, OpTimeout: cfg.OpTimeout, Logger: cfg.Logger})
	return f, nil
}

func (f *FS) start(awaitDrops func()) {
	f.ledger.SetLogged()
	f.client.Start(client.Hooks{CommitJournal: f.writer.CommitForRead, EndSession: f.endSession, Gone: f.writer.Gone,
		Flushed: f.writer.Progress, Late: f.writer.IsLate, Recall: f.locks.ReturnDelegations, CheckLocks: f.locks.AnswerChecks,
		Drain: f.queue.Drain, AwaitDrops: awaitDrops, AwaitLosses: f.writer.AwaitLosses,
		ReleaseClean: f.writer.ReleaseClean, Bases: f.writer.Bases, DropReservations: f.writer.DropReservations,
		CommitDeletions: f.writer.CommitDeletions, IsWriting: f.writer.IsWriting,
		OwesDelivery: f.writer.OwesDelivery, Deliver: f.deliver, BacklogLeases: f.writer.BacklogLeases,
		DropBacklog: f.writer.DropBacklog, LosingLocks: f.redo.Guard, Sending: f.writer.Sending,
		WriteBack: f.writeBackMappings})
	f.tasks.Loop(f.writer.FlushLoop, f.writer.PruneLoop, f.writer.ShrinkLoop, f.cache.WatchExpiry, f.atimeLoop, f.watchOutage,
		f.rescuer.watchRefusal)
}

// Gate returns what a front end needs to count its calls, and to delay them as rate limits demand.
func (f *FS) Gate() *load.Gate { return &f.client.Gate }

// endSession implements client.Hooks.EndSession. Cached blobs go, too: if the cluster was reset to
// an earlier state, their ids are given out again.
func (f *FS) endSession(end func() bool) {
	f.writer.EndSession(func() bool {
		ended := end()
		if ended {
			f.reader.Cache().Clear()
		}
		return ended
	})
}

// Close flushes everything, ends the session and waits for all goroutines. If ctx ends first, or if
// something cannot be flushed, that work is saved or lost, and the error says so. Later calls of other
// methods return fs.ErrClosed. If the session belongs to another process, Close leaves it alone.
func (f *FS) Close(ctx context.Context) error {
	f.closed.Do(func() { f.closeErr = f.close(ctx) })
	return f.closeErr
}

func (f *FS) close(ctx context.Context) error {
	defer f.ledger.Close()
	if f.detached.Load() {
		f.tasks.Abandon()
		f.rescuer.close()
		return nil
	}
	err := f.writer.Commit(ctx)
	f.sendLastAtimes(ctx)
	f.writer.Stop()
	if lost := f.writer.UnflushedBytes(); lost > 0 {
		err = errors.Join(err, fmt.Errorf("close: about %d bytes could not be flushed and are lost: %w", lost, fs.ErrUnavailable))
	}
	f.tasks.Cancel()
	f.writer.DropAll()
	f.rescuer.close(f.client.Latest())
	f.cache.LoseAll()
	f.client.Close(ctx)
	return err
}

// Sync flushes everything that this mount has written. An error says that some of it is not durable
// yet, or that some was lost since the last Sync.
func (f *FS) Sync(ctx context.Context) error { return f.writer.Sync(ctx) }

// SetKernel sets the cache that must be told of revocations. It is called before the front end uses
// anything else.
func (f *FS) SetKernel(k Kernel) {
	if k != nil {
		k = guardedKernel{k, f}
	}
	f.cache.SetKernel(k)
}

// Root returns the directory that the mount shows as its root. It can change: if the directory has
// been replaced by another one of that name, the next session shows the new one.
func (f *FS) Root() fs.Ino { return f.client.Root() }

// ReadOnly reports whether the mount may change nothing, because of its configuration or its
// certificate.
func (f *FS) ReadOnly() bool { return f.client.ReadOnly() }

// Session returns the id of the mount's latest session.
func (f *FS) Session() fs.SessionID { return f.client.SessionID() }

// Cluster returns the id of the cluster. It never changes.
func (f *FS) Cluster() string { return f.client.Cluster() }

// AwaitAdmission waits until the leader has accepted a new mount. The error is fs.ErrBusy if there are
// too many mounts. After an error the caller must close f. Call AwaitAdmission at most once.
func (f *FS) AwaitAdmission(ctx context.Context) error { return f.client.AwaitAdmission(ctx) }

// SinceContact returns how long ago the leader last replied. gone reports that the mount considers
// the cluster unreachable: there is no session, or the leader has been silent for half of its
// time-out.
func (f *FS) SinceContact() (since time.Duration, gone bool) { return f.client.SinceContact() }

// Limited reports whether the cluster has quotas or little free space, so that writes reserve space
// first.
func (f *FS) Limited() bool { return f.client.Nodes.Limited() }

// Nodes returns the storage nodes as the leader has last listed them; none before its first event.
func (f *FS) Nodes() []fs.NodeInfo { return f.client.Nodes.List() }

// OnNodes has fn called with each new list, and with the number of replicas that a commit needs. If
// there is a list already, fn is called with it at once. fn must not block. Only the last fn that
// was set is called.
func (f *FS) OnNodes(fn func(nodes []fs.NodeInfo, minReplicas int)) { f.client.Nodes.OnChange(fn) }

// Statfs returns the space of the cluster or, in a tree with a quota, what is left of the quota.
func (f *FS) Statfs(ctx context.Context, ino fs.Ino) (fs.Statfs, error) {
	f.writer.ShowDeletions(ctx)
	committed, err := f.writer.CommitUnlessShort(ctx, ino)
	if err != nil {
		return fs.Statfs{}, err
	}
	return client.Read(ctx, f.client, func(ctx context.Context, m fs.Meta) (fs.Statfs, error) {
		space, err := m.Statfs(ctx, ino)
		if err != nil && !committed { // the leader may not know the inode
			return m.Statfs(ctx, f.Root())
		}
		return space, err
	})
}

// Conflict is the error of OnLoss and of fsync for unsynced work that has met the work of another
// mount.
type Conflict = redo.Conflict

// IsHalted reports whether the mount refuses all changes, because its unsynced work has killed each
// process that has tried to send it.
func (f *FS) IsHalted() bool { return f.ledger.Halted.Load() }

// OnLoss has fn called for each file or directory with changes that are lost, although their calls
// had returned. fn may be called several times for one loss. It must neither block nor call f.
func (f *FS) OnLoss(fn func(ino fs.Ino, err error)) { f.writer.OnLoss(fn) }

// Commit is Sync that does not report earlier losses, so the next Sync still does.
func (f *FS) Commit(ctx context.Context) error { return f.writer.Commit(ctx) }

// MayHaveQuota reports whether a directory has a quota or a storage policy of its own, which would
// end with it. While a quota scan is under way, the reply may be true for other directories, too.
func (f *FS) MayHaveQuota(ctx context.Context, dir fs.Ino) (bool, error) {
	r, err := f.client.Reserve(ctx, &fs.Addition{Ino: dir}, fs.Return{}) // reserves nothing
	return r.Tree == dir || r.Counting, err
}

func (e *engine) now() fs.Time { return fs.TimeOf(e.cfg.Now()) }

// view returns attributes from the cache or the leader as this mount shows them: with its unflushed
// changes, and with its recent reads. The caller must create the atime.View before it fetches the
// attributes.
func (e *engine) view(a fs.Attr, atimes atime.View) fs.Attr {
	a = e.writer.Observe(a)
	atimes.Show(&a)
	return a
}

// CachedInodes returns the number of inodes in the metadata cache.
func (f *FS) CachedInodes() int { return f.cache.Len() }

// Refused reports whether the cluster refuses the mount's certificate, because it is revoked or has
// expired. A front end then cancels the calls that wait. Refused itself does not wait.
func (f *FS) Refused() bool { return f.client.Refused() }
