package badgerstore

import (
	"context"
	"fmt"
	"slices"

	"dfs/blob"
	"dfs/fs"
)

// Commit implements blob.Store.
func (s *Store) Commit(ctx context.Context, ids []fs.BlobID) error {
	if err := changeEach(ctx, s, ids, 1, s.makeLive); err != nil {
		return fmt.Errorf("commit %d blobs: %w", len(ids), err)
	}
	return nil
}

// Drop implements blob.Store.
func (s *Store) Drop(ctx context.Context, staged []blob.Staged) error {
	s.drops.Add(1)
	err := changeEach(ctx, s, staged, 2, func(b *batch, d blob.Staged) error {
		r, ok, err := b.lookup(d.ID)
		if err == nil && ok && r.tx.ID == d.Tx {
			remove(b, d.ID, r)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("drop %d blobs: %w", len(staged), err)
	}
	return nil
}

// Drops returns how many calls of Drop have begun since Open.
func (s *Store) Drops() uint64 { return s.drops.Load() }

// Delete implements blob.Store. It also works when the disk is full: its few bytes fit into the
// reserve.
func (s *Store) Delete(ctx context.Context, ids []fs.BlobID) error {
	err := changeEach(ctx, s, ids, 2, func(b *batch, id fs.BlobID) error {
		r, ok, err := b.lookup(id)
		if err == nil && ok {
			remove(b, id, r)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("delete %d blobs: %w", len(ids), err)
	}
	return nil
}

// makeLive turns a staged blob into a live one.
func (s *Store) makeLive(b *batch, id fs.BlobID) error {
	r, ok, err := b.lookup(id)
	if err != nil || !ok || !r.staged {
		return err
	}
	r.staged, r.tx = false, blob.Tx{}
	b.setRecord(id, r)
	return nil
}

// remove adds the deletion of a blob to the batch.
func remove(b *batch, id fs.BlobID, r record) {
	b.delete(keyOf(indexPrefix, id))
	b.delete(keyOf(valuePrefix, id))
	b.staged[id] = false
	b.delta.add(delta{blobs: -1, bytes: -int64(r.stored), content: -int64(r.length), freed: int64(r.stored)})
}

// changeEach calls one for each item, in jobs of jobIDs items. An error may leave some of the items
// changed. That is safe, because all changes may be repeated.
func changeEach[T any](ctx context.Context, s *Store, items []T, opsEach int, one func(*batch, T) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for part := range slices.Chunk(items, jobIDs) {
		part = slices.Clone(part) // the job may run after the caller has stopped waiting
		err := s.submit(ctx, &job{ops: opsEach * len(part), apply: func(b *batch) error {
			for _, item := range part {
				if err := one(b, item); err != nil {
					return err
				}
			}
			return nil
		}})
		if err != nil {
			return err
		}
	}
	return nil
}
