package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/hclogger"
	"dfs/raftmeta/space"
)

// Config is the configuration of a Store. Dir, Logger and Fail are required.
type Config struct {
	Dir    string      // the node's metadata directory, which the caller has locked
	Disk   *space.Disk // the disk of Dir, from WaitForSpace; if nil, Open opens it
	Logger *slog.Logger
	Faults fs.Faults
	Keys   *keyring.Keys // encrypt everything; nil: nothing is encrypted

	// Fail is called when the log or the state has failed, or is damaged. It must stop the node,
	// and its argument tells the operator what to do. It is called from any goroutine, Raft's
	// included, so it must not wait for Raft to stop.
	Fail func(error)
	// Synced, if not nil, is called after each write of log entries with the time that the write
	// and its sync took. It must not block.
	Synced func(time.Duration)
	// IsLeader, if not nil, reports whether Raft leads now. Then the log accepts commands before
	// they are synced, and the caller must use WaitSynced and SyncedUpTo.
	IsLeader func() bool

	// SegmentBytes is the size of the log's files, and MemtableBytes that of the state's memtables.
	// The default, which is also the maximum, depends on the size of the disk: 16 to 64 MiB.
	SegmentBytes  int
	MemtableBytes int64
	// LogCacheBytes is how many bytes of log entries are kept in memory. Default 16 MiB; a negative
	// value switches the cache off.
	LogCacheBytes int
}

func (c *Config) synced(d time.Duration) {
	if c.Synced != nil {
		c.Synced(d)
	}
}

// Subdirectories of Config.Dir.
const (
	logDir       = "wal"
	stateDir     = "state"
	snapshotsDir = "snapshots" // hashicorp/raft chooses this name
)

// Store is all metadata that a node keeps on disk.
type Store struct {
	Log       *Log
	State     *StateDB
	History   *History
	Snapshots *SnapshotStore
	Disk      *space.Disk
}

// Open opens the log, the state and the snapshots in c.Dir, or creates them. Call Recover next.
//
// ErrCorrupt: the log is damaged, and the node must be replaced. ErrNoSpace: the disk is full. A
// damaged state is no error: it is replaced by an empty one, and Recover says that it must be
// rebuilt.
func Open(c Config) (*Store, error) {
	s := &Store{}
	if err := s.open(&c); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) open(c *Config) (err error) {
	if err := finishSetAside(c.Dir); err != nil {
		return fmt.Errorf("set the old metadata aside: %w", err)
	}
	if err := removeDiscarded(c.Dir); err != nil {
		return fmt.Errorf("delete the old metadata: %w", err)
	}
	if c.Disk == nil {
		if c.Disk, err = space.Open(c.Dir, c.Logger); err != nil {
			return fmt.Errorf("check the space on the disk: %w", err)
		}
	}
	s.Disk = c.Disk
	unit := s.Disk.Unit()
	c.SegmentBytes = min(cmp.Or(c.SegmentBytes, int(unit)), int(unit))
	c.MemtableBytes = min(cmp.Or(c.MemtableBytes, memtableBytesMax), unit)
	if s.Log, err = openLog(filepath.Join(c.Dir, logDir), c); err != nil {
		return err
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(c.Dir, snapshotsKept, hclogger.New(c.Logger, "snapshots"))
	if err != nil {
		return fmt.Errorf("open the snapshots: %w", err)
	}
	s.Snapshots = &SnapshotStore{FileSnapshotStore: snaps, dir: filepath.Join(c.Dir, snapshotsDir), disk: s.Disk, keys: c.Keys}
	fresh := false
	if s.State, fresh, err = openStateDB(filepath.Join(c.Dir, stateDir), c); err != nil {
		return err
	}
	if s.History, err = openHistory(filepath.Join(c.Dir, stateDir)); err != nil {
		return fmt.Errorf("open the record of applied entries: %w", err)
	}
	if err := s.History.Advance(s.State.Checkpoint().Position); err != nil {
		return err
	}
	if fresh {
		c.Logger.Debug("the state is empty")
	} else if s.State.Size() == 0 {
		if err := s.estimateStateSize(); err != nil {
			return err
		}
	}
	if c.Keys != nil {
		if err := s.Snapshots.encrypt(); err != nil {
			c.Logger.Warn("the snapshot is not encrypted yet; a new one replaces it after the next change", "err", err)
		}
	}
	s.Disk.SetState(s.State.Size)
	return nil
}

// Close waits for all readers of the state, and closes the state and the log. Raft must have
// stopped.
func (s *Store) Close() error {
	var errs []error
	if s.State != nil {
		errs = append(errs, s.State.Close())
	}
	if s.History != nil {
		errs = append(errs, s.History.close())
	}
	if s.Log != nil {
		errs = append(errs, s.Log.Close())
	}
	return errors.Join(errs...)
}
