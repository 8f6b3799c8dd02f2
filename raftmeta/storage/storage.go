package storage

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"dfs/raftmeta/space"
	"dfs/raftmeta/storage/internal/raftlog"
	"dfs/raftmeta/storage/internal/snapshot"
	"dfs/raftmeta/storage/internal/statedb"
)

// VerifyAtOpen limits how long the verification of the tables may delay the start of a node, and how
// long that of the log may. Scrub and Log.VerifyRest verify the rest right afterwards.
var VerifyAtOpen = 10 * time.Second // a variable for tests

// memtableBytesMax is the default size of a memtable. Small disks have smaller ones.
const memtableBytesMax = 64 << 20

// Subdirectories of Config.Dir.
const (
	logDir       = "wal"
	stateDir     = "state"
	snapshotsDir = snapshot.DirName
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
	if s.Log, err = raftlog.Open(filepath.Join(c.Dir, logDir), c, VerifyAtOpen); err != nil {
		return err
	}
	if s.Snapshots, err = snapshot.OpenStore(c); err != nil {
		return err
	}
	fresh := false
	if s.State, fresh, err = statedb.Open(filepath.Join(c.Dir, stateDir), c, VerifyAtOpen); err != nil {
		return err
	}
	if s.History, err = openHistory(filepath.Join(c.Dir, stateDir), s.Disk.Admit); err != nil {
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
		if err := s.Snapshots.Encrypt(); err != nil {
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
