package badgerstore

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs/durable"
)

// flush makes Badger find out which bytes in the value log are garbage. Badger counts a value as
// garbage only when a compaction drops the record that pointed to it. Our records are few and
// small, so without flush the memtables would hardly ever fill up, and Badger would hardly ever
// compact.
//
// Badger has no function to flush, but dropping a key prefix flushes and compacts. So flush writes
// the lowest and the highest possible key, and drops both. Badger writes the memtable to level 0 of
// the tree, and merges level 0, which now spans all keys, with all levels below.
//
// flush runs in the writer, between batches, because Badger refuses writes meanwhile. A compaction
// drops what it cannot read. So flush verifies the tables before, and counts the index records
// after.
func (c *reclaimer) flush() error {
	if err := c.store.cfg.Shared.Admit(memTableBytes); err != nil {
		return err
	}
	if err := c.store.verifyTables(); err != nil {
		return err
	}
	err := c.store.db.Update(func(txn *badger.Txn) error {
		if err := txn.Set([]byte{lowPrefix}, nil); err != nil {
			return err
		}
		return txn.Set([]byte{highPrefix}, nil)
	})
	if err == nil {
		c.awaitEndedReads()
		err = c.store.db.DropPrefix([]byte{lowPrefix}, []byte{highPrefix})
	}
	if err == nil {
		err = c.store.db.Flatten(1) // merges the middle levels that a large tree has
	}
	if err == nil {
		err = c.store.failure.get()
	}
	if err != nil {
		c.store.failure.set(err)
		return err
	}
	if err := c.store.verifyCount(); err != nil {
		return err
	}
	return c.syncDiscards()
}

// badgerMarkQueue is the capacity of the queue in which Badger notes that a transaction has begun or
// ended (y.WaterMark).
const badgerMarkQueue = 100

// awaitEndedReads waits until Badger has processed the end of every finished transaction. Before
// that, a compaction keeps the deleted records that such a transaction could read, and counts no
// garbage. Badger has no function to wait for its queue. So this function runs empty transactions,
// which add more entries than the queue holds, and thereby push the older entries through.
func (c *reclaimer) awaitEndedReads() {
	for range badgerMarkQueue {
		c.store.db.NewTransaction(false).Discard()
	}
}

const discardFile = "DISCARD"

// syncDiscards syncs Badger's counts of garbage. Badger does not do that itself. After a power cut
// the lost counts would never come back, and that garbage would never be collected.
func (c *reclaimer) syncDiscards() error {
	if err := durable.SyncFile(filepath.Join(c.store.space.dir, discardFile)); err != nil {
		return fmt.Errorf("sync the discard counts: %w", err)
	}
	return nil
}

// gcBlocked reports whether the value log has more garbage than files with a share just below
// garbageShareBusy can have. Badger looks only at the file with the most garbage. If that is the active
// file, which it cannot rewrite, it never rewrites the others.
// On a nearly full disk, gcBlocked uses the smaller garbageShareLow, and allows less garbage in
// the active file.
func (c *reclaimer) gcBlocked() bool {
	if c.lowOnSpace() {
		return c.garbage() > int64(garbageShareLow*float64(c.store.counts.bytes.Load()))+c.store.cfg.ValueLogFileBytes/8
	}
	return c.garbage() > c.store.counts.bytes.Load()+2*c.store.cfg.ValueLogFileBytes
}

// rotate makes Badger start a new value-log file, by filling the active one with garbage. The
// reserve has room for that.
func (c *reclaimer) rotate(ctx context.Context) error {
	return c.store.submit(ctx, &job{exclusive: func() error {
		if err := c.store.cfg.Shared.Admit(int(c.store.cfg.ValueLogFileBytes)); err != nil {
			return err
		}
		active, err := newestLog(c.store.space.dir)
		if err != nil {
			return err
		}
		filler := make([]byte, 4<<20)
		for written := int64(0); written <= c.store.cfg.ValueLogFileBytes; written += int64(len(filler)) {
			err := c.store.db.Update(func(txn *badger.Txn) error { return txn.Set([]byte{highPrefix}, filler) })
			if err != nil {
				c.store.failure.set(err)
				return fmt.Errorf("fill the active value-log file: %w", err)
			}
			if now, err := newestLog(c.store.space.dir); err != nil || now != active {
				return err
			}
		}
		return nil
	}})
}
