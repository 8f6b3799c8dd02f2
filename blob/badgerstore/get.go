package badgerstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"dfs/blob"
	"dfs/fs"
)

// Get implements blob.Store. It checks what it returns: the header, the root checksum against info,
// and the chunks.
func (s *Store) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := blob.CheckRange(info, off, n); err != nil {
		return nil, fmt.Errorf("get: %w", err)
	}
	done, err := s.beginRead(ctx)
	if err != nil {
		return nil, fmt.Errorf("get blob %s: %w", info.ID, err)
	}
	defer done()
	r, err := s.get(info, off, n)
	if err != nil {
		return nil, fmt.Errorf("get blob %s: %w", info.ID, err)
	}
	return r, nil
}

// getTries limits how often a Get looks up a value. Badger may move the value to another file
// between the look-up and the read. It then returns an empty value, as it does for a damaged one.
// The next look-up finds the new place.
const getTries = 4

func (s *Store) get(info *fs.BlobInfo, off, n uint32) (r *blob.Range, err error) {
	for range getTries {
		err = s.view(func(txn *badger.Txn) error {
			r, err = s.getIn(txn, info, off, n)
			return err
		})
		if !errors.Is(err, errNoValue) {
			break
		}
	}
	return r, err
}

// errNoValue means that the index has the blob, but Badger returns no bytes for it.
var errNoValue = fmt.Errorf("the index lists the blob, but its bytes are missing: %w", fs.ErrCorrupt)

func (s *Store) getIn(txn *badger.Txn, info *fs.BlobInfo, off, n uint32) (r *blob.Range, err error) {
	if _, ok, err := s.codec.lookup(txn, info.ID); err != nil {
		return nil, err
	} else if !ok {
		return nil, s.absenceError(txn, info.ID)
	}
	item, err := txn.Get(keyOf(valuePrefix, info.ID))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, errNoValue
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, fs.ErrCorrupt)
	}
	if err := s.cfg.Faults.At("get.found"); err != nil {
		return nil, err
	}
	err = s.withValue(item, func(v []byte) error {
		if len(v) == 0 {
			return errNoValue
		}
		r, err = s.codec.rangeOf(v, info, off, n)
		return err
	})
	return r, err
}

// absenceError returns the error for a blob without an index record: ErrNotExist, unless the index may
// be damaged. Verifying a table costs too much for each miss, so it is done if the blob has a value.
func (s *Store) absenceError(txn *badger.Txn, id fs.BlobID) error {
	if err := s.failure.get(); err != nil {
		return err
	}
	if _, err := txn.Get(keyOf(valuePrefix, id)); err != nil {
		return fs.ErrNotExist
	}
	return cmp.Or[error](s.verifyTablesOf([][]byte{y.KeyWithTs(keyOf(indexPrefix, id), 0)}), fs.ErrNotExist)
}

// rangeOf copies the range out of Badger's memory and verifies the copy.
func (c *codec) rangeOf(b []byte, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	v, err := c.parseValue(info.ID, b)
	if err != nil {
		return nil, err
	}
	if v.length != info.Length {
		return nil, fmt.Errorf("the stored blob has %d bytes, want %d: %w", v.length, info.Length, fs.ErrCorrupt)
	}
	from, to := blob.Cover(info.Length, off, n)
	data, err := c.read(v, from, to)
	if err != nil {
		return nil, err
	}
	r := &blob.Range{Off: from, Data: data, Sums: v.sums}
	if _, err := r.Verify(info, off, n); err != nil {
		return nil, err
	}
	return r, nil
}
