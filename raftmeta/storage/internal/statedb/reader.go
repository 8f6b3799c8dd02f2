package statedb

import (
	"bytes"
	"runtime/debug"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

// prefixState is put before each key of the state machine, so that no such key equals keyApplied.
const prefixState = 's'

// keyApplied is the key of the database's Checkpoint. Each batch updates it together with the
// changes.
const keyApplied = "!applied"

// stateKey returns the Badger key of a key of the state machine.
func stateKey(key []byte) []byte {
	return append(append(make([]byte, 0, 1+len(key)), prefixState), key...)
}

// txnReader reads the state in a Badger transaction. It returns ErrCorrupt for a value that does
// not match its checksum, after it has called onCorrupt. Only one goroutine may use it.
type txnReader struct {
	txn       *badger.Txn
	check     *readCheck
	recent    *recentValues
	empty     *emptyRanges
	ahead     readAhead
	deleted   *deletedRanges // may be nil
	spare     *cursor        // of the last Scan; may be nil
	onCorrupt func(error)
	checksum  *StateChecksum // if set, Scan adds all that it finds
}

var _ state.Reader = (*txnReader)(nil)

// Get implements state.Reader.
func (r *txnReader) Get(key []byte) ([]byte, error) {
	k := stateKey(key)
	stored, ok := r.recent.get(k, r.txn.ReadTs())
	if !ok {
		if r.empty.contain(k) {
			return nil, nil
		}
		var err error
		if stored, err = r.ahead.get(k); err != nil {
			return nil, err
		}
		if stored == nil {
			r.empty.missed(k)
		}
		r.recent.read(k, stored, r.txn.ReadTs())
	}
	if stored == nil {
		return nil, nil
	}
	value, err := ondisk.DecodeValue(k, stored)
	if err != nil {
		r.onCorrupt(err)
	}
	return value, err
}

// getValue returns a copy of the value of a Badger key, or nil if the key does not exist.
func getValue(check *readCheck, txn *badger.Txn, key []byte) ([]byte, error) {
	stored, err := getStored(check, txn, key)
	if stored == nil || err != nil {
		return nil, err
	}
	return ondisk.DecodeValue(key, stored)
}

// getStored is getValue without verifying and removing the checksum.
func getStored(check *readCheck, txn *badger.Txn, key []byte) ([]byte, error) {
	item, err := check.get(txn, key)
	if item == nil || err != nil {
		return nil, err
	}
	return item.ValueCopy(nil) // never nil
}

// Scan implements state.Reader. After an error, fn may have missed keys or got old values.
func (r *txnReader) Scan(from, to []byte, fn func(key, value []byte) bool) (err error) {
	begin, end := stateKey(from), stateKey(to)
	c := r.takeCursor(commonPrefix(begin, end))
	defer r.keepCursor(c)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a bad sector in a mapped table
	defer func() { err = c.finish(recover(), err, end) }()
	for c.seek(begin); c.skipDeleted(end); c.skipKey() {
		if more, err := r.visit(c.it.Item(), fn); err != nil || !more {
			return err
		}
	}
	return nil
}

// visit calls the function of a scan with a verified value.
func (r *txnReader) visit(item *badger.Item, fn func(key, value []byte) bool) (more bool, err error) {
	err = item.Value(func(stored []byte) error {
		value, err := ondisk.DecodeValue(item.Key(), stored)
		if err != nil {
			r.onCorrupt(err)
			return err
		}
		if r.checksum != nil {
			r.checksum.add(ondisk.ChecksumIn(stored))
		}
		more = fn(item.Key()[1:], value)
		return nil
	})
	return more, err
}

// inodePrefixLen is the length of prefixState, a kind of key and an inode number. A cursor with
// a shorter prefix than it needs, and than this, would search too many tables.
const inodePrefixLen = 10

// takeCursor returns a cursor for the keys with a prefix. It uses the last one again if it can,
// because a transaction often scans the extents of one file many times.
func (r *txnReader) takeCursor(prefix []byte) *cursor {
	c := r.spare
	if c == nil || !bytes.HasPrefix(prefix, c.prefix) || len(c.prefix) < min(len(prefix), inodePrefixLen) {
		return newCursor(r.check, r.txn, prefix, r.deleted)
	}
	r.spare = nil
	return c
}

// keepCursor keeps c for the next Scan, and closes the cursor that was kept before.
func (r *txnReader) keepCursor(c *cursor) {
	if r.spare != nil {
		r.spare.it.Close()
	}
	r.spare = c
}

// close must be called before the Badger transaction ends.
func (r *txnReader) close() { r.keepCursor(nil) }

func commonPrefix(a, b []byte) []byte {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}
