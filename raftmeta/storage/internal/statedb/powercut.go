package statedb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/storage/internal/ondisk"
)

// These functions make the state survive a crash, although its writes are not synced. Badger collects
// writes in a memtable and its log, and turns one memtable after another into a table, which it
// syncs. So the tables alone contain the state as it was after some log entry.

// reopen opens a database that was in use before. It checks cur.Needed also after a clean close,
// because Badger silently goes back to earlier tables if its manifest has lost its end.
func (s *StateDB) reopen(cur *current, verifyFor time.Duration) (*database, error) {
	if cur.Phase != phaseClosed {
		if err := s.dropMemtables(cur); err != nil {
			return nil, err
		}
	}
	d, err := s.openDB(cur.Name, verifyFor)
	if err == nil && d.applied.Index+1 < cur.Needed {
		err = errors.Join(fmt.Errorf("the tables end at log entry %d, and contain only a part of those before %d: %w",
			d.applied.Index, cur.Needed, fs.ErrCorrupt), d.close())
	}
	if err != nil {
		return nil, err
	}
	if cur.Phase != phaseClosed {
		s.logger.Info("the state was not closed: the last changes are repeated from the log", "after", d.applied.Index)
	}
	return d, nil
}

// dropMemtables removes the logs of the memtables of a database that was not closed. After a power cut
// any part of them may be missing, and Badger would continue with the rest. The same is true if only
// the disk has failed, and was mounted again.
func (s *StateDB) dropMemtables(cur *current) error {
	if cur.Phase != phaseOpen || cur.Needed == 0 {
		return fmt.Errorf("the state %s cannot be used: %w", cur.Name, fs.ErrCorrupt)
	}
	logs, err := ondisk.NumberedFiles(filepath.Join(s.dir, cur.Name), ".mem")
	for _, log := range logs {
		err = errors.Join(err, os.Remove(log))
	}
	if err != nil {
		return fmt.Errorf("remove the logs of memtables: %w", err)
	}
	return nil
}

// syncValueLog syncs the file in which Badger has stored large values. It must be called before the
// next write: that may make Badger turn the memtable with the references to them into a table.
//
// Badger writes the large values of a transaction to one file, and may then begin the next one. It
// syncs a file that it completes, but not always the last values in it.
func (d *database) syncValueLog() error {
	if err := ondisk.SyncNewest(d.db.Opts().Dir, ".vlog", 2); err != nil {
		return fmt.Errorf("sync the value log of the state: %w", err)
	}
	return nil
}

const (
	keyFill      = "!fill" // see persist
	persistPause = 20 * time.Millisecond
	persistLimit = time.Minute
)

// persist waits until the tables contain the state after the log entry at index. Badger has no call
// for that which lets others read meanwhile. So persist fills the memtable with values of one key,
// until Badger turns it into a table.
//
// After an error a crash may cost time, but nothing else.
func (s *StateDB) persist(ctx context.Context, d *database, index uint64) error {
	value := make([]byte, min(s.memtableBytes/16, 512<<10)) // less than Badger stores in its value log
	filled := int64(0)
	for began := time.Now(); d.tablesEnd() <= index; {
		if time.Since(began) > persistLimit {
			return fmt.Errorf("the tables of the state do not reach log entry %d in time: %w", index, fs.ErrBusy)
		}
		if filled > s.memtableBytes+int64(len(value)) { // the memtable is being written
			if err := retry.Sleep(ctx, persistPause); err != nil {
				return err
			}
			value = nil
		}
		if live, err := s.fill(d, value); err != nil || !live {
			return err // a database that has replaced d was closed before, which synced it
		}
		filled += int64(len(value))
	}
	return nil
}

// persistSoon is called after a change in several batches. Until the tables contain all of it, a
// crash costs the whole state.
func (s *StateDB) persistSoon() {
	view, err := s.Read()
	if err != nil {
		return // closed
	}
	go func() { // Close waits for it
		defer view.Close()
		if err := view.Persist(context.Background()); err != nil {
			s.logger.Debug("a large change is not in the tables of the state yet", "err", err)
		}
	}()
}

// fill writes a value that nobody reads, unless it is nil. It returns false if d is not the live
// database any more.
//
// The value gets the timestamp after the last entry. So a table with a later timestamp than an entry
// proves that all of that entry is in the tables.
//
// It does nothing while the disk is nearly full. Badger writes through a memory map, and if another
// program takes the last space at this moment, the kernel kills the node.
func (s *StateDB) fill(d *database, value []byte) (live bool, err error) {
	if s.disk.Low() {
		return true, fmt.Errorf("the disk is nearly full: %w", fs.ErrNoSpace)
	}
	if err := s.disk.AdmitOptional(len(value)); err != nil {
		return true, err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	live, at := s.live == d, d.applied.Index+1
	s.mu.Unlock()
	if !live || value == nil {
		return live, nil
	}
	if err := d.log.reserve(int64(len(value)) + ownBytes); err != nil {
		return true, err
	}
	txn := d.db.NewTransactionAt(at, true)
	defer txn.Discard()
	if err := txn.Set([]byte(keyFill), value); err != nil {
		return true, err
	}
	return true, txn.CommitAt(at, nil)
}

// tablesEnd returns the highest timestamp in the tables.
func (d *database) tablesEnd() (last uint64) {
	for _, t := range d.db.Tables() {
		last = max(last, t.MaxVersion)
	}
	return last
}
