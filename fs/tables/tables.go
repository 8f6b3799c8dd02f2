package tables

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2"
	"github.com/dgraph-io/ristretto/v2/z"

	"dfs/fs"
)

// Check verifies all tables of the closed database in dir. key is its Options.EncryptionKey, and
// nil if it is not encrypted. Check returns nil if there is no database yet, and ErrCorrupt if the
// manifest or a table is damaged or missing, or the database has another key.
//
// A manifest that has lost its last records looks like one after a crash, and may pass. Badger then
// opens the tables that the database had at an earlier time, and deletes the newer ones. Rebuild
// prevents that.
//
// The check that Badger itself can make when it opens a database is no replacement: it runs in
// other goroutines, and panics there for most kinds of damage. Open the database with
// options.OnBlockRead, so that Badger also detects later damage when it reads a block.
func Check(dir string, key []byte) error {
	_, err := CheckFor(dir, key, math.MaxInt64)
	return err
}

// CheckFor is Check with a limit for the time that it takes. It begins with the newest tables. Of
// those that are left when the time is over, it verifies only the indexes, and then all is false.
func CheckFor(dir string, key []byte, limit time.Duration) (all bool, err error) {
	_, err = os.Stat(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, iofs.ErrNotExist) {
		return true, checkNoTables(dir)
	}
	if err != nil {
		return false, fmt.Errorf("check the tables: %w", err)
	}
	keys, err := listTables(dir, key)
	if err != nil {
		return false, err
	}
	began := time.Now()
	all = true
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(keys))) {
		all = all && time.Since(began) < limit
		if err := checkTable(table.NewFilename(id, dir), keys[id], all); err != nil {
			return false, err
		}
	}
	return all, nil
}

// checkTable verifies one table. OpenTable checks the table's index, and VerifyChecksum its blocks,
// which is only done with blocks. Two things are done on purpose:
//   - The reference to the table is not released, because Badger deletes the file of a table
//     without references.
//   - Badger does not verify the blocks in OpenTable, because it would then unmap a damaged table,
//     and so would we.
func checkTable(path string, key *pb.DataKey, blocks bool) error {
	file, err := z.OpenMmapFile(path, os.O_RDONLY, 0)
	if errors.Is(err, iofs.ErrNotExist) {
		return fmt.Errorf("the table %s is missing: %w", path, fs.ErrCorrupt)
	}
	if err != nil {
		return fmt.Errorf("check the tables: %w", err)
	}
	defer func() { _ = file.Close(-1) }() // it was only read
	return catchPanics(path, func() error {
		o := table.Options{ReadOnly: true, ChkMode: options.NoVerification, Compression: options.None, DataKey: key}
		if key != nil {
			// Otherwise Badger would decrypt the index again for each block.
			cache := &ristretto.Config[uint64, *fb.TableIndex]{NumCounters: 10, MaxCost: 1 << 30, BufferItems: 64}
			if o.IndexCache, err = ristretto.NewCache(cache); err != nil {
				return err
			}
			defer o.IndexCache.Close()
		}
		t, err := table.OpenTable(file, o)
		if err != nil || !blocks {
			return err
		}
		o.IndexCache.Wait() // until it has the index, which OpenTable has read
		return t.VerifyChecksum()
	})
}

// Verify verifies all tables of an open database, which may be in use. ErrCorrupt: a table is
// damaged. Then nothing that was read from the database is reliable, above all not that a key does
// not exist. Blocks in Badger's cache, which only encrypted databases need, are not read again:
// readers get them from there, too. VerifyFile reads everything.
func Verify(db *badger.DB) error { return catchPanics(db.Opts().Dir, db.VerifyChecksum) }

// Files returns the files of the tables of an open database. VerifyFile verifies them one by one.
func Files(db *badger.DB) []string {
	var list []string
	for _, t := range db.Tables() {
		list = append(list, table.NewFilename(t.ID, db.Opts().Dir))
	}
	return list
}

// VerifyFile is Verify for one table. It returns nil if the database no longer has that table: a
// compaction may remove it at any time, also while it is verified.
func VerifyFile(db *badger.DB, path string) error {
	infos := db.Tables()
	i := slices.IndexFunc(infos, func(t badger.TableInfo) bool { return table.NewFilename(t.ID, db.Opts().Dir) == path })
	if i < 0 {
		return nil
	}
	key, err := findDataKey(path, infos[i].Left, db.Opts().EncryptionKey)
	if err == nil {
		err = checkTable(path, key, true)
	}
	if err != nil && !slices.Contains(Files(db), path) {
		return nil
	}
	return err
}

// catchPanics runs check on the tables at path, and converts a panic to ErrCorrupt. Badger panics
// if the lengths in a table are damaged, and after it has refused to read a block. If the disk
// cannot be read, there is a fault on mapped memory.
func catchPanics(path string, check func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
		if err != nil {
			err = unreadable(path, err)
		}
	}()
	return check()
}

// unreadable returns the error for tables that cannot be read.
func unreadable(path string, err error) error {
	if e := fs.AsSystemError(err); e != nil {
		return fmt.Errorf("read a Badger table (%s): %w", path, e)
	}
	return fmt.Errorf("a Badger table is damaged (%s): %w: %w", path, err, fs.ErrCorrupt)
}
