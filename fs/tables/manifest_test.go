package tables

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/test/must"
)

func TestManifest_AFlippedBitIsDamageAndATornEndIsNot(t *testing.T) {
	dir := t.TempDir()
	db := must.Get(badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20)))
	must.Do(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("key"), nil) }))
	must.Do(db.Close())
	path := filepath.Join(dir, badger.ManifestFilename)
	sound := must.Get(os.ReadFile(path))
	read := func(content []byte) error {
		must.Do(os.WriteFile(path, content, 0o600))
		_, err := dataKeys(dir, nil)
		return err
	}
	for bit := range 8 * len(sound) {
		flipped := slices.Clone(sound)
		flipped[bit/8] ^= 1 << (bit % 8)
		if err := read(flipped); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("bit %d of byte %d: %v", bit%8, bit/8, err)
		}
	}
	const magicBytes = 8
	for length := magicBytes; length <= len(sound); length++ {
		if err := read(sound[:length]); err != nil {
			t.Errorf("the first %d bytes: %v", length, err)
		}
	}
}
