package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"

	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/raftmeta/hclogger"
	"dfs/raftmeta/space"
	"dfs/raftmeta/storage/internal/ondisk"
)

// Log is the Raft log and Raft's stable store, for a few values such as the current term and vote.
// It adds to raft-wal a checksum for each entry and value, which is verified at each read, and a
// cache of the newest entries. Raft's goroutines call it.
//
// After the first error the log calls Config.Fail, and refuses all later writes with ErrClosed.
//
// hashicorp/raft panics when it cannot read a committed entry, or cannot store its term. To avoid
// that, the log ends the calling goroutine in these cases (runtime.Goexit), and Config.Fail shuts
// Raft down. It does so only while SetRaftRunning(true) applies: other callers get the error.
type Log struct {
	wal         *wal.WAL
	keys        *keyring.Keys // nil: the entries are not encrypted
	mustCopy    string        // why the log can be read, but must be copied before it is used; usually empty
	syncedIndex *syncedIndex
	cache       *logCache
	fail        func(error) // called once; see Config.Fail
	raftRunning atomic.Bool // see SetRaftRunning
	isLeader    func() bool // see Config.IsLeader
	own         atomic.Pointer[ownWrite]
	restored    atomic.Bool // see Restored

	failOnce sync.Once
	failed   atomic.Bool

	disk         *space.Disk
	faults       fs.Faults
	observeSync  func(time.Duration) // see Config.Synced
	opened       time.Time
	storeBegan   atomic.Int64 // when the current write of entries began, in ns since opened; 0: there is none
	setBegan     atomic.Int64 // the same for the write of a stable value
	bytesWritten atomic.Int64 // since the log was opened
	bytesBefore  atomic.Int64 // in the entries that the log had when it was opened, as far as they are verified
	sizes        logSizes

	// unverified is the last entry that the log had when it was opened and that is not verified yet.
	// Only verify uses it, and then VerifyRest.
	unverified  uint64
	snapshotEnd ondisk.Position // see SetSnapshotEnd
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.StableStore       = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// openFiles is Open for a log that may have to be copied before it is used.
//
// If the process was killed while it wrote entries, they may be in the log, but not synced. From now
// on they count as synced, so openFiles syncs them.
func openFiles(dir string, c *ondisk.Config, verifyFor time.Duration) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	index, synced, err := openSyncedIndex(filepath.Join(dir, "mark"))
	if err != nil {
		return nil, err
	}
	size := cmp.Or(c.SegmentBytes, wal.DefaultSegmentSize)
	files := &segmentFiles{Filer: segment.NewFiler(dir, entryFiles{walfs.New()})}
	w, err := wal.Open(dir, wal.WithLogger(hclogger.New(c.Logger, "wal")), wal.WithSegmentSize(size),
		wal.WithMetaStore(&logMeta{}), wal.WithSegmentFiler(files))
	if errors.Is(err, syscall.ENOSPC) {
		return nil, errors.Join(fmt.Errorf("open the log: %w: %w", err, fs.ErrNoSpace), index.close()) // nothing is damaged
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the log: %w", fs.Unreadable(err)), index.close())
	}
	l := &Log{wal: w, keys: c.Keys, syncedIndex: index, cache: newLogCache(cmp.Or(c.LogCacheBytes, logCacheBytes)),
		fail: c.Fail, disk: c.Disk, faults: c.Faults,
		observeSync: c.Synced, isLeader: c.IsLeader, opened: time.Now()}
	if l.mustCopy = l.whyCopy(files); l.isPlain() {
		l.keys = nil
	}
	if err = ondisk.SyncNewest(dir, ".wal", 1); err == nil {
		err = l.verify(synced, verifyFor)
	}
	if err == nil {
		err = l.checkOrigin()
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// setFailed stops the node because of err, which it returns. With raftPanics, which says that Raft
// would panic at an error, it does not return to Raft.
func (l *Log) setFailed(err error, raftPanics bool) error {
	l.failed.Store(true)
	l.failOnce.Do(func() { l.fail(err) })
	if raftPanics && l.raftRunning.Load() {
		runtime.Goexit()
	}
	return err
}

// IsMonotonic implements raft.MonotonicLogStore: the log must not have gaps.
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) { return l.wal.FirstIndex() }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) {
	if w := l.own.Load(); w != nil {
		return w.entries[len(w.entries)-1].Index, nil
	}
	return l.wal.LastIndex()
}

// Bounds returns the indexes of the first and the last entry, without those that are still being written.
func (l *Log) Bounds() (first, last uint64, err error) {
	if first, err = l.wal.FirstIndex(); err == nil {
		last, err = l.wal.LastIndex()
	}
	return first, last, err
}

// GetLog implements raft.LogStore. It returns raft.ErrLogNotFound if the log has no such entry. A
// damaged entry stops the node.
//
// Of the entry at snapshotEnd it returns only the position. Raft never sends that entry to others,
// because it would first need the position of the entry before, which the log does not have. Only
// entry 1 has none before it.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	if l.getUnsynced(index, entry) || l.cache.get(index, entry) {
		return nil
	}
	err := l.read(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) && index > 1 && index == l.snapshotEnd.Index {
		*entry = raft.Log{Index: index, Term: l.snapshotEnd.Term}
		return nil
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) || errors.Is(err, wal.ErrClosed) {
		return err
	}
	return l.setFailed(err, true)
}

func (l *Log) read(index uint64, entry *raft.Log) error {
	// This must come first: raft-wal still returns deleted entries of a segment that was not
	// removed.
	if err := l.checkExists(index); err != nil {
		return err
	}
	err := l.decode(index, entry)
	if err == nil {
		err = l.faults.At("log.read")
	}
	if err == nil && l.keys != nil {
		return openEntry(l.keys, index, entry)
	}
	if err == nil {
		return decodeEntry(index, entry)
	}
	if gone := l.checkExists(index); gone != nil { // the entry was deleted, or the log closed, meanwhile
		return gone
	}
	return fmt.Errorf("read log entry %d: %w", index, fs.Unreadable(err))
}

// decode reads an entry from raft-wal. It turns panics into errors, because raft-wal's decoder
// panics on some damaged entries.
func (l *Log) decode(index uint64, entry *raft.Log) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decode: %v", p)
		}
	}()
	return l.wal.GetLog(index, entry)
}

// checkExists returns raft.ErrLogNotFound if the log has no entry at index.
func (l *Log) checkExists(index uint64) error {
	first, last, err := l.Bounds()
	if err != nil {
		return err
	}
	if index < first || index > last {
		return raft.ErrLogNotFound
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. When it returns nil, the entries are synced. The exception
// are commands while this node leads; see WaitSynced. Only one goroutine at a time may call it.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	if err := l.faults.At("log.store"); err != nil {
		return l.setFailed(err, false)
	}
	if err := l.WaitSynced(math.MaxUint64); err != nil {
		return err
	}
	if l.mayReturnEarly(entries) {
		l.storeEarly(entries)
		return nil
	}
	return l.store(entries)
}

// entryBytes returns about how much space an entry takes in the log. Without the constant part, a log
// of many small entries would be much longer than BytesWritten says.
func entryBytes(e *raft.Log) int { return len(e.Data) + len(e.Extensions) + 48 }

func (l *Log) store(entries []*raft.Log) error {
	stored := make([]*raft.Log, len(entries))
	size := 0
	for i, e := range entries {
		if l.keys != nil {
			stored[i] = sealEntry(l.keys, e)
		} else {
			stored[i] = encodeEntry(e)
		}
		size += entryBytes(e)
	}
	began := time.Now()
	err := l.timedWrite(&l.storeBegan, func() error {
		if err := l.disk.Admit(size); err != nil {
			return fmt.Errorf("write to the log: %w", err)
		}
		if err := l.wal.StoreLogs(stored); err != nil {
			return fmt.Errorf("write to the log: %w", err)
		}
		return l.syncedIndex.write(entries[len(entries)-1].Index)
	})
	if err != nil {
		return err
	}
	if l.observeSync != nil {
		l.observeSync(time.Since(began))
	}
	l.sizes.add(entries[len(entries)-1].Index, l.bytesWritten.Add(int64(size)))
	l.cache.put(entries)
	return nil
}

// DeleteRange implements raft.LogStore. Raft deletes entries only at the beginning or at the end.
func (l *Log) DeleteRange(from, to uint64) error {
	if err := l.WaitSynced(math.MaxUint64); err != nil {
		return err
	}
	l.cache.remove(from, to)
	first, last, err := l.Bounds()
	if err != nil {
		return err
	}
	return l.timedWrite(&l.storeBegan, func() error {
		if to >= last {
			left := uint64(0)
			if from > first {
				left = min(from-1, last)
			}
			if err := l.syncedIndex.writeSync(left); err != nil {
				return err
			}
		}
		if err := l.wal.DeleteRange(from, to); err != nil {
			return fmt.Errorf("delete log entries %d to %d: %w", from, to, err)
		}
		return nil
	})
}

// Set implements raft.StableStore. When it returns nil, the value is synced.
func (l *Log) Set(key, value []byte) error {
	err := l.timedWrite(&l.setBegan, func() error { return l.wal.Set(key, ondisk.EncodeValue(key, value)) })
	if err != nil && l.failed.Load() && l.raftRunning.Load() {
		runtime.Goexit()
	}
	return err
}

// Get implements raft.StableStore. It returns an empty value if there is none.
func (l *Log) Get(key []byte) ([]byte, error) {
	value, err := l.get(key)
	if err != nil && !errors.Is(err, wal.ErrClosed) {
		return nil, l.setFailed(err, false)
	}
	return value, err
}

func (l *Log) get(key []byte) ([]byte, error) {
	stored, err := l.wal.Get(key)
	if err != nil || len(stored) == 0 {
		return nil, err
	}
	return ondisk.DecodeValue(key, stored)
}

// SetUint64 implements raft.StableStore.
func (l *Log) SetUint64(key []byte, value uint64) error { return l.Set(key, ondisk.BE64(value)) }

// GetUint64 implements raft.StableStore. It returns 0 if there is no value.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	value, err := l.Get(key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	return ondisk.ParseBE64(value)
}

// timedWrite runs fn, which writes to the disk. Meanwhile began holds the time of the call, for
// PendingWrite. An error stops the node.
func (l *Log) timedWrite(began *atomic.Int64, fn func() error) error {
	if l.failed.Load() {
		return fmt.Errorf("the log has failed before: %w", fs.ErrClosed)
	}
	began.Store(int64(time.Since(l.opened)))
	err := l.faults.At("log.write")
	if err == nil {
		err = fn()
	}
	began.Store(0)
	if err != nil && !errors.Is(err, wal.ErrClosed) {
		return l.setFailed(err, false)
	}
	return err
}

// SetRaftRunning must be called with true when Raft has started, and with false before anything
// else uses the log. See Log.
func (l *Log) SetRaftRunning(running bool) { l.raftRunning.Store(running) }

// BytesWritten returns how many bytes of entries the log had when it was opened, as far as they are
// verified, and how many were written since, in one number. Deleted entries are not subtracted.
func (l *Log) BytesWritten() int64 { return l.bytesBefore.Load() + l.bytesWritten.Load() }

// BytesAtOpen returns the first part of BytesWritten.
func (l *Log) BytesAtOpen() int64 { return l.bytesBefore.Load() }

// BytesAfter returns about how many bytes the entries after index have.
func (l *Log) BytesAfter(index uint64) int64 { return l.sizes.bytesAfter(index, l.bytesWritten.Load()) }

// PendingWrite returns how long the current write has been running, or 0 if there is none. A long
// time means that the disk hangs.
func (l *Log) PendingWrite() time.Duration {
	longest := time.Duration(0)
	for _, began := range []*atomic.Int64{&l.storeBegan, &l.setBegan} {
		if at := began.Load(); at != 0 {
			longest = max(longest, time.Since(l.opened)-time.Duration(at))
		}
	}
	return longest
}

// Close closes the log. Raft must have stopped.
func (l *Log) Close() error {
	_ = l.WaitSynced(math.MaxUint64) // Config.Fail got the error
	l.awaitSegment()                 // otherwise the next start would have to copy the log
	return errors.Join(l.wal.Close(), l.syncedIndex.close())
}

// ChangesState reports whether the state after the entry at to may differ from that after the entry at
// from: there is a command in between, or the log does not have all of these entries.
func (l *Log) ChangesState(from, to uint64) bool {
	for i := from + 1; i <= to; i++ {
		var entry raft.Log
		if err := l.read(i, &entry); err != nil || entry.Type == raft.LogCommand {
			return true
		}
	}
	return false
}

// SetSnapshotEnd tells the log the last entry in the newest snapshot, if the log begins after that
// entry. It must be called before Raft starts. See GetLog.
func (l *Log) SetSnapshotEnd(p ondisk.Position) { l.snapshotEnd = p }
