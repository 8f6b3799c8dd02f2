package storage

import (
	"bytes"
	"errors"
	"fmt"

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
// A batch is one Badger transaction, and Badger puts all of a transaction into the same memtable.
// Usually all changes fit into one batch. If they do not, they are written in several. Before it
// commits the first of these, batchWriter calls split: until the last one is committed, the database
// holds only a part of the changes.
type batchWriter struct {
	d     *database
	old   *badger.Txn // reads the state before the changes
	empty emptyRanges // in that state
	to    Checkpoint  // after the changes
	batch *badger.Txn
	count int64 // entries in the batch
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
		batch: d.db.NewTransactionAt(to.Index, true), size: size, members: members, split: split}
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
	return w.add(&badger.Entry{Key: k})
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

// Badger's limits, and how it counts the size of a transaction, in bytes.
const (
	keyLenMax    = 65000
	headerBytes  = 12 // beside key and value
	pointerBytes = 12 // instead of a large value
	endMarkBytes = 64 // at most, for the entry that Badger adds at the commit
)

// add adds an entry to the batch; an entry without a value deletes its key. If the batch is full, add
// commits it first, and begins another one.
//
// It does not wait for ErrTxnTooBig from SetEntry, which counts too little for the last entry: the
// commit of a transaction with a few long values could then fail.
func (w *batchWriter) add(e *badger.Entry) error {
	db := w.d.db
	if len(e.Key) > keyLenMax || int64(len(e.Value)) > db.Opts().ValueLogFileSize {
		return fmt.Errorf("a key of %d bytes with %d bytes: %w", len(e.Key), len(e.Value), fs.ErrTooLarge)
	}
	n, large := int64(len(e.Key)+len(e.Value)+headerBytes), int64(len(e.Value)) >= db.Opts().ValueThreshold
	if large {
		n = int64(len(e.Key) + pointerBytes + headerBytes)
	}
	if w.count+2 >= db.MaxBatchCount() || w.bytes+n+endMarkBytes >= db.MaxBatchSize() {
		if !w.torn {
			if err := w.split(); err != nil {
				return err
			}
			w.torn = true
		}
		if err := w.commitBatch(); err != nil {
			return err
		}
		w.batch = db.NewTransactionAt(w.to.Index, true)
	}
	w.count, w.bytes, w.large = w.count+1, w.bytes+n, w.large || large
	if e.Value == nil {
		return w.batch.Delete(e.Key)
	}
	return w.batch.SetEntry(e)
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
	if err := w.d.log.reserve(w.bytes + w.count*entryOverhead + ownBytes); err != nil {
		return err
	}
	err := w.batch.CommitAt(w.to.Index, nil)
	if err == nil && w.large {
		err = w.d.syncValueLog()
	}
	w.count, w.bytes, w.large = 0, 0, false
	w.d.fitIndexCache()
	return err
}

// discard ends the writer. It must always be called, also after commit; without commit the changes
// are dropped.
func (w *batchWriter) discard() {
	w.old.Discard()
	w.batch.Discard()
}

// Get is unsupported. Get and Scan exist only because state.Overlay.Flush wants a state.KV.
func (w *batchWriter) Get([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// Scan is unsupported.
func (w *batchWriter) Scan(_, _ []byte, _ func(key, value []byte) bool) error {
	return errors.ErrUnsupported
}

var _ state.KV = (*batchWriter)(nil)
