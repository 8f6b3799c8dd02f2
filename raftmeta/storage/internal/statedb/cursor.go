package statedb

import (
	"bytes"
	"cmp"
	"math"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs/tables"
)

const (
	// stepsPerSeek is about how many steps of an iterator take as long as one seek.
	stepsPerSeek = 4
	// deletedRunMin is how many deleted keys in a row are worth remembering.
	deletedRunMin = 16
	// deletedRunStep is after how many deleted keys a long run is remembered as far as it is known.
	// If the scan waited for the run's end, so many keys could be written meanwhile that the range
	// would be discarded.
	deletedRunStep = 4096
	// prefetchesMax is how often a cursor prefetches single pages. A longer scan leaves it to the
	// kernel to read ahead.
	prefetchesMax = 16
)

// cursor finds the existing keys in a range. Only one goroutine may use it.
//
// It asks Badger for all versions of the keys, and skips the old and deleted ones itself. Badger
// would read each of them, also beyond the end of the range. So a file would become slower each time
// that a program overwrites it.
type cursor struct {
	it      *badger.Iterator
	prefix  []byte         // of all keys that the iterator can find
	at      uint64         // index of the log entry whose state it reads
	deleted *deletedRanges // nil: the cursor looks at each deleted key
	key     []byte         // the key that skipKey has skipped last
	steps   int            // how many entries of Badger it has read; for tests

	prefetches int // since the scan began
	unread     int // bytes that it can pass until the next prefetch

	check *readCheck
	from  []byte // the key of the last seek; nil: the way from there is verified
	err   error  // of the first verification that has failed
}

// newCursor returns a cursor for the keys with a prefix. The prefix lets Badger leave out most tables.
func newCursor(check *readCheck, txn *badger.Txn, prefix []byte, deleted *deletedRanges) *cursor {
	return &cursor{it: txn.NewIterator(cursorOptions(prefix)), prefix: prefix, at: txn.ReadTs(), deleted: deleted, check: check}
}

func cursorOptions(prefix []byte) badger.IteratorOptions {
	o := badger.DefaultIteratorOptions
	o.PrefetchValues = false // almost all values are stored in the tree, beside their keys
	o.AllVersions = true
	o.Prefix = prefix
	return o
}

// seek moves to the first key at or after key, which it keeps. The caller must call finish in the
// end.
func (c *cursor) seek(key []byte) {
	c.verify(nil)
	c.from = key
	c.prefetch(key)
	c.it.Seek(key)
}

func (c *cursor) prefetch(key []byte) {
	if c.prefetches < prefetchesMax && c.check != nil {
		c.check.guard.PrefetchSeek(key, c.prefix)
		c.prefetches++
	}
	c.unread = tables.PrefetchBytes
}

// verify checks that the cursor has missed nothing since the last seek, up to its position. end
// counts instead if the cursor has gone beyond it, or has no position. It may be nil if there is a
// position.
func (c *cursor) verify(end []byte) {
	if c.from == nil || c.err != nil {
		return
	}
	if end == nil || c.isBefore(end) {
		item := c.it.Item()
		c.err = c.check.scanned(c.from, c.at, item.Key(), item.Version())
	} else {
		c.err = c.check.scanned(c.from, c.at, end, math.MaxUint64)
	}
}

// finish ends a scan of the keys before end, and returns its error. panicked and err are its result
// so far.
func (c *cursor) finish(panicked any, err error, end []byte) error {
	if panicked != nil && c.err == nil { // the position is unknown, and Badger reads ahead, also beyond end
		c.err = c.check.scanned(c.from, c.at, []byte{prefixState + 1}, math.MaxUint64)
	}
	if panicked != nil && c.err == nil {
		panic(panicked) // damage does not explain it
	}
	c.verify(end)
	err, c.from, c.err, c.prefetches = cmp.Or(c.err, err), nil, nil, 0
	return err
}

// skipKey moves to the newest version of the next key, which may be deleted.
func (c *cursor) skipKey() {
	c.key = append(c.key[:0], c.it.Item().Key()...)
	for range stepsPerSeek {
		c.steps++
		c.unread -= len(c.key) + int(c.it.Item().ValueSize())
		if c.unread < 0 {
			c.prefetch(c.key)
		}
		if c.it.Next(); !c.it.Valid() || !bytes.Equal(c.it.Item().Key(), c.key) {
			return
		}
	}
	c.seek(keyAfter(c.key))
}

// skipDeleted moves on until it finds an existing key, and reports whether there is one before end.
func (c *cursor) skipDeleted(end []byte) bool {
	skipped := deletedRange{since: c.at}
	for c.isBefore(end) && c.it.Item().IsDeletedOrExpired() {
		if skipped.from == nil {
			skipped.from = c.it.Item().KeyCopy(nil)
		}
		if skipped.to = c.knownDeleted(); skipped.to != nil {
			c.seek(skipped.to)
		} else {
			c.skipKey()
			skipped.to = keyAfter(c.key)
		}
		skipped.steps++
		if skipped.steps == deletedRunStep && c.isBefore(end) {
			c.seek(skipped.to) // so that each block is verified only once
			c.remember(skipped, end)
			skipped.steps = 0
		}
	}
	if skipped.steps >= deletedRunMin {
		c.remember(skipped, end)
	}
	return c.isBefore(end)
}

// remember lets later scans jump over deleted keys.
func (c *cursor) remember(skipped deletedRange, end []byte) {
	if c.deleted == nil {
		return
	}
	if c.verify(end); c.err == nil { // other readers rely on it at once
		c.deleted.add(skipped)
	}
}

func (c *cursor) isBefore(end []byte) bool {
	return c.it.Valid() && bytes.Compare(c.it.Item().Key(), end) < 0
}

// knownDeleted returns up to where the keys from the present one on are deleted; nil: unknown.
func (c *cursor) knownDeleted() []byte {
	if c.deleted == nil {
		return nil
	}
	return c.deleted.end(c.it.Item().Key(), c.at)
}
