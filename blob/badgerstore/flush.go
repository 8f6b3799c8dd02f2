package badgerstore

import (
	"fmt"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs/durable"
)

// flush makes Badger find out which bytes in the value log are garbage. Badger counts a value as
// garbage only when a compaction drops the record that pointed to it. Our records are few and
// small, so without flush the memtables would hardly ever fill up, and Badger would hardly ever
// compact.
func (s *Store) flush() error {
	if err := s.cfg.Shared.Admit(memTableBytes); err != nil {
		return err
	}
	return s.merge(func() error {
		if unmerged, _ := s.indexBytes(); unmerged > memTableBytes { // the writer would wait for all of them
			if err := s.flatten(); err != nil {
				return err
			}
		}
		return s.submit(s.ctx, &job{exclusive: s.flushMemtable})
	})
}

// flushMemtable runs in the writer, because Badger refuses writes meanwhile. Badger has no function to
// flush, but dropping a key prefix does. So flushMemtable writes the lowest and the highest possible key,
// and drops both. Badger writes the memtable to level 0 of the tree, and merges that into a small level.
func (s *Store) flushMemtable() error {
	err := s.db.Update(func(txn *badger.Txn) error {
		if err := txn.Set([]byte{lowPrefix}, nil); err != nil {
			return err
		}
		return txn.Set([]byte{highPrefix}, nil)
	})
	if err == nil {
		s.awaitEndedReads()
		err = s.db.DropPrefix([]byte{lowPrefix}, []byte{highPrefix})
	}
	if err != nil {
		s.failure.set(err)
	}
	return s.failure.get()
}

// badgerMarkQueue is the capacity of the queue in which Badger notes that a transaction has begun or
// ended (y.WaterMark).
const badgerMarkQueue = 100

// awaitEndedReads waits until Badger has processed the end of every finished transaction. Before
// that, a compaction keeps the deleted records that such a transaction could read, and counts no
// garbage. Badger has no function to wait for its queue. So this function runs empty transactions,
// which add more entries than the queue holds, and thereby push the older entries through.
func (s *Store) awaitEndedReads() {
	for range badgerMarkQueue {
		s.db.NewTransaction(false).Discard()
	}
}

// syncDiscards syncs Badger's counts of garbage. Badger does not do that itself. After a power cut
// the lost counts would never come back, and that garbage would never be collected.
func (s *Store) syncDiscards() error {
	if err := durable.SyncFile(filepath.Join(s.space.dir, discardFile)); err != nil {
		return fmt.Errorf("sync the discard counts: %w", err)
	}
	return nil
}
