package badgerstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/fs/broadcast"
)

const (
	queueLen = 256
	// batchOps limits the number of keys in one transaction. Badger accepts far more with memtables
	// of memTableBytes.
	batchOps = 4096
	jobIDs   = 512 // ids in one job; each takes up to two keys
)

// job is a change that one caller has requested. The writer runs it in a batch with others, or
// alone between batches.
type job struct {
	apply     func(*batch) error // adds the change to a batch; an error fails only this job
	exclusive func() error       // set instead of apply: runs alone, between batches
	bytes     int
	ops       int
	// finish, if set, is called once with the result: by the writer, or by submit if the job never
	// reached the writer.
	finish func(error)
	done   chan error // receives the result; has room for it
}

func (j *job) reply(err error) {
	if j.finish != nil {
		j.finish(err)
	}
	j.done <- err
}

// batch is the transaction that the writer is building.
type batch struct {
	txn      *badger.Txn
	codec    *codec
	err      error // the transaction has failed and must not be committed
	wrote    bool
	logBytes int // of the values that go into the value log
	delta        // applied to the store's counts after the commit
	// staged says whether the blobs whose index records have changed are staged now.
	staged map[fs.BlobID]bool
}

// delta is a change of the counts.
type delta struct{ blobs, bytes, content, freed int64 }

func (t *delta) add(o delta) {
	t.blobs += o.blobs
	t.bytes += o.bytes
	t.content += o.content
	t.freed += o.freed
}

// submit passes a job to the writer and waits for the result. If ctx ends first, the writer may
// still run the job.
func (s *Store) submit(ctx context.Context, j *job) error {
	j.done = make(chan error, 1)
	select {
	case s.queue <- j:
	case <-ctx.Done():
		j.reply(context.Cause(ctx))
	case <-s.ctx.Done():
		j.reply(fs.ErrClosed)
	}
	select {
	case err := <-j.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.writerDone: // the writer has ended; its last result may be for this job
		select {
		case err := <-j.done:
			return err
		default:
			return fs.ErrClosed
		}
	}
}

// write is the loop of the writer. No other goroutine changes the database.
func (s *Store) write() {
	defer close(s.writerDone)
	var next *job
	for {
		first := next
		next = nil
		if first == nil {
			select {
			case first = <-s.queue:
			case <-s.ctx.Done():
				s.refuseQueued()
				return
			}
		}
		if first.exclusive != nil {
			first.reply(s.runExclusive(first))
			continue
		}
		var jobs []*job
		jobs, next = s.gather(first)
		s.runBatch(jobs)
		if s.failure.get() != nil {
			continue
		}
		s.maps.AfterWrite()
		if s.needsMerge() {
			broadcast.Notify(s.mergeWanted)
		}
	}
}

// refuseQueued replies to the jobs that still wait when the store is closed.
func (s *Store) refuseQueued() {
	for {
		select {
		case j := <-s.queue:
			j.reply(fs.ErrClosed)
		default:
			return
		}
	}
}

// gather returns the next batch: first, and the jobs that already wait in the queue and fit into
// the batch. next is the first job that does not fit.
func (s *Store) gather(first *job) (jobs []*job, next *job) {
	jobs = []*job{first}
	bytes, ops := first.bytes, first.ops
	for {
		select {
		case j := <-s.queue:
			bytes, ops = bytes+j.bytes, ops+j.ops
			if j.exclusive != nil || bytes > s.cfg.batchBytes() || ops > batchOps {
				return jobs, j
			}
			jobs = append(jobs, j)
		default:
			return jobs, nil
		}
	}
}

func (s *Store) runExclusive(j *job) error {
	if err := s.failure.get(); err != nil {
		return err
	}
	return j.exclusive()
}

// runBatch applies the jobs, commits them in one transaction with one sync, and then replies to all of
// them.
func (s *Store) runBatch(jobs []*job) {
	var results []error
	err := s.catchDamage(func() (err error) {
		results, err = s.commitBatch(jobs)
		return err
	})
	for i, j := range jobs {
		if err != nil {
			j.reply(err)
		} else {
			j.reply(results[i])
		}
	}
}

func (s *Store) commitBatch(jobs []*job) ([]error, error) {
	if err := s.failure.get(); err != nil {
		return nil, err
	}
	b := &batch{txn: s.db.NewTransaction(true), codec: s.codec, staged: map[fs.BlobID]bool{}}
	defer b.txn.Discard()
	results := make([]error, len(jobs))
	for i, j := range jobs {
		if results[i] = j.apply(b); b.err != nil {
			return nil, b.err // nothing has been written
		}
	}
	if !b.wrote {
		return results, nil
	}
	if err := s.cfg.Shared.Admit(s.cfg.batchBytes()); err != nil {
		return nil, err // nothing has been written
	}
	if err := s.commit(b); err != nil {
		s.failure.set(err)
		return nil, s.failure.get()
	}
	s.counts.apply(b.delta)
	s.staged.apply(b.staged)
	return results, nil
}

// commit returns nil when the batch has been synced to disk. Badger syncs the value log before the
// write-ahead log of its memtable. So even after a crash no record refers to a value that is
// missing.
func (s *Store) commit(b *batch) error {
	if err := s.cfg.Faults.At("batch.before"); err != nil {
		return err
	}
	s.logEnd.prepare(s.maps, b.logBytes)
	if err := b.txn.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	if err := s.failure.get(); err != nil {
		return err // Badger has only logged a failed sync, and reported success
	}
	if err := s.dirSync.sync(); err != nil {
		return err
	}
	return s.cfg.Faults.At("batch.synced")
}

func (b *batch) set(key, value []byte) {
	if len(value) >= valueThreshold {
		b.logBytes += len(value)
	}
	if b.err == nil {
		b.err = b.txn.Set(key, value)
		b.wrote = true
	}
}

// setRecord stores the index record of a blob.
func (b *batch) setRecord(id fs.BlobID, r record) {
	b.set(keyOf(indexPrefix, id), b.codec.encodeRecord(id, r))
	b.staged[id] = r.staged
}

func (b *batch) delete(key []byte) {
	if b.err == nil {
		b.err = b.txn.Delete(key)
		b.wrote = true
	}
}

// lookup returns the index record of a blob, including the changes in this batch.
func (b *batch) lookup(id fs.BlobID) (r record, ok bool, err error) {
	return b.codec.lookup(b.txn, id)
}

func (c *codec) lookup(txn *badger.Txn, id fs.BlobID) (r record, ok bool, err error) {
	item, err := txn.Get(keyOf(indexPrefix, id))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return record{}, false, nil
	}
	if err != nil {
		return record{}, false, fmt.Errorf("read the index record of blob %s: %w: %w", id, err, fs.ErrCorrupt)
	}
	_, r, err = c.recordAt(item)
	return r, err == nil, err
}
