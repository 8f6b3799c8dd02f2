package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	_ "unsafe" // for go:linkname

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// prefixState is put before each key of the state machine, so that no such key equals keyApplied.
const prefixState = 's'

// keyApplied is the key of the database's Checkpoint. Each batch updates it together with the
// changes.
const keyApplied = "!applied"

// stateKey returns the Badger key of a key of the state machine.
// It has capacity for a timestamp.
func stateKey(key []byte) []byte {
	return append(append(make([]byte, 0, 1+len(key)+timestampSize), prefixState), key...)
}

// txnReader reads the state in a Badger transaction. It returns ErrCorrupt for a value that does
// not match its checksum, after it has called onCorrupt. Only one goroutine may use it.
type txnReader struct {
	txn       *badger.Txn
	check     *readCheck
	recent    *recentValues
	empty     *emptyRanges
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
		if stored, err = getStored(r.check, r.txn, k); err != nil {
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
	value, err := decodeValue(k, stored)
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
	return decodeValue(key, stored)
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
	defer func() { err = c.finish(recover(), err, end) }()
	for c.seek(begin); c.skipDeleted(end); c.skipKey() {
		item, more := c.it.Item(), true
		err := item.Value(func(stored []byte) error {
			value, err := decodeValue(item.Key(), stored)
			if err != nil {
				r.onCorrupt(err)
				return err
			}
			if r.checksum != nil {
				r.checksum.add(checksumIn(stored))
			}
			more = fn(item.Key()[1:], value)
			return nil
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// takeCursor returns a cursor for the keys with a prefix. It uses the last one again if it can,
// because a transaction often scans the extents of one file many times.
func (r *txnReader) takeCursor(prefix []byte) *cursor {
	c := r.spare
	if c == nil || !bytes.Equal(c.prefix, prefix) {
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

// batchWriter writes a set of changes at one commit timestamp and updates the checksum of the
// state. Each key may be written only once.
//
// It does not use Badger's transactions for writing. They would pass the keys to the memtable in
// random order, and it finds the places of sorted keys much faster. Badger writes a batch as a whole,
// like a transaction.
//
// Usually all changes fit into one batch. If they do not, they are written in several. Before it
// commits the first of these, batchWriter calls split: until the last one is committed, the database
// holds only a part of the changes.
type batchWriter struct {
	d     *database
	old   *badger.Txn // reads the state before the changes
	empty emptyRanges // in that state
	to    Checkpoint  // after the changes
	batch []*badger.Entry
	bytes int64 // in the batch, as Badger counts them
	split func() error
	torn  bool  // split was called
	large bool  // the batch has a value that Badger stores in its value log
	size  int64 // bytes of all keys and values

	members *Members // after the changes; nil: unknown
}

// newBatchWriter begins changes that lead from one position to another. size is that of all keys and
// values before. members are those after the changes.
func newBatchWriter(d *database, from Checkpoint, to Position, size int64, members *Members, split func() error) *batchWriter {
	d.recent.begin(to.Index)
	old := d.db.NewTransactionAt(from.Index, false)
	return &batchWriter{d: d, old: old, empty: emptyRanges{txn: old, check: d.check}, to: Checkpoint{to, from.StateChecksum},
		size: size, members: members, split: split}
}

// Set writes a key of the state.
func (w *batchWriter) Set(key, value []byte) error {
	k := stateKey(key)
	stored := encodeValue(k, value)
	if err := w.subtractOld(k, stored); err != nil {
		return err
	}
	w.d.deleted.store(k, w.to.Index)
	w.to.add(checksumIn(stored))
	w.size += int64(len(k) + len(stored))
	return w.add(&badger.Entry{Key: k, Value: stored})
}

// Delete removes a key of the state.
func (w *batchWriter) Delete(key []byte) error {
	k := stateKey(key)
	if err := w.subtractOld(k, nil); err != nil {
		return err
	}
	return w.add(&badger.Entry{Key: k, Value: deleted, ExpiresAt: longAgo})
}

// subtractOld removes the previous value of a key, if it has one, from the checksum and the size.
// stored is the new value, or nil if the key is deleted.
func (w *batchWriter) subtractOld(key, stored []byte) error {
	subtract := func(stored []byte) error {
		_, err := decodeValue(key, stored)
		if err == nil {
			w.to.remove(checksumIn(stored))
			w.size -= int64(len(key) + len(stored))
		}
		return err
	}
	if old, ok := w.d.recent.replace(key, stored, w.old.ReadTs()); ok {
		if old == nil {
			return nil
		}
		return subtract(old)
	}
	if w.empty.contain(key) {
		return nil
	}
	item, err := w.d.check.get(w.old, key)
	if err != nil {
		return err
	}
	if item == nil {
		w.empty.missed(key)
		return nil
	}
	return item.Value(subtract)
}

// add adds an entry to the batch. If there is no space in it, add commits it first, and begins
// another one.
func (w *batchWriter) add(e *badger.Entry) error {
	if len(e.Key) > keyLenMax || int64(len(e.Value)) > w.d.db.Opts().ValueLogFileSize {
		return fmt.Errorf("a key of %d bytes with %d bytes: %w", len(e.Key), len(e.Value), fs.ErrTooLarge)
	}
	const metas, pointer = 2, 12 // bytes
	n, large := int64(len(e.Key)+timestampSize+len(e.Value)+metas), int64(len(e.Value)) >= w.d.db.Opts().ValueThreshold
	if large {
		n = int64(len(e.Key) + timestampSize + pointer + metas)
	}
	if int64(len(w.batch)+1) >= w.d.db.MaxBatchCount() || w.bytes+n >= w.d.db.MaxBatchSize() {
		if !w.torn {
			if err := w.split(); err != nil {
				return err
			}
			w.torn = true
		}
		if err := w.commitBatch(); err != nil {
			return err
		}
	}
	e.Key = binary.BigEndian.AppendUint64(e.Key, math.MaxUint64-w.to.Index) // like Badger's y.KeyWithTs
	w.batch, w.bytes, w.large = append(w.batch, e), w.bytes+n, w.large || large
	return nil
}

// commit commits the last batch, which also contains the new Checkpoint, and new members.
func (w *batchWriter) commit() error {
	if w.members != nil && w.members != w.d.members.Load() {
		if err := w.add(&badger.Entry{Key: []byte(keyMembers), Value: w.members.encode()}); err != nil {
			return err
		}
	}
	if err := w.add(appliedEntry(w.to, w.size, w.members)); err != nil {
		return err
	}
	err := w.commitBatch()
	if err == nil {
		w.d.members.Store(w.members)
	}
	return err
}

// ownBytes is more than the entries take that each write has for itself: keyApplied and keyMembers.
const ownBytes = 4 << 10

func (w *batchWriter) commitBatch() error {
	if err := w.d.log.reserve(w.bytes + int64(len(w.batch))*entryOverhead + ownBytes); err != nil {
		return err
	}
	w.d.compact.wake()
	if err := batchSet(w.d.db, w.batch); err != nil || !w.large {
		w.batch, w.bytes = nil, 0
		return err
	}
	w.batch, w.bytes, w.large = nil, 0, false
	return w.d.syncValueLog()
}

const (
	timestampSize = 8 // bytes at the end of each key in Badger
	keyLenMax     = 65000
)

// A deleted key gets an entry that has expired long ago. Badger treats it like a mark that the key was
// deleted, which only its transactions can write. The value must not be empty: in some places Badger
// takes an entry with neither a value nor a mark for a missing one.
const longAgo = 1 // Unix time, seconds

var deleted = []byte{0}

// batchSet writes entries as a whole, and waits for that. Badger uses it when it rewrites value logs.
// TestBadger_HasBatchSet checks that a new version of Badger still has it.
//
//go:linkname batchSet github.com/dgraph-io/badger/v4.(*DB).batchSet
func batchSet(*badger.DB, []*badger.Entry) error

// discard ends the writer. It must always be called, also after commit; without commit the changes
// are dropped.
func (w *batchWriter) discard() { w.old.Discard() }

// Get is unsupported. Get and Scan exist only because state.Overlay.Flush wants a state.KV.
func (w *batchWriter) Get([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// Scan is unsupported.
func (w *batchWriter) Scan(_, _ []byte, _ func(key, value []byte) bool) error {
	return errors.ErrUnsupported
}

var _ state.KV = (*batchWriter)(nil)
