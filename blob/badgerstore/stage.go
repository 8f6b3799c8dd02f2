package badgerstore

import (
	"context"
	"fmt"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/buffers"
)

// Stage implements blob.Store. Success is a yes vote: the bytes have been synced.
func (s *Store) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	if err := s.stage(ctx, tx, b); err != nil {
		return nil, fmt.Errorf("stage blob %s: %w", b.ID, err)
	}
	return []fs.NodeID{s.cfg.NodeID}, nil
}

func (s *Store) stage(ctx context.Context, tx blob.Tx, b *blob.Blob) error {
	if err := b.Check(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := s.cfg.Faults.At("stage.before"); err != nil {
		return err
	}
	buf, release, err := s.reserve(ctx, valueLenMax(b))
	if err != nil {
		return err
	}
	// The writer gets a copy, because the caller may stop waiting and reuse b.Data meanwhile.
	value, rec := s.codec.encode(buf, b)
	rec.staged, rec.tx = true, tx
	put := &put{id: b.ID, tx: tx, value: value, rec: rec}
	return s.submit(ctx, &job{
		bytes: len(value), ops: 2,
		apply:  func(b *batch) error { return s.put(b, put) },
		finish: func(err error) { release(err == nil && put.wrote) },
	})
}

// reserve takes memory and disk space for a value of at most n bytes, and returns an empty buffer for
// it. The caller must call release when the job has finished, and say whether the value is on the disk.
func (s *Store) reserve(ctx context.Context, n int) (buf []byte, release func(wrote bool), err error) {
	if err := s.staging.Acquire(ctx, int64(n)); err != nil {
		return nil, nil, context.Cause(ctx)
	}
	if err := s.space.admit(n); err != nil {
		s.staging.Release(int64(n))
		return nil, nil, err
	}
	pooled := buffers.Shared.Get(n)
	return (*pooled)[:0], func(wrote bool) {
		s.space.release(n, wrote)
		buffers.Shared.Put(pooled)
		s.staging.Release(int64(n))
	}, nil
}

// put is a blob that is to be written.
type put struct {
	id    fs.BlobID
	tx    blob.Tx
	rec   record
	value []byte
	wrote bool // the batch contains the value
}

// put adds p to the batch, unless the session has been fenced. It runs in the writer.
func (s *Store) put(b *batch, p *put) error {
	if s.cfg.Fence != nil && s.cfg.Fence(p.tx.Epoch, p.tx.ID.Session) {
		return fmt.Errorf("the session has ended (epoch %d): %w", p.tx.Epoch, fs.ErrFenced)
	}
	old, ok, err := b.lookup(p.id)
	if err != nil {
		return err
	}
	if ok {
		return s.putExisting(b, p, old)
	}
	b.set(keyOf(valuePrefix, p.id), p.value)
	b.setRecord(p.id, p.rec)
	b.delta.add(delta{blobs: 1, bytes: int64(p.rec.stored), content: int64(p.rec.length)})
	p.wrote = true
	return nil
}

// putExisting handles a blob that the store has already. The yes vote will refer to the copy on
// disk, so putExisting verifies that copy, and replaces it if it is damaged.
func (s *Store) putExisting(b *batch, p *put, old record) error {
	if old.length != p.rec.length || old.sum != p.rec.sum {
		return fmt.Errorf("the store has a different blob with this id (%d bytes, checksum %08x; not %d, %08x): %w",
			old.length, old.sum, p.rec.length, p.rec.sum, fs.ErrInvalid)
	}
	rec := old
	if _, err := s.verifiedValue(b.txn, p.id, old); err != nil {
		s.cfg.Logger.Warn("a staged blob replaces its damaged copy", "blob", p.id.String(), "err", err)
		b.set(keyOf(valuePrefix, p.id), p.value)
		rec.stored, rec.futile = p.rec.stored, p.rec.futile
		b.delta.add(delta{bytes: int64(rec.stored) - int64(old.stored), freed: int64(old.stored)})
		p.wrote = true
	}
	if p.tx.Supersedes(old.tx) {
		rec.staged, rec.tx = true, p.tx
	}
	if rec != old {
		b.setRecord(p.id, rec)
	}
	return nil
}
