package writeback

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"
	"dfs/fs/spans"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/reservation"
	"dfs/fs/vfs/savedlog"
	"dfs/fs/vfs/tasks"
	"dfs/fs/vfs/uplink"
)

// Store is the part of a blob store that a Writer needs.
type Store interface {
	// Stage stores a blob on several nodes. It reports its progress through ctx
	// (blob.WithProgress). It gives up by itself when no node makes progress, because the time that
	// it takes depends on the link.
	Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error)
}

// Config is what a Writer needs. vfs.Config describes the options, and has their defaults.
type Config struct {
	Client    *client.Client
	Meta      fs.Meta   // for the backlog of Redo
	Redo      *redo.Log // nil: unflushed work ends with its session
	Cache     *cache.Cache
	Store     Store
	BlobCache *blobcache.Cache // gets the blobs of small files
	Mappings  *mapped.Files
	Tasks     *tasks.Group
	Ledger    *ledger.Ledger // has the late errors; nil: a private one

	DirtyMax     int64
	FlushAge     time.Duration
	BlobSize     int
	InlineMax    int
	OpTimeout    time.Duration
	WriteThrough bool
	CloseSync    bool
	Now          func() time.Time
	Tracer       spans.Tracer
	Faults       fs.Faults
	Logger       *slog.Logger
	// IsGateway says that no user is told of success before the data is durable. So a lack of
	// space fails a flush at once, and with it the user's request.
	IsGateway bool
	// Rescue gets a copy of the unsynced files before the mount drops them, and the reason. It must
	// not block or call the Writer. It may be nil.
	Rescue func(files []Unsynced, cause error)
	// Keep gets a copy of the entries of Redo before the mount drops them, after Rescue has got their
	// files. It reports whether it has taken them. It may block, and may be nil.
	Keep func(work savedlog.Work, cause error) bool
	// Removed is called when a file has lost its last name. It may be nil.
	Removed func(fs.Ino)
	// Locked returns the files on which the mount has locks. Redo needs it.
	Locked func() []fs.Ino
	// IsForSavedWork says that the Writer only delivers a saved log; see LoadSaved.
	IsForSavedWork bool
	// CanRescue reports whether Rescue has room for so many bytes. It may block. If it is nil, Rescue
	// always has.
	CanRescue func(bytes int64) bool
	// LostStores is called when stores to a mapping of a file are lost. The same rules apply.
	LostStores func(fs.Ino)
	// ReadLayouts calls write for the bytes that some layouts map. It needs no session.
	ReadLayouts func(ctx context.Context, layouts []*fs.Layout, write func(p []byte, off uint64) error) error
}

// Writer has the unflushed changes of one mount. Its methods may be called from any goroutine.
// Writer itself accepts operations, and flushes before leases are released. Each part
// uses only the parts above it in this list.
//
// Locks are taken in this order: leases (client.Acquire), operation locks (Inode.Lock),
// reserver.slots, the client's lock for the end of a session, packMu, Inode.mu, journal.mu, the
// lock of the cache, all others. The locks of several inodes are taken by ascending number.
type Writer struct {
	*shared
	*inodeTable
	*committer
	*flusher
	space *reserver
}

// shared is the state that all parts of a Writer use.
type shared struct {
	cfg    Config
	client *client.Client
	cache  *cache.Cache
	tasks  *tasks.Group
	life   context.Context // ends when the mount stops flushing
	log    *slog.Logger

	redo    *redo.Log
	losses  *losses.Table
	journal journalFlushes
	budget  *dirty.Budget
	uplink  *uplink.Meter

	fullness  fullness
	backlog   backlog
	crowdedAt atomic.Pointer[time.Time] // see noteSmallSync
}

// New returns a Writer, and sets the hooks of the cache. The caller must run FlushLoop.
func New(cfg Config) *Writer {
	if cfg.Ledger == nil {
		cfg.Ledger = ledger.Private()
	}
	s := &shared{cfg: cfg, client: cfg.Client, cache: cfg.Cache, tasks: cfg.Tasks, life: cfg.Tasks.Context(),
		log: cfg.Logger, redo: cfg.Redo, budget: dirty.NewBudget(cfg.DirtyMax)}
	s.uplink = uplink.New(cfg.DirtyMax, s.budget.SetMax)
	w := &Writer{shared: s}
	w.inodeTable = &inodeTable{w: w, inUse: map[fs.Ino]*Inode{}, dirty: dirtySet{inodes: map[*Inode]struct{}{}}}
	w.losses, w.dropped.ledger = losses.New(cfg.Ledger), cfg.Ledger
	w.committer = &committer{shared: s, inodes: w.inodeTable, stages: make(chan struct{}, stagesMax(cfg.DirtyMax)),
		batch: make(chan struct{}, 1), rescueFlush: w.rescueOnce,
		rescueRefused: w.rescueFilesOf, mayDrop: w.canRescueFlush}
	w.flusher = &flusher{shared: s, inodes: w.inodeTable, committer: w.committer}
	w.syncQueues = newSyncQueues(w.flusher)
	w.space = &reserver{shared: s, flusher: w.flusher, table: reservation.New(), slots: semaphore.NewWeighted(reserveSlotsMax)}
	w.cache.SetHooks(cache.Hooks{Release: w.releaseSoon, IsOpen: w.isOpen, IsClean: w.isClean, FlushStores: w.flushStores,
		Released: w.space.table.ForgetTree})
	return w
}

// Stop stops Config.Tasks, so that no further change is accepted and no flush begins. The work that
// is not committed from now on becomes the backlog, for DropAll. Without a redo log, Config.Rescue
// gets its files at once.
func (w *Writer) Stop() {
	w.packMu.Lock() // a flush that is started from now on fails at once
	defer w.packMu.Unlock()
	w.tasks.Stop()
	w.beginBacklog(errClosing)
}

// DropAll saves and drops all unsynced work. It is called after Stop, when Config.Tasks has ended.
func (w *Writer) DropAll() {
	w.packMu.Lock()
	w.failDirty(errClosing)
	w.failJournal()
	w.packMu.Unlock()
	w.DropBacklog(errClosing)
}

// EndSession implements client.Hooks.EndSession: the leases and the reservations are lost. The
// unflushed data and the journal become the backlog of the redo log. Without one, they are lost,
// too, and Config.Rescue gets a copy of the files.
func (w *Writer) EndSession(end func() bool) {
	w.packMu.Lock() // data that is packed after end would belong to the next session
	defer w.packMu.Unlock()
	if !end() {
		return
	}
	w.beginBacklog(fs.ErrFenced)
	w.failDirty(fs.ErrFenced)
	w.cache.LoseAll()
	w.failJournal()
	w.space.table.Clear()
}

// beginBacklog is called when no further flush can succeed; packMu is held.
func (w *Writer) beginBacklog(cause error) {
	if w.redo == nil {
		w.rescue(cause)
		return
	}
	w.redo.BeginBacklog(true)
	w.backlog.addFiles(w.copyUnsynced())
}

// failDirty and failJournal end the work that no flush has begun with; packMu is held.
func (w *Writer) failDirty(cause error) {
	for _, n := range w.dirty.all() {
		n.loseDirty(cause)
		w.doomed = append(w.doomed, n.flushesInFlight()...)
	}
}

func (w *Writer) failJournal() {
	w.journal.close()
	if fl := w.journal.takeClosed(); fl != nil {
		w.startLocked(fl) // it fails
	}
	w.doomed = append(w.doomed, w.journal.all()...)
}

// AwaitLosses implements client.Hooks.AwaitLosses.
func (w *Writer) AwaitLosses() {
	w.packMu.Lock()
	flushes := w.doomed
	w.doomed = nil
	w.packMu.Unlock()
	// They fail at once, unless one was packed between two sessions and is still waiting for the next.
	ctx, cancel := context.WithTimeout(w.life, 5*time.Second)
	defer cancel()
	_ = awaitFlushes(ctx, flushes)
}

// isSmall reports whether a file of some size keeps its data in the metadata.
func (s *shared) isSmall(size uint64) bool { return size <= uint64(max(s.cfg.InlineMax, 0)) }

// inlineSyncMax returns inlineSyncBytes, or 0 if the leader could not move such data to storage nodes
// soon. That needs space for a second copy.
func (s *shared) inlineSyncMax() int64 {
	if s.cfg.InlineMax < 0 || s.cfg.WriteThrough || s.client.Nodes.Tight() || !s.client.Nodes.Compacts() {
		return 0
	}
	return inlineSyncBytes
}

// mayJournal reports whether the mount may apply operations locally and commit them later. If space
// is tight, the leader decides each operation that takes space.
func (s *shared) mayJournal(ops ...fs.Op) bool {
	nodes := &s.client.Nodes
	return !s.cfg.WriteThrough && nodes.AcceptJournal() && !(slices.ContainsFunc(ops, takesSpace) && nodes.Tight()) &&
		!(s.cfg.CloseSync && slices.ContainsFunc(ops, s.hasNoClose))
}

// hasNoClose reports whether an operation adds a name, or sets attributes, that no close(2) of a
// regular file can make durable.
func (s *shared) hasNoClose(op fs.Op) bool {
	// partial: Effects describes the others well enough
	switch op := op.(type) {
	case *fs.Create:
		return op.Type != fs.TypeRegular
	case *fs.Setattr, *fs.Setxattr, *fs.Removexattr:
		a, _ := s.cache.Cached(op.Effects().Changes[0])
		return a.Type != fs.TypeRegular
	}
	return op.Effects().NewNames || isRename(op)
}

const shrinkEvery = 10 * time.Second

// ShrinkLoop returns the memory of the redo log to the kernel whenever the mount has been idle for
// shrinkEvery, until ctx ends.
func (w *Writer) ShrinkLoop(ctx context.Context) {
	if w.redo != nil {
		retry.Every(ctx, shrinkEvery, w.redo.Shrink)
	}
}

// FlushLoop flushes what is old enough, until ctx ends.
func (w *Writer) FlushLoop(ctx context.Context) {
	retry.Every(ctx, max(w.cfg.FlushAge/4, time.Millisecond), w.flushOld)
}
