package statedb

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

// StateDB is the state of the metadata on disk: a Badger database, and the file CURRENT that names
// it. It is a cache: it can always be rebuilt from the newest snapshot and the log.
//
// One goroutine writes, the one that applies the log. Any goroutine may read at the same time: Read
// returns a ReadView, which later writes do not change. Install and Compact replace the whole
// database by another one.
//
// The locks are taken in the order writing, currentMu, mu. creating is never held with another one.
type StateDB struct {
	dir           string
	memtableBytes int64
	key           []byte // encrypts the databases; nil: they are not encrypted
	disk          *space.Disk
	logger        *slog.Logger
	faults        fs.Faults
	fail          func(error) // see Config.Fail

	writing  sync.Mutex // held while the live database is written or replaced
	creating sync.Mutex // held while a new database gets a name and is created

	currentMu   sync.Mutex // held while CURRENT is written
	currentName string     // the database that CURRENT names; guarded by currentMu

	unverified bool // the tables were only verified in part when the state was opened

	size    atomic.Int64              // see Size
	changes atomic.Uint64             // see KeysChanged
	reading atomic.Pointer[time.Time] // see PendingRead

	mu   sync.Mutex // held briefly, never during I/O
	live *database  // nil after Close; guarded by mu

	replaced sync.WaitGroup // waits until replaced databases are closed
}

// Open opens the state in dir. If there is none, or only one that cannot be trusted, it
// creates an empty one. fresh says that the state is empty. It verifies the tables for about as long as
// verifyFor says; Scrub verifies the rest. The caller keeps other processes out of dir.
func Open(dir string, c *ondisk.Config, verifyFor time.Duration) (s *StateDB, fresh bool, err error) {
	s = &StateDB{dir: dir, memtableBytes: c.MemtableBytes, disk: c.Disk, logger: c.Logger, faults: c.Faults, fail: c.Fail}
	if c.Keys != nil {
		if s.key, err = c.Keys.Derive("state"); err != nil {
			return nil, false, err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, false, err
	}
	cur, err := readCurrent(dir)
	if err != nil {
		return nil, false, err
	}
	if cur != nil {
		s.live, err = s.reopen(cur, s.timeToVerify(verifyFor))
		// A new state avoids bad sectors, and may need less space. Other limits would stop it, too.
		if e := fs.AsSystemError(err); e != nil && e.Errno != syscall.EIO && e.Errno != syscall.ENOSPC {
			return nil, false, e
		}
		if err != nil {
			s.logger.Warn("the state is incomplete, damaged, or was written before encryption was switched on: "+
				"it is rebuilt from the snapshot and the log", "phase", cur.Phase, "err", err)
		}
	}
	if s.live == nil {
		if s.live, err = s.createDB(); err != nil {
			return nil, false, err
		}
	}
	s.size.Store(s.live.size)
	s.unverified = s.live.unverified
	if err := s.writeCurrent(s.live, phaseOpen); err != nil {
		return nil, false, errors.Join(err, s.live.close())
	}
	err = s.removeOthers(s.live.name)
	if s.unverified {
		s.markVerifying()
	}
	return s, s.live.applied.Index == 0, err
}

// Applied returns the index of the last log entry whose changes are in the state.
func (s *StateDB) Applied() uint64 { return s.Checkpoint().Index }

// Checkpoint returns the position of the last write and the checksum of the state after it. It is
// zero for an empty state, and after Close.
func (s *StateDB) Checkpoint() Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.live == nil {
		return Checkpoint{}
	}
	return s.live.applied
}

// LastWrite returns the position of the last write, and the members at that time; nil: unknown.
func (s *StateDB) LastWrite() (Position, *Members) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live.applied.Position, s.live.members.Load()
}

// writeBytesMax is the most that WriteBytes returns.
const writeBytesMax = 4 << 20

// WriteBytes returns how many bytes of keys and values should be passed to one Write. So many
// surely fit into one batch.
func (s *StateDB) WriteBytes() int { return int(min(writeBytesMax, s.memtableBytes/16)) }

// Size returns the size of all keys and values in bytes. If an older version of dfs has written the
// state, it is an estimate until the next ReadView.Dump. DiskUsage returns the size of the files.
func (s *StateDB) Size() int64 { return s.size.Load() }

// KeysChanged returns how many keys were written or deleted since the state was opened. The time to
// apply log entries is about proportional to that.
func (s *StateDB) KeysChanged() uint64 { return s.changes.Load() }

// SetSize sets the estimate that Size returns for a state that an older version of dfs has written.
func (s *StateDB) SetSize(bytes int64) { s.size.Store(bytes) }

// Write writes the changes in o, which come from log entries up to the position at. Readers and a
// restarted node see either all of the changes or none. Only one goroutine may call Write. members
// are those at that position, or later ones; nil: they are unknown.
//
// The changes are not synced. After a crash the last ones are missing, and must be repeated from the
// log. ErrNoSpace: the disk is full. ErrCorrupt: the state is damaged, and Config.Fail was
// called.
func (s *StateDB) Write(o *state.Overlay, at Position, members *Members) error {
	if err := s.disk.Admit(writeBytesMax); err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	d := s.live
	s.mu.Unlock()
	if d == nil {
		return fmt.Errorf("the state is closed: %w", fs.ErrClosed)
	}
	w := s.newBatch(d, at, members)
	before := w.size
	defer w.discard()
	if err := o.Flush(w); err != nil {
		if errors.Is(err, fs.ErrCorrupt) {
			s.markDamaged(d, err)
		}
		return fmt.Errorf("write the state: %w", err)
	}
	if err := w.commit(); err != nil {
		return fmt.Errorf("commit the state at index %d: %w", at.Index, err)
	}
	if w.torn {
		if err := s.writeCurrent(d, phaseOpen); err != nil {
			return err
		}
	}
	s.size.Add(w.size - before)
	s.changes.Add(w.keys)
	s.publish(d, w.to)
	if w.torn {
		s.persistSoon()
	}
	return nil
}

// newBatch begins a write of changes up to the position at. If they need several batches,
// CURRENT says so until the last one is committed. d.applied is read without holding mu, because it
// is only changed by this goroutine.
func (s *StateDB) newBatch(d *database, at Position, members *Members) *batchWriter {
	return newBatchWriter(d, d.applied, at, s.size.Load(), members, func() error {
		d.needed.Store(at.Index + 1)
		return s.writeCurrent(d, phaseTorn)
	})
}

// publish lets new readers see the state at a checkpoint. It allows Badger to remove the older
// versions of keys that no reader needs any more.
func (s *StateDB) publish(d *database, at Checkpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.applied = at
	oldest := at.Index
	for ts := range d.readers {
		oldest = min(oldest, ts)
	}
	d.db.SetDiscardTs(oldest)
}

// replace makes next, which is completely written, the live database. After a crash the node has
// either the old one or next. writing is held.
//
// The old database is closed and removed after its last reader has finished. replace does not wait
// for that, because a reader may wait for Raft's main goroutine, which may be waiting for replace.
func (s *StateDB) replace(next *database) error {
	if err := next.close(); err != nil {
		return fmt.Errorf("close the new state: %w", err)
	}
	if next.damaged.Load() { // Config.Fail knows
		return fmt.Errorf("the new state %s was not written without errors: %w", next.name, fs.ErrUnavailable)
	}
	// Open it before CURRENT is written, because that finds the entry that the tables must reach.
	opened, err := s.openDB(next.name, 0) // Scrub verifies what was just written; now Write waits
	if err != nil {
		return err
	}
	if err := s.writeCurrent(opened, phaseOpen); err != nil {
		return errors.Join(err, opened.close())
	}
	s.size.Store(next.size)
	s.mu.Lock()
	old := s.live
	s.live = opened
	s.unref(old)
	s.mu.Unlock()
	s.replaced.Go(func() { s.closeReplaced(old) })
	return nil
}

func (s *StateDB) closeReplaced(old *database) {
	<-old.unused
	if err := s.discard(old); err != nil {
		s.logger.Warn("cannot remove the replaced state; the next start will do so", "name", old.name, "err", err)
	}
}

// Close waits for all readers and closes the database. When it returns nil the state is synced,
// unless the disk is full.
func (s *StateDB) Close() error {
	s.mu.Lock()
	d := s.live
	s.live = nil
	if d != nil {
		s.unref(d)
	}
	s.mu.Unlock()
	if d == nil {
		return nil
	}
	<-d.unused
	s.replaced.Wait()
	s.unmarkVerifying()
	if err := s.disk.Admit(0); err != nil {
		s.logger.Warn("the disk is full: the state is not closed, because closing writes to the disk", "err", err)
		return nil
	}
	if err := d.close(); err != nil {
		return fmt.Errorf("close the state: %w", err)
	}
	return s.writeCurrent(d, phaseClosed)
}
