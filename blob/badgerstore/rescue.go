package badgerstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/fs/durable"
)

// rescueDamaged protects blobs from Badger's garbage collection of a damaged value-log file. Badger
// copies the records of a file until the first damaged one, which it takes for the end of the file,
// and then deletes the file. So one flipped bit would delete all blobs behind it.
//
// Before Badger collects a file, rescueDamaged reads it. If the file is damaged, rescueDamaged
// writes the intact blobs from the damage on again, to the active file. Then only damaged blobs are
// lost with the old file. They remain in the index, and Get returns ErrCorrupt for them until they
// are staged again.
func (c *reclaimer) rescueDamaged(ctx context.Context, path string) error {
	at, err := firstDamaged(path)
	if err != nil || at < 0 {
		return err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the damaged value-log file: %w", err)
	}
	ids := findBlobs(data[at:])
	c.store.cfg.Logger.Warn("a value-log file is damaged, or a crash has torn its end; copying its intact blobs to another file",
		"file", filepath.Base(path), "at", at, "blobs", len(ids))
	for _, id := range ids {
		if err := c.rewriteValue(ctx, id); err != nil {
			return fmt.Errorf("copy blob %s out of the damaged file: %w", id, err)
		}
	}
	return nil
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
		value = append([]byte(nil), v...)
		info := &fs.BlobInfo{ID: id, Length: r.length, Sum: r.sum}
		_, err := s.codec.rangeOf(value, info, 0, r.length)
		return err
	})
	return value, err
}

// nextGCFile returns the file that Badger will rewrite next: the one with the most garbage. Badger
// keeps the amounts in the file DISCARD, as pairs of big-endian 64-bit numbers: file number, bytes.
// It returns "" if that file is active, or less than a share of it is garbage.
func (c *reclaimer) nextGCFile(share float64) (string, error) {
	counts, err := os.ReadFile(filepath.Join(c.store.space.dir, discardFile))
	if err != nil {
		return "", fmt.Errorf("read the discard counts: %w", err)
	}
	var most, next uint64
	var size int64
	for ; len(counts) >= 16; counts = counts[16:] {
		file, garbage := binary.BigEndian.Uint64(counts), binary.BigEndian.Uint64(counts[8:])
		if file == 0 {
			break
		}
		if garbage <= most { // the list has every file that ever had garbage
			continue
		}
		switch info, err := os.Stat(filepath.Join(c.store.space.dir, logName(file))); {
		case err == nil:
			most, next, size = garbage, file, info.Size()
		case !errors.Is(err, iofs.ErrNotExist):
			return "", err
		}
	}
	active, err := newestLog(c.store.space.dir)
	if err != nil || next == 0 || next == active || float64(most) < share*float64(size) {
		return "", err
	}
	return filepath.Join(c.store.space.dir, logName(next)), nil
}

// repairDiscards corrects flipped bits in the file DISCARD of a closed database. It has no checksum. The
// upper half of each number in it is always zero. If it is not, Badger looks for the file with that number
// forever.
func repairDiscards(dir string) error {
	path := filepath.Join(dir, discardFile)
	counts, err := os.ReadFile(path)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the discard counts: %w", err)
	}
	repaired := false
	for at := 0; at+8 <= len(counts); at += 8 {
		if upper := counts[at : at+4]; binary.BigEndian.Uint32(upper) != 0 {
			clear(upper)
			repaired = true
		}
	}
	if !repaired {
		return nil
	}
	return durable.WriteFile(path, counts, 0o600)
}
