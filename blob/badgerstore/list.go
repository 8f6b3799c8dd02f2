package badgerstore

import (
	"context"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob"
	"dfs/fs"
)

// List implements blob.Store. It reads only the index. If the index is damaged, entries may be
// missing from any page, and that page or a later one is an error.
func (s *Store) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	if err := blob.CheckLimit(limit); err != nil {
		return nil, err
	}
	done, err := s.beginRead(ctx)
	if err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	defer done()
	var list []blob.Entry
	err = s.scan(ctx, after, func(id fs.BlobID, r record) bool {
		list = append(list, r.entry(id))
		return len(list) < limit
	})
	last := []byte{highPrefix} // the end of the index, or a damaged block in it
	if len(list) == limit {
		last = keyOf(indexPrefix, list[limit-1].ID)
	}
	if err == nil {
		err = s.verifyPassed(keyOf(indexPrefix, after), last)
	}
	if err != nil {
		return nil, fmt.Errorf("list: %w", err)
	}
	return list, nil
}

// Staged returns the staged blobs, without a look at the others.
func (s *Store) Staged(ctx context.Context) (list []blob.Entry, err error) {
	done, err := s.beginRead(ctx)
	if err != nil {
		return nil, fmt.Errorf("list staged blobs: %w", err)
	}
	defer done()
	err = s.view(func(txn *badger.Txn) error {
		for _, id := range s.staged.sorted() {
			r, ok, err := s.codec.lookup(txn, id)
			if err != nil {
				return err
			}
			if ok && r.staged { // else it has just been committed or deleted
				list = append(list, r.entry(id))
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list staged blobs: %w", err)
	}
	return list, nil
}

// scan calls visit for each record with an id above after, until visit returns false.
func (s *Store) scan(ctx context.Context, after fs.BlobID, visit func(fs.BlobID, record) bool) error {
	return s.view(func(txn *badger.Txn) error {
		it := txn.NewIterator(keysOnly(indexPrefix))
		defer it.Close()
		start := append(keyOf(indexPrefix, after), 0) // the first key after that of after
		if after.IsZero() {
			start = []byte{indexPrefix}
		}
		for it.Seek(start); it.Valid(); it.Next() {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			id, r, err := s.codec.recordAt(it.Item())
			if err != nil {
				return err
			}
			if !visit(id, r) {
				return nil
			}
		}
		return nil
	})
}

// keysOnly iterates over the keys with a prefix, and reads a value only when it is asked for.
func keysOnly(prefix byte) badger.IteratorOptions {
	return badger.IteratorOptions{Prefix: []byte{prefix}}
}

func (c *codec) recordAt(item *badger.Item) (id fs.BlobID, r record, err error) {
	if id, err = idOf(item.Key()); err != nil {
		return id, r, err
	}
	err = item.Value(func(v []byte) error {
		r, err = c.decodeRecord(id, v)
		return err
	})
	if err != nil {
		return id, r, fmt.Errorf("read the index record of blob %s: %w", id, err)
	}
	return id, r, nil
}

// Usage implements blob.Store.
func (s *Store) Usage(ctx context.Context) (blob.Usage, error) {
	done, err := s.beginRead(ctx)
	if err != nil {
		return blob.Usage{}, fmt.Errorf("read the free space: %w", err)
	}
	defer done()
	r, err := s.space.state()
	if err != nil {
		return blob.Usage{}, fmt.Errorf("read the free space: %w", err)
	}
	return blob.Usage{
		TotalBytes: r.total, FreeBytes: r.free, UsedBytes: r.used, Content: uint64(s.counts.content.Load()),
		Blobs: uint64(s.counts.blobs.Load()), Staged: uint64(s.staged.len()),
		ReadOnly: r.readOnly || s.failure.get() != nil, FreeingBytes: s.reclaimer.freeing(r),
	}, nil
}
