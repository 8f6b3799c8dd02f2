package badgerstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob/badgerstore/internal/mappings"
	"dfs/fs"
)

// rescueDamaged protects blobs from Badger's garbage collection of a damaged value-log file. Badger
// copies the records of a file until the first damaged one, which it takes for the end of the file,
// and then deletes the file. So one flipped bit would delete all blobs behind it.
//
// Before Badger collects a file, rescueDamaged reads it. If the file is damaged, rescueDamaged
// writes the intact blobs from the damage on again, to the active file. Then only damaged blobs are
// lost with the old file. They remain in the index, and Get returns ErrCorrupt for them until they
// are staged again.
func (c *reclaimer) rescueDamaged(ctx context.Context, file candidate) error {
	at, ids, err := c.blobsBehindDamage(file.path)
	if errors.Is(err, syscall.EIO) {
		c.unreadable[file.path] = time.Now()
		return fmt.Errorf("the disk has a bad sector, so this file stays; replace the disk: %w", err)
	}
	if err != nil || at < 0 {
		return err
	}
	c.store.cfg.Logger.Warn("a value-log file is damaged, or a crash has torn its end; copying its intact blobs to another file",
		"file", filepath.Base(file.path), "at", at, "blobs", len(ids))
	for _, id := range ids {
		if err := c.rewriteValue(ctx, id); err != nil {
			return fmt.Errorf("copy blob %s out of the damaged file: %w", id, err)
		}
	}
	return c.store.verifyTables() // any of them may have been read
}

// blobsBehindDamage returns firstDamaged, and the blobs from there on.
func (c *reclaimer) blobsBehindDamage(path string) (at int64, ids []fs.BlobID, err error) {
	if err := c.store.cfg.Faults.At("rewrite.read"); err != nil {
		return 0, nil, err
	}
	if at, err = firstDamaged(path); err != nil || at < 0 {
		return at, nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, nil, err
	}
	defer f.Close() // it is only read
	ids, err = findBlobsFrom(f, at)
	return at, ids, err
}

// rewriteValue writes the value of a blob again if it is intact and the index still has the blob.
func (c *reclaimer) rewriteValue(ctx context.Context, id fs.BlobID) error {
	return c.store.submit(ctx, &job{bytes: valueMax, ops: 1, apply: func(b *batch) error {
		r, ok, err := b.lookup(id)
		if err != nil || !ok {
			return err
		}
		value, err := c.store.verifiedValue(b.txn, id, r)
		if errors.Is(err, fs.ErrCorrupt) {
			c.store.cfg.Logger.Error("a blob is damaged on disk; it can be read from other nodes only", "blob",
				id.String(), "err", err)
			return nil
		}
		if err == nil {
			b.set(keyOf(valuePrefix, id), value)
		}
		return err
	}})
}

// verifiedValue returns a copy of a blob's value, after checking all of it.
func (s *Store) verifiedValue(txn *badger.Txn, id fs.BlobID, r record) (value []byte, err error) {
	item, err := txn.Get(keyOf(valuePrefix, id))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrCorrupt)
	}
	err = s.withValue(item, func(v []byte) error {
		mappings.Load(v)
		value = append([]byte(nil), v...)
		info := &fs.BlobInfo{ID: id, Length: r.length, Sum: r.sum}
		_, err := s.codec.rangeOf(value, info, 0, r.length)
		return err
	})
	return value, err
}
