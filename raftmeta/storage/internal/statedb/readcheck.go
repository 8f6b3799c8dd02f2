package statedb

import (
	"errors"
	"fmt"
	"runtime/debug"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/fs/tables"
)

// readCheck makes a read fail that has met a damaged block. Badger would behave as if the block had
// no keys. A nil readCheck checks nothing.
type readCheck struct {
	guard     *tables.Guard
	onCorrupt func(error)
}

func (c *readCheck) close() error {
	if c == nil {
		return nil
	}
	return c.guard.Close()
}

// get is txn.Get, but returns nil if the key does not exist.
func (c *readCheck) get(txn *badger.Txn, key []byte) (item *badger.Item, err error) {
	if c != nil {
		defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a bad sector in a mapped table
		defer func() { err = c.after(recover(), err, c.guard.Key(key, txn.ReadTs())) }()
		c.guard.PrefetchKey(key, txn.ReadTs())
	}
	if item, err = txn.Get(key); errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	return item, err
}

// scanned must be called after an iterator has gone from one key and timestamp to another.
func (c *readCheck) scanned(from []byte, fromTs uint64, to []byte, toTs uint64) error {
	if c == nil {
		return nil
	}
	return c.after(nil, nil, c.guard.Range(from, fromTs, to, toTs))
}

// after returns the error of a read, given the Guard's verdict. Badger panics if the lengths in a
// block are damaged. The panic goes on if damage does not explain it.
func (c *readCheck) after(panicked any, err, verdict error) error {
	if errors.Is(verdict, fs.ErrCorrupt) {
		c.onCorrupt(verdict)
	} else if panicked != nil {
		panic(panicked)
	}
	if verdict != nil {
		return fmt.Errorf("read the state: %w", verdict)
	}
	return err
}
