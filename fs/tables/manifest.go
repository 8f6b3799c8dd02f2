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

// listTables returns the data keys of all tables in dir, by the ids of the tables. The key of a table
// that is not encrypted is nil. The database must be closed, because Badger's parsers can report a
// half-written record as damage.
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
	if _, err := readRecords(path, manifestHeaderSize); err != nil { // Badger misses a damaged length
		return badger.Manifest{}, err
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
