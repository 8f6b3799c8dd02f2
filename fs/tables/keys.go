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

// The header of the key registry is a nonce, and then registryText, encrypted.
const (
	registryText       = "Hello Badger"
	registryHeaderSize = aes.BlockSize + len(registryText)
)

// openRegistry opens the key registry of the closed database in dir. It is empty if encryption is.
func openRegistry(dir string, encryption []byte) (*badger.KeyRegistry, error) {
	if len(encryption) == 0 {
		return badger.OpenKeyRegistry(badger.KeyRegistryOptions{InMemory: true})
	}
	// This comes first, because Badger panics if the file ends in zeros.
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

// readDataKeys returns the decrypted keys in the key registry of the database in dir, which may be
// open. Badger stores a key before a table that needs it, so an incomplete last record is skipped.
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

// findDataKey returns the key that encrypts the table at path, or nil if encryption is empty. first
// is the table's first key, with its timestamp.
//
// It tries the keys of the registry, because the manifest of an open database may not list the table:
// a compaction deletes a table there before the database stops using it.
func findDataKey(path string, first, encryption []byte) (key *pb.DataKey, err error) {
	if len(encryption) == 0 {
		return nil, nil
	}
	keys, err := readDataKeys(filepath.Dir(path), encryption)
	if err != nil {
		return nil, fmt.Errorf("read the keys of the tables: %w", err)
	}
	b := &blocks{}
	if b.file, err = mapFile(path); err != nil {
		return nil, unreadable(path, err)
	}
	defer func() { _ = b.close() }() // it was only read
	err = catchPanics(path, func() error {
		index, err := b.storedIndex()
		if err != nil {
			return err
		}
		for _, candidate := range slices.Backward(keys) { // most tables have the newest
			if decryptsIndex(candidate, index, first) {
				key = candidate
				return nil
			}
		}
		return errors.New("no key in the key registry fits it")
	})
	return key, err
}

// decryptsIndex reports whether key turns an encrypted index into that of a table that begins with first.
func decryptsIndex(key *pb.DataKey, index, first []byte) bool {
	defer func() { _ = recover() }() // a wrong key yields offsets beyond the index; the result is false then
	data, nonce := index[:len(index)-aes.BlockSize], index[len(index)-aes.BlockSize:]
	// An index can have megabytes, and Badger adds a key every ten days. The first four bytes are an
	// offset into the index, so they rule out nearly all wrong keys.
	root, err := y.XORBlockAllocate(data[:4], key.Data, nonce)
	if err != nil || int64(binary.LittleEndian.Uint32(root)) >= int64(len(data)) {
		return false
	}
	plain, err := y.XORBlockAllocate(data, key.Data, nonce)
	var block fb.BlockOffset
	return err == nil && fb.GetRootAsTableIndex(plain, 0).Offsets(&block, 0) && bytes.Equal(block.KeyBytes(), first)
}
