package disks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/broadcast"
)

// Store is the store on one disk. It may have a method Device() uint64 that identifies its filesystem,
// so that stores which share one count its space once, SyncTime() time.Duration for its status, and
// Class() string for the class of its disk.
type Store interface {
	blob.Store
	// Staged returns all staged blobs, without a look at the others.
	Staged(ctx context.Context) ([]blob.Entry, error)
	// Compress rewrites blobs so that they are compressed or not; see badgerstore.Store.
	Compress(ctx context.Context, ids []fs.BlobID, on bool) error
	// SetCluster records to which cluster the disk belongs. If it belongs to another one, the error
	// is ErrWrongCluster, and the store of a disk of Config.Paths has failed.
	SetCluster(id string) error
	// Failed returns a channel that receives one error when the store can be used no longer.
	Failed() <-chan error
	// Hangs reports whether the disk has not replied for a few seconds.
	Hangs() bool
	Close() error
}

// Config configures a Set.
type Config struct {
	Paths []string // of the disks; each has a store in a directory of its own
	// Home is a store that is open already, in HomePath. If it fails, the Set fails. nil: there is
	// none. The Set closes it.
	Home     Store
	HomePath string
	// Record is the file that lists the disks that the node has used.
	Record string
	// Open opens the store on the disk at path. If there is none, it creates one if create is set,
	// and otherwise returns ErrNotExist. It must return when ctx ends. If its error, or that of
	// Store.Close, has a method Ended() <-chan struct{}, the next attempt waits for that channel.
	Open func(ctx context.Context, path string, create bool) (Store, error)
	// MaxBytes is the limit that each store has for its files; 0: none.
	MaxBytes uint64
	// Fence reports whether the session with this epoch has ended; nil: no session has.
	Fence func(fs.Epoch, fs.SessionID) bool
	// Lost is called when the Set may have other blobs than before: a disk has failed, or was opened
	// after Open had returned. It must not block. It may be nil.
	Lost func()
	// Bad is called with a blob that cannot be moved because it is damaged. It must not block. It may
	// be nil.
	Bad func(fs.BlobID)
	// IsDamaged reports whether a copy is damaged and could not be replaced. A drain leaves it. It
	// may be nil.
	IsDamaged func(fs.BlobID) bool
	// Moved is called when a live blob was moved to another disk, which has stored it like a new one. It
	// must not block. It may be nil.
	Moved func()
	// Faults are the failpoints "move.read", "move.stage", "move.commit" and "move.drop", each with
	// ".before" and ".after".
	Faults fs.Faults
	Logger *slog.Logger // nil: no logging
}

// openWait is how long Open waits for the disks. After that they are opened in the background.
const openWait = 20 * time.Second

// Set is the store of a node with several disks. Open returns one. Close ends its goroutines.
//
// The order of the locks is binding, the lock of a blob, lists, mu. No disk is called while mu is held.
type Set struct {
	cfg Config
	log *slog.Logger

	binding sync.Mutex // held while the clusters of disks are checked, and a disk is added

	mu      sync.RWMutex // guards the fields of all disks that say so, and:
	disks   []*disk      // the home disk first; the list never changes
	cluster string
	changed broadcast.Change // announced when a disk changes its state
	// isServing is set when Open returns. From then on the caller must be told of each disk that opens.
	isServing bool

	locks locks         // of blobs; see move
	lists sync.RWMutex  // held shared by List; see move
	moved atomic.Uint64 // counts moves
	drops atomic.Uint64

	twice chan fs.BlobID // blobs that List has found on two disks; limited
	wake  chan struct{}  // a disk is to be drained

	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc
	loops  sync.WaitGroup
	failed chan error
}

var _ blob.Store = (*Set)(nil)

// Open opens all disks. A disk that cannot be opened is no error: Disks says what is wrong with it.
func Open(ctx context.Context, cfg Config) (*Set, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Lost == nil {
		cfg.Lost = func() {}
	}
	if cfg.Bad == nil {
		cfg.Bad = func(fs.BlobID) {}
	}
	if cfg.Moved == nil {
		cfg.Moved = func() {}
	}
	s := &Set{cfg: cfg, log: cfg.Logger, twice: make(chan fs.BlobID, 1024), wake: make(chan struct{}, 1),
		failed: make(chan error, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	used, err := readRecord(cfg.Record)
	if errors.Is(err, fs.ErrCorrupt) {
		s.log.Error("the list of this node's disks is damaged and is written anew; "+
			"disks that were being drained are not any more", "file", cfg.Record, "err", err)
		used, err = nil, nil
	}
	if err != nil {
		return nil, err
	}
	if cfg.Home != nil {
		d := newDisk(cfg.HomePath, used)
		d.home, d.state, d.store, d.class = true, working, cfg.Home, classOf(cfg.Home)
		s.disks = append(s.disks, d)
		s.loops.Go(func() { s.watchHome(d) })
	}
	for _, path := range cfg.Paths {
		d := newDisk(path, used)
		s.disks = append(s.disks, d)
	}
	s.warnForgotten(used)
	for _, d := range s.disks {
		if !d.home {
			s.loops.Go(func() { s.run(d) })
		}
	}
	s.loops.Go(func() { s.moveLoop(s.ctx) })
	s.awaitOpened(ctx)
	s.setState(func() { s.isServing = true })
	return s, nil
}

// warnForgotten logs the disks that the node has used and does not use any more.
func (s *Set) warnForgotten(used []listedDisk) {
	for _, u := range used {
		if s.disk(u.Path) == nil && u.Path != s.cfg.HomePath {
			s.log.Warn("this node does not use a disk any more; it copies the blobs that it had there from other nodes",
				"disk", u.Path)
		}
	}
}

// awaitOpened waits until no disk is being opened, for at most openWait.
func (s *Set) awaitOpened(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, openWait)
	defer cancel()
	for {
		s.mu.Lock()
		changed := s.changed.Next()
		s.mu.Unlock()
		if _, complete := s.working(); complete {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Failed returns a channel that receives one error when the home disk has failed. The process should
// end then.
func (s *Set) Failed() <-chan error { return s.failed }

// Close closes all disks.
func (s *Set) Close() error {
	s.cancel()
	s.loops.Wait()
	if s.cfg.Home != nil {
		return s.cfg.Home.Close()
	}
	return nil
}

// SetCluster records on all disks to which cluster they belong. A disk of another cluster leaves
// the Set, unless it is the home disk; then SetCluster returns ErrWrongCluster. Until it is called,
// no disk is drained.
func (s *Set) SetCluster(id string) error {
	s.binding.Lock()
	defer s.binding.Unlock()
	open, _ := s.working()
	for _, m := range open {
		if err := m.store.SetCluster(id); err != nil && m.home {
			return err
		}
	}
	s.setState(func() { s.cluster = id })
	s.wakeMover()
	return nil
}

// disk returns the disk with a path, or nil.
func (s *Set) disk(path string) *disk {
	for _, d := range s.disks {
		if d.path == path {
			return d
		}
	}
	return nil
}

// Disks describes all disks.
func (s *Set) Disks(ctx context.Context) []fs.DiskStatus {
	s.mu.RLock()
	list, stores := make([]fs.DiskStatus, len(s.disks)), make([]Store, len(s.disks))
	for i, d := range s.disks {
		list[i], stores[i] = d.status(), d.store
	}
	s.mu.RUnlock()
	for i, store := range stores {
		if store == nil {
			continue
		}
		if store.Hangs() {
			list[i].State = fs.DiskHangs
		}
		if timed, ok := store.(interface{ SyncTime() time.Duration }); ok {
			list[i].SyncTime = timed.SyncTime()
		}
		if u, err := store.Usage(ctx); err == nil {
			d := &list[i]
			d.TotalBytes, d.FreeBytes, d.Blobs, d.ReadOnly = u.TotalBytes, u.FreeBytes, u.Blobs, u.ReadOnly
		}
	}
	return list
}

// Change changes how a disk is used.
func (s *Set) Change(path string, change fs.DiskChange) error {
	d := s.disk(path)
	if d == nil {
		return fmt.Errorf("this node has no disk %q, see \"dfs node disk ls\": %w", path, fs.ErrNotExist)
	}
	switch change {
	case fs.DiskDrain, fs.DiskUndrain:
		return s.drain(d, change == fs.DiskDrain)
	case fs.DiskOpen, fs.DiskNew:
		return s.openAgain(d, change)
	}
	return fmt.Errorf("unknown change %q of a disk: %w", change, fs.ErrNotSupported)
}
