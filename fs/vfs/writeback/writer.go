package writeback

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/reservation"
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
	Cache     *cache.Cache
	Store     Store
	BlobCache *blobcache.Cache // gets the blobs of small files
	Mappings  *mapped.Files
	Tasks     *tasks.Group

	DirtyMax     int64
	FlushAge     time.Duration
	BlobSize     int
	InlineMax    int
	OpTimeout    time.Duration
	WriteThrough bool
	Now          func() time.Time
	Tracer       spans.Tracer
	Faults       fs.Faults
	Logger       *slog.Logger
}

// Writer has the unflushed changes of one mount. Its methods may be called from any goroutine.
//
// Locks are taken in this order: leases (client.Acquire), operation locks (Inode.Lock),
// reserveSlots, the client's lock for the end of a session, packMu, Inode.mu, journal.mu, the lock
// of the cache, all others.
type Writer struct {
	cfg    Config
	client *client.Client
	cache  *cache.Cache
	tasks  *tasks.Group
	life   context.Context // ends when the mount gives up on what is left
	log    *slog.Logger

	inodes   inodeTable
	dirty    dirtySet
	journal  journalJobs
	offloads offloads
	losses   losses
	budget   *dirty.Budget
	uplink   *uplink.Meter

	reserved     *reservation.Table
	reserveSlots *semaphore.Weighted // one for each request for a reservation, all for returning all reservations

	packMu sync.Mutex    // held while jobs are made, filled or started; see DESIGN.md, invariant 2
	stages chan struct{} // a token for each blob that is being stored
}

// New returns a Writer, and sets the hooks of the cache. The caller must run FlushLoop.
func New(cfg Config) *Writer {
	w := &Writer{
		cfg: cfg, client: cfg.Client, cache: cfg.Cache, tasks: cfg.Tasks, life: cfg.Tasks.Context(), log: cfg.Logger,
		inodes:       inodeTable{inodes: map[fs.Ino]*Inode{}},
		dirty:        dirtySet{inodes: map[*Inode]struct{}{}},
		offloads:     offloads{files: map[fs.Ino]*offload{}},
		budget:       dirty.NewBudget(cfg.DirtyMax),
		reserved:     reservation.New(),
		reserveSlots: semaphore.NewWeighted(reserveSlotsMax),
		stages:       make(chan struct{}, stagesMax),
	}
	w.uplink = uplink.New(cfg.DirtyMax, w.budget.SetMax)
	w.cache.SetHooks(cache.Hooks{Release: w.releaseSoon, IsOpen: w.isOpen, FlushStores: w.flushStores, Released: w.released})
	return w
}

// FlushForClose flushes everything, and moves the data of small fsyncs to storage nodes.
func (w *Writer) FlushForClose(ctx context.Context) error {
	err := w.flushAll(ctx)
	if inos := w.offloads.due(w.cfg.Now().Add(offloadAge)); len(inos) > 0 {
		w.offload(ctx, inos...)
		err = errors.Join(err, w.flushAll(ctx))
	}
	return err
}

// EndSession implements client.Hooks.EndSession: all unflushed data, the journal, the leases and
// the reservations are lost.
func (w *Writer) EndSession(end func() bool) {
	w.packMu.Lock() // data that is packed after end would belong to the next session
	defer w.packMu.Unlock()
	if !end() {
		return
	}
	for _, n := range w.dirty.all() {
		n.loseDirty(fs.ErrFenced)
	}
	w.offloads.clear() // other mounts may change the files from now on
	w.cache.LoseAll()
	w.journal.close()
	if j := w.journal.takeClosed(); j != nil { // it fails, and its error says what is lost
		w.startLocked(j)
	}
	w.reserved.Clear()
}

// Gone implements client.Hooks.Gone. From now on the handles of the inode return ErrStale.
func (w *Writer) Gone(ino fs.Ino) {
	w.ifInUse(ino, func(n *Inode) {
		n.loseDirty(fs.ErrStale)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.gone = true
	})
}

// UnflushedBytes returns how many bytes would be lost if this mount ended now.
func (w *Writer) UnflushedBytes() (bytes int64) {
	for _, n := range w.dirty.all() {
		n.mu.Lock()
		if !n.durable {
			bytes += n.dirty.Bytes()
		}
		for _, fl := range n.flights {
			if !fl.lossIsKnown {
				bytes += fl.segs.Bytes()
			}
		}
		n.mu.Unlock()
	}
	return bytes
}
