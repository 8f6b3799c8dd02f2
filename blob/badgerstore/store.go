package badgerstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"golang.org/x/sync/semaphore"

	"dfs/blob"
	"dfs/blob/badgerstore/internal/mappings"
	"dfs/blob/badgerstore/internal/suspects"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/tables"
)

// inFlightBytes limits the size of all values that wait for the writer, and thereby the memory that
// they take.
const inFlightBytes = 64 << 20

// Store is a blob store on one disk. Open returns one.
//
// Goroutines: write (all changes), mergeLoop (the index) and reclaimer.run (disk space). Close ends
// them. Methods that read hold closeMu shared, so that Close does not unmap the files that they read.
// mergeMu is taken after closeMu, and never by the writer.
type Store struct {
	cfg      Config
	db       *badger.DB
	codec    *codec
	lock     *os.File
	format   format // guarded by formatMu
	formatMu sync.Mutex

	space    space
	counts   counts
	drops    atomic.Uint64
	staged   stagedSet
	failure  *failure
	suspects *suspects.List
	maps     *mappings.Set
	logEnd   logEnd
	dirSync  dirSyncer
	staging  *semaphore.Weighted

	queue      chan *job
	ctx        context.Context // cancelled by Close
	cancel     context.CancelFunc
	writerDone chan struct{} // closed when the writer has ended
	reclaimer  *reclaimer
	upkeep     sync.WaitGroup // mergeLoop and reclaimer.run

	mergeMu     sync.Mutex // held during a merge, and by work that relies on verified tables
	mergeWanted chan struct{}
	mergeBudget mergeBudget // guarded by mergeMu
	mergeWasCut atomic.Bool // the last merge has left several levels, so garbage may be uncounted

	closeMu   sync.RWMutex
	closed    bool // guarded by closeMu
	closeOnce sync.Once
	leaked    atomic.Bool // Badger will never release one of its locks; see withValue
}

var _ blob.Store = (*Store)(nil)

// Open opens the store in cfg.Dir. It creates the store if the directory is empty or does not
// exist. Every blob that an earlier process has voted for is there, staged or live, even after a
// crash.
func Open(ctx context.Context, cfg Config) (_ *Store, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = durable.Unlock(lock) // err is the error to report
		}
	}()
	s, err := newStore(cfg, lock)
	if err != nil {
		return nil, err
	}
	err = errors.Join(evictNewestLogs(s.space.dir), prepareLogs(s.space.dir), repairDiscards(s.space.dir),
		tables.Rebuild(s.space.dir, s.cfg.Logger))
	if err == nil {
		err = tables.Check(s.space.dir, nil)
	}
	if err == nil {
		err = errors.Join(sealDamagedLog(s.space.dir), salvageMemtables(s.space.dir, s.cfg.Logger))
	}
	if err == nil {
		s.suspects, err = suspects.Take(s.space.dir)
	}
	if err == nil {
		s.db, err = badger.Open(s.options())
	}
	if err != nil {
		s.cancel()
		return nil, fmt.Errorf("open the blob store: %w", s.openError(err))
	}
	if err := s.start(ctx); err != nil {
		s.cancel()
		return nil, errors.Join(err, s.db.Close())
	}
	return s, nil
}

// openError converts an error that Badger returned when it was opened. It advises to remove the
// store only if a check has proven damage.
func (s *Store) openError(err error) error {
	if e := fs.AsSystemError(err); e != nil {
		return addSentinel(e)
	}
	if errors.Is(err, fs.ErrCorrupt) {
		return fmt.Errorf("its files are damaged (%w); if the other nodes work, "+
			"and \"dfs fsck\" finds no data that only this node has, remove the directory %s "+
			"and restart this node: it then copies its blobs from the other nodes", err, s.cfg.Dir)
	}
	return fmt.Errorf("%w; if you find no other cause, its files may be damaged: "+
		"move the directory %s away and restart this node, which then copies its blobs "+
		"from the other nodes, and keep the directory until \"dfs fsck\" finds no problem", err, s.cfg.Dir)
}

func newStore(cfg Config, lock *os.File) (*Store, error) {
	codec, err := newCodec(&cfg)
	if err != nil {
		return nil, err
	}
	f, err := openFormat(cfg.Dir, format{version: codec.formatVersion(), node: cfg.NodeID, cluster: cfg.ClusterID,
		keys: codec.fingerprint()}, cmp.Or(cfg.Logger, slog.Default()))
	if err != nil {
		return nil, err
	}
	total, _, err := durable.DiskSpace(cfg.Dir)
	if err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults(total)
	if least := cfg.reserveMin(); cfg.ReserveBytes < least {
		return nil, fmt.Errorf("a reserve of %d MiB (--reserve) on the disk of %s is too small, at least %d MiB are needed: %w",
			cfg.ReserveBytes>>20, cfg.Dir, (least+1<<20-1)>>20, fs.ErrInvalid)
	}
	filesMax := checkFileLimits(cfg, total)
	dir := filepath.Join(cfg.Dir, badgerDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create %s: %w", dir, addSentinel(err))
	}
	maps, err := mappings.New(dir, cfg.Logger)
	if err != nil {
		return nil, addSentinel(err)
	}
	closed, cancel := context.WithCancel(context.Background())
	s := &Store{
		cfg: cfg, codec: codec, lock: lock, format: f, maps: maps, mergeWanted: make(chan struct{}, 1),
		space: space{dir: dir, reserve: cfg.ReserveBytes, shared: cfg.Shared, max: cfg.MaxBytes, filesMax: filesMax,
			fileBytes: uint64(cfg.ValueLogFileBytes)},
		staged:  stagedSet{ids: map[fs.BlobID]struct{}{}},
		failure: newFailure(),
		dirSync: dirSyncer{dir: dir},
		staging: semaphore.NewWeighted(inFlightBytes),
		queue:   make(chan *job, queueLen),
		ctx:     closed, cancel: cancel, writerDone: make(chan struct{}),
	}
	s.reclaimer = &reclaimer{store: s, running: make(chan struct{}, 1), unreadable: map[string]time.Time{}}
	return s, nil
}

// options returns the options for Badger:
//   - small and few memtables; no caches, because the tree is small and memory-mapped
//   - no compression, because the codec compresses
//   - no conflict detection, because there is only one writer
//   - every block is checked against its checksum when it is read
//   - no compactors, and so no stalls that wait for them: see mergeLoop
//   - no lock of its own: a child process that is starting could keep that one after Close
func (s *Store) options() badger.Options {
	return badger.DefaultOptions(s.space.dir).
		WithLogger(&badgerLogger{log: s.cfg.Logger, fail: s.failure.set, leak: func() { s.leaked.Store(true) },
			compacted: s.limitMerge}).
		WithSyncWrites(true).
		WithMemTableSize(memTableBytes).WithNumMemtables(2).
		WithValueThreshold(valueThreshold).WithValueLogFileSize(s.cfg.ValueLogFileBytes).
		WithNumCompactors(0).WithNumLevelZeroTables(4).WithNumLevelZeroTablesStall(math.MaxInt).
		WithCompression(options.None).WithBlockCacheSize(0).WithIndexCacheSize(0).
		WithChecksumVerificationMode(options.OnBlockRead).
		WithDetectConflicts(false).WithMetricsEnabled(false).WithBypassLockGuard(true)
}

func (s *Store) start(ctx context.Context) error {
	if err := s.failure.get(); err != nil {
		return fmt.Errorf("open the blob store: %w", s.openError(err))
	}
	if err := s.countBlobs(ctx); err != nil {
		return fmt.Errorf("count the blobs in %s: %w", s.cfg.Dir, err)
	}
	if err := s.dirSync.sync(); err != nil {
		return err
	}
	s.maps.Refresh()
	go s.write()
	s.upkeep.Go(s.mergeLoop)
	s.upkeep.Go(s.reclaimer.run)
	return nil
}

// countBlobs counts the blobs in the index.
func (s *Store) countBlobs(ctx context.Context) error {
	var t delta
	err := s.scan(ctx, fs.BlobID{}, func(id fs.BlobID, r record) bool {
		t.blobs++
		t.bytes += int64(r.stored)
		t.content += int64(r.length)
		if r.staged {
			s.staged.ids[id] = struct{}{}
		}
		return true
	})
	s.counts.apply(t)
	return err
}

// Failed returns a channel that receives one error when the store has failed. After that the store
// refuses all changes, and the process should stop. See failure.
func (s *Store) Failed() <-chan error { return s.failure.ch }

// SetCluster records durably to which cluster the disk belongs. ErrWrongCluster: it belongs to
// another cluster already.
func (s *Store) SetCluster(id string) error {
	s.formatMu.Lock()
	defer s.formatMu.Unlock()
	f, err := s.format.withCluster(s.cfg.Dir, id)
	if err != nil {
		return err
	}
	s.format = f
	return nil
}

// Cluster returns the cluster that the disk belongs to, or "" if none is known.
func (s *Store) Cluster() string {
	s.formatMu.Lock()
	defer s.formatMu.Unlock()
	return s.format.cluster
}

// Close ends the goroutines, waits for them and for readers, and closes the files. Waiting callers
// get ErrClosed. After a failure that left one of Badger's locks held, Close cannot close Badger:
// it returns the failure, and the directory stays locked until the process ends. So it does on a
// full disk, which is no error: all changes are synced, and the next Open replays their log.
func (s *Store) Close() (err error) {
	s.closeOnce.Do(func() {
		s.cancel()
		if s.leaked.Load() {
			err = s.failure.get()
			return
		}
		s.upkeep.Wait()
		<-s.writerDone
		s.closeMu.Lock()
		defer s.closeMu.Unlock()
		s.closed = true
		// Badger would write its memtables into mapped files, and the process would die of SIGBUS.
		if _, free, err := durable.DiskSpace(s.space.dir); err == nil && free < 2*memTableBytes {
			s.cfg.Logger.Warn("the disk is full, so the blob store leaves its index to the next start", "dir", s.cfg.Dir)
			return
		}
		err = errors.Join(s.db.Close(), durable.Unlock(s.lock))
	})
	return err
}

// beginRead must be called first by every method that reads. The store stays open until the method
// calls done.
func (s *Store) beginRead(ctx context.Context) (done func(), err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.closeMu.RLock()
	if s.closed {
		s.closeMu.RUnlock()
		return nil, fs.ErrClosed
	}
	return s.closeMu.RUnlock, nil
}

// Alive passes an empty job through the writer. If the writer hangs, for example in the disk, Alive
// returns only when ctx ends.
func (s *Store) Alive(ctx context.Context) error {
	return s.submit(ctx, &job{exclusive: func() error { return nil }})
}
