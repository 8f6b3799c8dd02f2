package statedb

import (
	"errors"
	"fmt"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage/internal/ondisk"
)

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
	ahead readAhead   // in that state
	to    Checkpoint  // after the changes
	batch *badger.Txn
	count int64 // entries in the batch
	bytes int64 // in the batch, as Badger counts them
	split func() error
	torn  bool  // split was called
	large bool  // the batch has a value that Badger stores in its value log
	size  int64 // bytes of all keys and values

	keys    uint64   // written or deleted
	members *Members // after the changes; nil: unknown
}

// newBatchWriter begins changes that lead from one position to another. size is that of all keys and
// values before. members are those after the changes.
func newBatchWriter(d *database, from Checkpoint, to Position, size int64, members *Members, split func() error) *batchWriter {
	d.recent.begin(to.Index)
	old := d.db.NewTransactionAt(from.Index, false)
	return &batchWriter{d: d, old: old, empty: emptyRanges{txn: old, check: d.check},
		ahead: readAhead{txn: old, check: d.check}, to: Checkpoint{to, from.StateChecksum},
		batch: d.db.NewTransactionAt(to.Index, true), size: size, members: members, split: split}
}

// Set writes a key of the state.
func (w *batchWriter) Set(key, value []byte) error {
	k := stateKey(key)
	stored := ondisk.EncodeValue(k, value)
	if err := w.subtractOld(k, stored); err != nil {
		return err
	}
	w.d.deleted.store(k, w.to.Index)
	w.to.add(ondisk.ChecksumIn(stored))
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
		_, err := ondisk.DecodeValue(key, stored)
		if err == nil {
			w.to.remove(ondisk.ChecksumIn(stored))
			w.size -= int64(len(key) + len(stored))
		}
		return err
	}
	if w.empty.contain(key) {
		w.d.recent.insert(key, stored)
		return nil
	}
	if old, ok := w.d.recent.replace(key, stored, w.old.ReadTs()); ok {
		if old == nil {
			return nil
		}
		return subtract(old)
	}
	old, err := w.ahead.get(key)
	if err != nil {
		return err
	}
	if old == nil {
		w.empty.missed(key)
		return nil
	}
	return subtract(old)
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
	w.keys++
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
