package badgerstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"dfs/fs/durable"
)

// candidate is a value-log file to rewrite.
type candidate struct {
	path          string
	size, garbage int64
	countAt       int64 // the position of garbage in discardFile
}

// rereadPause is how long the reclaimer leaves a file alone after the disk has failed to read it.
const rereadPause = time.Hour

// setGarbage changes Badger's count of the file's garbage. The caller holds mergeMu.
func (file candidate) setGarbage(garbage int64) error {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(file.path), discardFile), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(garbage)), file.countAt)
	return errors.Join(err, f.Close())
}

// rewriteNext rewrites the value-log file with the most garbage. It returns badger.ErrNoRewrite if no
// file has enough.
func (c *reclaimer) rewriteNext(ctx context.Context, share float64) (err error) {
	c.store.mergeMu.Lock() // a merge changes the counts of garbage, and Badger must choose the same file
	defer c.store.mergeMu.Unlock()
	if c.lowOnSpace() {
		share = garbageShareLow
	}
	file, err := c.nextGCFile(share)
	// Badger would choose an unreadable file for ever, so hide its garbage during this call.
	for err == nil && time.Since(c.unreadable[file.path]) < rereadPause {
		hidden := file
		if err := hidden.setGarbage(0); err != nil {
			return err
		}
		defer func() { err = cmp.Or(hidden.setGarbage(hidden.garbage), err) }()
		file, err = c.nextGCFile(share)
	}
	if err != nil {
		return err
	}
	if file.path == "" {
		return badger.ErrNoRewrite
	}
	if err := c.prepareRewrite(ctx, file); err != nil {
		return err
	}
	if err := c.store.failure.get(); err != nil {
		return err
	}
	c.store.maps.Retire(filepath.Base(file.path))
	defer c.store.maps.Refresh()
	return catchFaults(func() error { return c.store.db.RunValueLogGC(share) })
}

// prepareRewrite makes sure that Badger loses no blob of the file. Badger drops each value that it does
// not find in the tables, and all values behind a damaged record.
func (c *reclaimer) prepareRewrite(ctx context.Context, file candidate) error {
	f, err := os.OpenFile(file.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() // nothing depends on what endAtFirstRecord writes
	// Neither the count nor the keys are checksummed, so both must say that all is garbage.
	if file.garbage >= file.size-vlogHeader {
		keys, end := keysIn(f)
		if end == file.size && !slices.ContainsFunc(keys, c.store.mayBeCurrent) {
			if err := c.store.verifyTablesOf(keys); err != nil {
				return err
			}
			return endAtFirstRecord(f)
		}
	}
	if err := c.rescueDamaged(ctx, file); err != nil {
		return err
	}
	keys, end := keysIn(f)
	if end != file.size {
		return c.store.verifyTables()
	}
	return c.store.verifyTablesOf(keys)
}

// keysIn returns the keys in a value-log file, with their versions, and where the last record ends.
func keysIn(f *os.File) (keys [][]byte, end int64) {
	for end = vlogHeader; ; {
		key, length := keyAt(f, end)
		if length == 0 {
			return keys, end
		}
		keys, end = append(keys, key), end+length
	}
}

// mayBeCurrent returns false if this version of a key was deleted or replaced.
func (s *Store) mayBeCurrent(key []byte) bool {
	txn := s.db.NewTransaction(false)
	defer txn.Discard()
	item, err := txn.Get(y.ParseKey(key))
	if err != nil {
		return !errors.Is(err, badger.ErrKeyNotFound)
	}
	return item.Version() <= y.ParseTs(key)
}

// endAtFirstRecord spares Badger reading a file of garbage before it deletes it. It changes the first
// record's "user meta", which readers ignore. The checksum is then wrong, and Badger's rewrite stops.
func endAtFirstRecord(f *os.File) error {
	_, err := f.WriteAt([]byte{0xff}, vlogHeader+1)
	return err
}

// rotate makes Badger start a new value-log file, by filling the active one with garbage. The
// reserve has room for that.
func (c *reclaimer) rotate(ctx context.Context) error {
	return c.store.submit(ctx, &job{exclusive: func() error {
		if err := c.store.cfg.Shared.Admit(int(c.store.cfg.ValueLogFileBytes)); err != nil {
			return err
		}
		active, err := newestLog(c.store.space.dir)
		if err != nil {
			return err
		}
		defer c.store.maps.AfterWrite()
		filler := make([]byte, 4<<20)
		for written := int64(0); written <= c.store.cfg.ValueLogFileBytes; written += int64(len(filler)) {
			err := c.store.db.Update(func(txn *badger.Txn) error { return txn.Set([]byte{highPrefix}, filler) })
			if err != nil {
				c.store.failure.set(err)
				return fmt.Errorf("fill the active value-log file: %w", err)
			}
			if now, err := newestLog(c.store.space.dir); err != nil || now != active {
				return err
			}
		}
		return nil
	}})
}

const discardFile = "DISCARD"

// nextGCFile returns the file that Badger will rewrite next: the one with the most garbage. Badger
// keeps the amounts in the file DISCARD, as pairs of big-endian 64-bit numbers: file number, bytes.
// It returns no path if that file is active, or less than a share of it is garbage.
func (c *reclaimer) nextGCFile(share float64) (candidate, error) {
	counts, err := os.ReadFile(filepath.Join(c.store.space.dir, discardFile))
	if err != nil {
		return candidate{}, fmt.Errorf("read the discard counts: %w", err)
	}
	var most, next uint64
	var size, countAt int64
	for at := 0; at+16 <= len(counts); at += 16 {
		file, garbage := binary.BigEndian.Uint64(counts[at:]), binary.BigEndian.Uint64(counts[at+8:])
		if file == 0 {
			break
		}
		if garbage <= most {
			continue
		}
		switch info, err := os.Stat(filepath.Join(c.store.space.dir, logName(file))); {
		case err == nil:
			most, next, size, countAt = garbage, file, info.Size(), int64(at+8)
		case !errors.Is(err, iofs.ErrNotExist):
			return candidate{}, err
		}
	}
	active, err := newestLog(c.store.space.dir)
	if err != nil || next == 0 || next == active || float64(most) < share*float64(size) {
		return candidate{}, err
	}
	return candidate{filepath.Join(c.store.space.dir, logName(next)), size, int64(most), countAt}, nil
}

// repairDiscards corrects the file DISCARD of a closed database. It removes the entries without garbage,
// because Badger keeps one for each file that it ever had, and sorts all whenever it adds one.
//
// The file has no checksum. The upper half of each number in it is always zero. If a bit has flipped
// there, Badger would look for the file with that number forever.
func repairDiscards(dir string) error {
	path := filepath.Join(dir, discardFile)
	counts, err := os.ReadFile(path)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the discard counts: %w", err)
	}
	kept := make([]byte, 0, len(counts))
	for rest := counts; len(rest) >= 16; rest = rest[16:] {
		file, garbage := binary.BigEndian.Uint32(rest[4:]), binary.BigEndian.Uint32(rest[12:])
		if file != 0 && garbage != 0 {
			kept = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(kept, uint64(file)), uint64(garbage))
		}
	}
	if bytes.Equal(kept[:len(counts)], counts) {
		return nil
	}
	return durable.WriteFile(path, append(kept, make([]byte, 32)...), 0o600) // Badger needs two free entries
}
