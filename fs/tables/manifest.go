package tables

import (
	"crypto/aes"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
)

const (
	manifestHeader = "Bdgr\x00\x00\x00\x08" // a magic number and two versions
	// The header of the key registry is a nonce, and then this text, encrypted.
	registryText       = "Hello Badger"
	registryHeaderSize = aes.BlockSize + len(registryText)
)

// checkOpening returns ErrCorrupt if Badger cannot parse the manifest in dir. For an encrypted
// database it also checks the key registry. The database must be closed, because Badger's parsers can
// report a half-written record as damage.
func checkOpening(dir string, key []byte) error {
	manifest, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if err != nil {
		return fmt.Errorf("check the tables: %w", err)
	}
	defer func() { _ = manifest.Close() }() // it was only read
	if _, _, err := badger.ReplayManifestFile(manifest, 0, badger.DefaultOptions(dir)); err != nil {
		return fmt.Errorf("check the tables: %w", fs.Unreadable(err))
	}
	if len(key) == 0 {
		return nil
	}
	_, err = badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: dir, ReadOnly: true, EncryptionKey: key})
	if err != nil {
		return fmt.Errorf("read the keys of the tables: %w", fs.Unreadable(err))
	}
	return nil
}

// listing is what the manifest and the key registry say about the tables of a database.
type listing struct {
	keys   map[uint64]*pb.DataKey // by the ids of all tables; nil for one that is not encrypted
	newest uint64                 // the highest id that the manifest names, also of a deleted table
	torn   bool                   // the manifest ends in part of a record
}

// keyOf returns the key of a table that an open database had before the listing was read. listed is
// false if a compaction has replaced the table meanwhile.
//
// Badger writes a table's record to the manifest before it uses the table. So if the manifest ends in
// an incomplete record, and the table is newer than all that the complete records name, then damage
// hides the table's record. keyOf returns ErrCorrupt in that case.
func (l listing) keyOf(id uint64) (key *pb.DataKey, listed bool, err error) {
	if l.torn && id > l.newest {
		return nil, false, fmt.Errorf("damage in the manifest hides the table %d: %w", id, fs.ErrCorrupt)
	}
	key, listed = l.keys[id]
	return key, listed, nil
}

// readListing reads the listing of the database in dir, which may be open. key is that of the key
// registry, and nil if the database is not encrypted.
func readListing(dir string, key []byte) (listing, error) {
	// The manifest comes first, because Badger stores a key before a table that needs it.
	changes, torn, err := readManifest(filepath.Join(dir, badger.ManifestFilename))
	if err != nil {
		return listing{}, fmt.Errorf("check the tables: %w", err)
	}
	var registry map[uint64]*pb.DataKey
	if len(key) > 0 {
		registry, err = readRegistry(filepath.Join(dir, badger.KeyRegistryFileName), key)
	}
	if err != nil && !errors.Is(err, iofs.ErrNotExist) { // Badger creates the registry after the manifest
		return listing{}, fmt.Errorf("read the keys of the tables: %w", err)
	}
	l := listing{keys: map[uint64]*pb.DataKey{}, torn: torn}
	for _, change := range changes {
		l.newest = max(l.newest, change.Id)
		if change.Op == pb.ManifestChange_DELETE {
			delete(l.keys, change.Id)
			continue
		}
		if change.KeyId != 0 && registry[change.KeyId] == nil {
			return listing{}, fmt.Errorf("the key of the table %d is unknown: %w", change.Id, fs.ErrCorrupt)
		}
		l.keys[change.Id] = registry[change.KeyId]
	}
	return l, nil
}

// readManifest returns the creations and deletions of tables that a manifest lists, oldest first.
// It skips an incomplete last record, and then torn is true.
func readManifest(path string) (changes []*pb.ManifestChange, torn bool, err error) {
	file, err := readRecords(path, len(manifestHeader))
	if err != nil {
		return nil, false, err
	}
	if string(file.header) != manifestHeader {
		return nil, false, damagedAt(path, 0)
	}
	for _, body := range file.bodies {
		var set pb.ManifestChangeSet
		if err := proto.Unmarshal(body, &set); err != nil {
			return nil, false, fs.Unreadable(err)
		}
		changes = append(changes, set.Changes...)
	}
	return changes, file.torn, nil
}

// readRegistry returns the decrypted keys of a key registry, by their ids. It skips an incomplete last
// record.
func readRegistry(path string, key []byte) (map[uint64]*pb.DataKey, error) {
	file, err := readRecords(path, registryHeaderSize)
	if err != nil {
		return nil, err
	}
	text, err := y.XORBlockAllocate(file.header[aes.BlockSize:], key, file.header[:aes.BlockSize])
	if err != nil {
		return nil, err
	}
	if string(text) != registryText {
		return nil, fs.Unreadable(badger.ErrEncryptionKeyMismatch)
	}
	registry := map[uint64]*pb.DataKey{}
	for _, body := range file.bodies {
		stored := &pb.DataKey{}
		if err := proto.Unmarshal(body, stored); err != nil {
			return nil, fs.Unreadable(err)
		}
		if len(stored.Iv) != aes.BlockSize { // zeros pass for empty records, and the cipher would panic
			return nil, fmt.Errorf("a key in %s has no nonce: %w", path, fs.ErrCorrupt)
		}
		stored.Data, err = y.XORBlockAllocate(stored.Data, key, stored.Iv)
		if err != nil {
			return nil, err
		}
		registry[stored.KeyId] = stored
	}
	return registry, nil
}
