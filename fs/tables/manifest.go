package tables

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"

	"dfs/fs"
)

const manifestHeaderSize = 8 // a magic number and two versions

// listTables maps the id of each table in dir to the data key that encrypts it, or to nil if it is not
// encrypted. The database must be closed. Otherwise Badger's parsers could report a record that is still
// being written as damaged.
func listTables(dir string, encryption []byte) (map[uint64]*pb.DataKey, error) {
	manifest, err := readManifest(dir)
	if err != nil {
		return nil, fmt.Errorf("check the tables: %w", err)
	}
	registry, err := openRegistry(dir, encryption)
	if err != nil {
		return nil, fmt.Errorf("read the keys of the tables: %w", err)
	}
	keys := map[uint64]*pb.DataKey{}
	for id, t := range manifest.Tables {
		if keys[id], err = registry.DataKey(t.KeyID); err != nil {
			return nil, fmt.Errorf("the key of the table %d is unknown: %w", id, fs.ErrCorrupt)
		}
	}
	return keys, nil
}

func readManifest(dir string) (badger.Manifest, error) {
	path := filepath.Join(dir, badger.ManifestFilename)
	records, err := readRecords(path, manifestHeaderSize) // Badger misses a damaged length
	if err != nil {
		return badger.Manifest{}, err
	}
	if len(records.bodies) == 0 { // no crash tears the first record: the file gets its name after that is synced
		return badger.Manifest{}, damagedAt(path, manifestHeaderSize)
	}
	file, err := os.Open(path)
	if err != nil {
		return badger.Manifest{}, err
	}
	defer func() { _ = file.Close() }() // it was only read
	manifest, _, err := badger.ReplayManifestFile(file, 0, badger.DefaultOptions(dir))
	if err != nil {
		return badger.Manifest{}, fs.Unreadable(err)
	}
	return manifest, nil
}

// checkNoTables is for a directory without a manifest. Badger would take that for a new database, and
// delete all tables in it.
func checkNoTables(dir string) error {
	ids, err := tablesIn(dir)
	if len(ids) > 0 {
		return fmt.Errorf("%s is missing: %w", filepath.Join(dir, badger.ManifestFilename), fs.ErrCorrupt)
	}
	return err
}
