package badgerstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v4"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
)

// spareFiles is how many value-log files must fit on the disk for a blob to be rewritten.
const spareFiles = 4

// Compress rewrites blobs so that they are compressed or, without on, not. It skips blobs that it does
// not have, and those that are stored like that already. It takes one blob at a time, and after each
// that it has tried to compress or has rewritten, it pauses for as long as that took. So it uses at most
// half of a processor and of the disk's time.
//
// It may be repeated: the index remembers the blobs that do not become smaller. An error leaves the
// other blobs as they are. A damaged blob is no error here: the node's scrub finds and replaces it.
func (s *Store) Compress(ctx context.Context, ids []fs.BlobID, on bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)() // Close must not wait for the pauses
	for _, id := range ids {
		began := time.Now()
		worked, err := s.repack(ctx, id, on)
		if errors.Is(err, fs.ErrCorrupt) {
			s.cfg.Logger.Warn("a damaged blob stays as it is until this node has replaced it", "blob", id.String(), "err", err)
			err = nil
		}
		if err == nil && worked {
			err = retry.Sleep(ctx, time.Since(began))
		}
		if err != nil {
			return fmt.Errorf("change the compression of blob %s: %w", id, err)
		}
	}
	return nil
}

// repack changes how one blob is stored. It returns false if there was nothing to do.
//
// The new value and its index record replace the old ones in one transaction, as when a damaged blob is
// staged again. So after a crash the store has either copy. The blob stays staged or live.
func (s *Store) repack(ctx context.Context, id fs.BlobID, on bool) (worked bool, err error) {
	done, err := s.beginRead(ctx)
	if err != nil {
		return false, err
	}
	old, b, err := s.readToRepack(id, on)
	done()
	if err != nil || b == nil {
		return false, err
	}
	if on { // first, versions of dfs that cannot read compressed blobs must refuse the directory
		if err := s.raiseFormat(); err != nil {
			return true, err
		}
	}
	// Other blobs must not be refused because of this, so there must be space for some garbage.
	if r, err := s.space.state(); err != nil {
		return true, err
	} else if r.readOnly || r.free < spareFiles*uint64(s.cfg.ValueLogFileBytes) {
		return true, fmt.Errorf("only %d bytes are free: %w", r.free, fs.ErrNoSpace)
	}
	buf, release, err := s.reserve(ctx, valueLenMax(b))
	if err != nil {
		return true, err
	}
	codec := *s.codec
	codec.compress = on
	value, rec := codec.encode(buf, b)
	wrote := false
	j := &job{
		bytes: len(value), ops: 2,
		finish: func(err error) { release(err == nil && wrote) },
		apply: func(batch *batch) error {
			now, ok, err := batch.lookup(id)
			if err != nil || !ok || now.stored != old.stored { // it was deleted or replaced meanwhile
				return err
			}
			d := delta{bytes: int64(rec.stored) - int64(now.stored)}
			if wrote = !rec.futile; wrote {
				batch.set(keyOf(valuePrefix, id), value)
				d.freed = int64(now.stored)
			}
			batch.delta.add(d)
			now.stored, now.futile = rec.stored, rec.futile
			batch.setRecord(id, now)
			return nil
		},
	}
	if !rec.futile { // the old copy is intact, so the new one must be, too
		info := b.Info(nil)
		if _, err := s.codec.rangeOf(value, &info, 0, info.Length); err != nil {
			j.finish(err)
			return true, fmt.Errorf("the new copy cannot be read back: %w", errors.Join(fs.ErrInternal, err))
		}
	}
	return true, s.submit(ctx, j)
}

// readToRepack returns a blob that is not stored as it should be, and its index record. It returns nil
// if there is nothing to do.
func (s *Store) readToRepack(id fs.BlobID, on bool) (record, *blob.Blob, error) {
	var r record
	var ok bool
	err := s.view(func(txn *badger.Txn) (err error) {
		r, ok, err = s.codec.lookup(txn, id)
		return err
	})
	if err != nil || !ok || on && (r.compressed() || r.futile) || !on && !r.compressed() {
		return r, nil, err
	}
	info := fs.BlobInfo{ID: id, Length: r.length, Sum: r.sum}
	got, err := s.get(&info, 0, r.length)
	if errors.Is(err, fs.ErrNotExist) { // it was deleted since
		return r, nil, nil
	}
	if err != nil {
		return r, nil, err
	}
	return r, &blob.Blob{ID: id, Data: got.Data, Sums: got.Sums}, nil
}
