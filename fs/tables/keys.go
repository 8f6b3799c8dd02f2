package tables

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	iofs "io/fs"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
)

// Badger encrypts each table with a data key. It stores these in a file, the key registry, and encrypts
// them with the database's master key. That file begins with a nonce and the encrypted registryText.
const (
	registryText       = "Hello Badger"
	registryHeaderSize = aes.BlockSize + len(registryText)
)

// openRegistry opens the key registry of the closed database in dir. encryption is the master key.
// Without one, openRegistry returns an empty registry.
func openRegistry(dir string, encryption []byte) (*badger.KeyRegistry, error) {
	if len(encryption) == 0 {
		return badger.OpenKeyRegistry(badger.KeyRegistryOptions{InMemory: true})
	}
	// Check the file before Badger reads it, because Badger panics if it ends in zeros.
	_, err := readDataKeys(dir, encryption)
	if err != nil && !errors.Is(err, iofs.ErrNotExist) { // Badger creates the registry after the manifest
		return nil, err
	}
	registry, err := badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: dir, ReadOnly: true, EncryptionKey: encryption})
	if err != nil {
		return nil, fs.Unreadable(err)
	}
	return registry, nil
}

// readDataKeys reads the key registry in dir, and decrypts its data keys with the master key encryption.
// The database may be open. If Badger is still writing the last key, that key is skipped: no table uses
// it yet.
func readDataKeys(dir string, encryption []byte) ([]*pb.DataKey, error) {
	path := filepath.Join(dir, badger.KeyRegistryFileName)
	file, err := readRecords(path, registryHeaderSize)
	if err != nil {
		return nil, err
	}
	text, err := y.XORBlockAllocate(file.header[aes.BlockSize:], encryption, file.header[:aes.BlockSize])
	if err != nil {
		return nil, err
	}
	if string(text) != registryText {
		return nil, fs.Unreadable(badger.ErrEncryptionKeyMismatch)
	}
	var keys []*pb.DataKey
	for _, body := range file.bodies {
		stored := &pb.DataKey{}
		if err := proto.Unmarshal(body, stored); err != nil {
			return nil, fs.Unreadable(err)
		}
		if len(stored.Iv) != aes.BlockSize { // zeros pass for empty records, and the cipher would panic
			return nil, fmt.Errorf("a key in %s has no nonce: %w", path, fs.ErrCorrupt)
		}
		stored.Data, err = y.XORBlockAllocate(stored.Data, encryption, stored.Iv)
		if err != nil {
			return nil, err
		}
		keys = append(keys, stored)
	}
	return keys, nil
}

// decryptIndex finds the data key of an encrypted table among keys, and returns it with the table's
// decrypted index. first identifies the table: it is the key of its first entry, with the timestamp.
//
// The manifest would name the right key, but it may no longer list the table: a compaction removes a
// table from the manifest while the database still uses it.
func decryptIndex(keys []*pb.DataKey, index, first []byte) (*pb.DataKey, []byte, error) {
	for _, key := range slices.Backward(keys) { // most tables have the newest
		if plain := tryKey(key, index, first); plain != nil {
			return key, plain, nil
		}
	}
	return nil, nil, errors.New("no key in the key registry fits it")
}

// tryKey returns the decrypted index if that names first as the table's first entry. Otherwise the key
// is wrong, and it returns nil.
func tryKey(key *pb.DataKey, index, first []byte) []byte {
	defer func() { _ = recover() }() // a wrong key yields offsets beyond the index; the result is nil then
	data, nonce := index[:len(index)-aes.BlockSize], index[len(index)-aes.BlockSize:]
	// An index can be megabytes long, and there are many keys to try: Badger adds one every ten days.
	// So decrypt only four bytes first. They are an offset into the index, and with a wrong key that
	// offset is nearly always too large.
	root, err := y.XORBlockAllocate(data[:4], key.Data, nonce)
	if err != nil || int64(binary.LittleEndian.Uint32(root)) >= int64(len(data)) {
		return nil
	}
	plain, err := y.XORBlockAllocate(data, key.Data, nonce)
	var block fb.BlockOffset
	if err != nil || !fb.GetRootAsTableIndex(plain, 0).Offsets(&block, 0) || !bytes.Equal(block.KeyBytes(), first) {
		return nil
	}
	return plain
}

// findDataKey returns the data key of the table at path, or nil if the database is not encrypted. The
// arguments are those of openBlocks.
func findDataKey(path string, first, encryption []byte) (*pb.DataKey, error) {
	if len(encryption) == 0 {
		return nil, nil
	}
	b, err := openBlocks(path, first, encryption)
	if err != nil {
		return nil, err
	}
	return b.key, b.close()
}
