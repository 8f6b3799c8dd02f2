package storage

import (
	"bytes"

	badger "github.com/dgraph-io/badger/v4"
)

const (
	// stepsPerSeek is about how many steps of an iterator take as long as one seek.
	stepsPerSeek = 4
	// deletedRunMin is how many deleted keys in a row are worth remembering.
	deletedRunMin = 16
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
}

// newCursor returns a cursor for the keys with a prefix. The prefix lets Badger leave out most tables.
func newCursor(txn *badger.Txn, prefix []byte, deleted *deletedRanges) *cursor {
	o := badger.DefaultIteratorOptions
	o.PrefetchValues = false // almost all values are stored in the tree, beside their keys
	o.AllVersions = true
	o.Prefix = prefix
	return &cursor{it: txn.NewIterator(o), prefix: prefix, at: txn.ReadTs(), deleted: deleted}
}

// skipKey moves to the newest version of the next key, which may be deleted.
func (c *cursor) skipKey() {
	c.key = append(c.key[:0], c.it.Item().Key()...)
	for range stepsPerSeek {
		c.steps++
		if c.it.Next(); !c.it.Valid() || !bytes.Equal(c.it.Item().Key(), c.key) {
			return
		}
	}
	c.it.Seek(keyAfter(c.key))
}

// skipDeleted moves on until it finds an existing key, and reports whether there is one before end.
func (c *cursor) skipDeleted(end []byte) bool {
	skipped, run := deletedRange{since: c.at}, 0
	for ; c.isBefore(end) && c.it.Item().IsDeletedOrExpired(); run++ {
		if run == 0 {
			skipped.from = c.it.Item().KeyCopy(nil)
		}
		if skipped.to = c.knownDeleted(); skipped.to != nil {
			c.it.Seek(skipped.to)
			continue
		}
		c.skipKey()
		skipped.to = keyAfter(c.key)
	}
	if run >= deletedRunMin && c.deleted != nil {
		c.deleted.add(skipped)
	}
	return c.isBefore(end)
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
