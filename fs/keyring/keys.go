package keyring

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"os"
	"path/filepath"
	"strings"

	"dfs/fs"
	"dfs/fs/durable"
)

// Name is the name of the file with the data keys, in the directory of a node.
const Name = "KEYS"

// Overhead is how many bytes longer a sealed message is: the id of the data key, the nonce and the
// tag.
const Overhead = idSize + nonceSize + tagSize

const (
	idSize  = 4
	version = 1 // of the file
)

// Keys are the data keys of a node. Its methods may be called from any goroutine.
type Keys struct {
	plain  [][keySize]byte
	cipher []*xaes
}

// file is each of the two equal halves of the file Name: a damaged one would cost all data.
// The id of a data key is its place in Keys. No key is ever removed.
type file struct {
	Version int
	Master  string // fingerprint of the master key with which all data keys are encrypted
	Keys    [][]byte
}

// Open returns the data keys of a node, which are in dir. The first time, it creates them. If the
// first master key is a new one, Open encrypts the data keys with it, and adds a data key for what
// will be written from now on; then the old master key is needed no longer. Without master keys, and
// if dir has no data keys, it returns nil.
//
// ErrPermission: the master key that is needed is not among masters. ErrCorrupt: the file is damaged.
func Open(dir string, masters []Master) (*Keys, error) {
	path := filepath.Join(dir, Name)
	text, err := os.ReadFile(path)
	switch missing := errors.Is(err, iofs.ErrNotExist); {
	case missing && len(masters) == 0:
		return nil, nil
	case missing:
		k := &Keys{}
		k.addNew()
		return k, k.write(path, masters[0])
	case err != nil:
		return nil, err
	case len(masters) == 0:
		return nil, fmt.Errorf("the data in %s is encrypted, and no encryption key is given: %w", dir, fs.ErrPermission)
	}
	for _, half := range [][]byte{text[:len(text)/2], text[len(text)/2:]} {
		k, halfErr := decrypt(path, half, masters)
		if halfErr == nil {
			return k, k.update(path, text, half, masters[0])
		}
		if err == nil || errors.Is(halfErr, fs.ErrPermission) { // a wrong key can be corrected, damage cannot
			err = halfErr
		}
	}
	return nil, err
}

// update replaces the file if it has another master key, or a damaged half.
func (k *Keys) update(path string, text, good []byte, master Master) error {
	f := file{}
	switch err := json.Unmarshal(good, &f); {
	case err != nil:
		return err
	case f.Master != master.Fingerprint():
		k.addNew()
	case bytes.Equal(text, bytes.Repeat(good, 2)):
		return nil
	}
	return k.write(path, master)
}

func damaged(path string) error {
	return fmt.Errorf("%s is damaged, and without it the data of this node cannot be read: "+
		"restore the file from a backup, or replace the node: %w", path, fs.ErrCorrupt)
}

// decrypt returns the keys in a half of the file.
func decrypt(path string, half []byte, masters []Master) (*Keys, error) {
	f := file{}
	if err := json.Unmarshal(half, &f); err != nil || len(f.Keys) == 0 {
		return nil, damaged(path)
	}
	if f.Version > version {
		return nil, fmt.Errorf("%s has version %d, and this program knows version %d: start a newer program: %w",
			path, f.Version, version, fs.ErrNotSupported)
	}
	var given []string
	for _, m := range masters {
		if given = append(given, m.Fingerprint()); m.Fingerprint() != f.Master {
			continue
		}
		k := &Keys{}
		for id, sealed := range f.Keys {
			if len(sealed) < nonceSize {
				return nil, damaged(path)
			}
			key, err := newXAES(m).open(nil, sealed[:nonceSize], sealed[nonceSize:], wrapped(id))
			if err != nil || len(key) != keySize {
				return nil, damaged(path)
			}
			k.add([keySize]byte(key))
		}
		return k, nil
	}
	return nil, fmt.Errorf("%s needs the encryption key with the fingerprint %s, and the given ones have %s; "+
		"after a change of the key, the old one must stay in the second line until this node has started: "+
		"%w", path, f.Master, strings.Join(given, ", "), fs.ErrPermission)
}

// wrapped is the context with which a data key is encrypted.
func wrapped(id int) []byte { return fmt.Appendf(nil, "dfs data key %d", id) }

func (k *Keys) add(key [keySize]byte) {
	k.plain, k.cipher = append(k.plain, key), append(k.cipher, newXAES(key))
}

func (k *Keys) addNew() {
	var fresh [keySize]byte
	rand.Read(fresh[:]) // never fails
	k.add(fresh)
}

// write writes all data keys to the file, encrypted with a master key.
func (k *Keys) write(path string, master Master) error {
	f := file{Version: version, Master: master.Fingerprint()}
	for id, key := range k.plain {
		nonce := make([]byte, nonceSize, nonceSize+keySize+tagSize)
		rand.Read(nonce)
		f.Keys = append(f.Keys, newXAES(master).seal(nonce, nonce, key[:], wrapped(id)))
	}
	line, err := json.Marshal(&f)
	if err == nil {
		err = durable.WriteFile(path, bytes.Repeat(append(line, '\n'), 2), 0o600)
	}
	if err != nil {
		return fmt.Errorf("store the data keys: %w", err)
	}
	return nil
}

// Seal encrypts a message and appends it to dst: it is Overhead bytes longer then. Only Open with the
// same context returns it.
func (k *Keys) Seal(dst, plain, context []byte) []byte {
	id := len(k.cipher) - 1
	dst = binary.LittleEndian.AppendUint32(dst, uint32(id))
	var nonce [nonceSize]byte
	rand.Read(nonce[:])
	return k.cipher[id].seal(append(dst, nonce[:]...), nonce[:], plain, context)
}

// Open appends a message from Seal to dst. ErrCorrupt: it is damaged, has another context, or comes
// from another node.
func (k *Keys) Open(dst, sealed, context []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, fmt.Errorf("an encrypted message of %d bytes: %w", len(sealed), fs.ErrCorrupt)
	}
	id := binary.LittleEndian.Uint32(sealed)
	if uint64(id) >= uint64(len(k.cipher)) {
		return nil, fmt.Errorf("a message is encrypted with data key %d, and this node has %d keys: %w",
			id, len(k.cipher), fs.ErrCorrupt)
	}
	plain, err := k.cipher[id].open(dst, sealed[idSize:][:nonceSize], sealed[idSize+nonceSize:], context)
	if err != nil {
		return nil, fmt.Errorf("an encrypted message: %w: %w", err, fs.ErrCorrupt)
	}
	return plain, nil
}

// Derive returns a key for a library that encrypts its files itself. It never changes. Each purpose
// has its own.
func (k *Keys) Derive(purpose string) ([]byte, error) {
	return hkdf.Key(sha256.New, k.plain[0][:], nil, "dfs "+purpose, keySize)
}

// Plain returns the data keys themselves, for another process of the same node.
func (k *Keys) Plain() (keys [][]byte) {
	if k != nil {
		for _, key := range k.plain {
			keys = append(keys, key[:])
		}
	}
	return keys
}

// FromPlain returns the Keys whose Plain is keys, or nil if there are none.
func FromPlain(keys [][]byte) (*Keys, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	k := &Keys{}
	for _, key := range keys {
		if len(key) != keySize {
			return nil, fmt.Errorf("a data key has %d bytes: %w", len(key), fs.ErrInvalid)
		}
		k.add([keySize]byte(key))
	}
	return k, nil
}
