package tables

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/test/must"
)

func TestManifest_AFlippedBitIsDamageAndATornEndIsNot(t *testing.T) {
	dir := t.TempDir()
	db := must.Get(badger.Open(smallOptions(dir, nil)))
	must.Do(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte("key"), nil) }))
	must.Do(db.Close())
	path := filepath.Join(dir, badger.ManifestFilename)
	sound := must.Get(os.ReadFile(path))
	read := func(content []byte) error {
		must.Do(os.WriteFile(path, content, 0o600))
		return Check(dir, nil)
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

func TestReadListing_FindsNoDamageWhileTheManifestGrows(t *testing.T) {
	path := newManifest(t)
	empty := must.Get(os.Stat(path)).Size()
	record := creation(1, 20) // longer than the file was, which Badger's replay takes for damage
	for range 3000 {
		must.Do(os.Truncate(path, empty))
		var writer sync.WaitGroup
		writer.Go(func() { appendTo(path, record) })
		var list listing
		var err error
		for len(list.keys) == 0 && err == nil {
			list, err = readListing(filepath.Dir(path), nil)
			runtime.Gosched() // for the writer, if there is only one processor
		}
		writer.Wait()
		must.Succeed(t, err)
	}
}

// Linux shows a write in pieces, and the writer may stall between two of them for any time.
func TestGuard_TakesNoPartOfAnAppendForDamage(t *testing.T) {
	db, table := openEncrypted(t)
	dir := db.Opts().Dir
	registry := must.Get(os.ReadFile(filepath.Join(dir, badger.KeyRegistryFileName)))
	for file, record := range map[string][]byte{
		badger.ManifestFilename:    creation(100, 130), // longer than the file
		badger.KeyRegistryFileName: registry[registryHeaderSize:],
	} {
		for i := range record {
			appendTo(filepath.Join(dir, file), record[i:i+1])
			if err := errors.Join(readWithNewGuard(db), VerifyFile(db, table)); err != nil {
				t.Fatalf("%s with %d of %d new bytes: %v", file, i+1, len(record), err)
			}
		}
	}
}

func TestGuard_FindsDamageInTheManifestAndTheKeyRegistryOfAnOpenDatabase(t *testing.T) {
	db, table := openEncrypted(t)
	for file, first := range map[string]int{
		badger.ManifestFilename:    len(manifestHeader),
		badger.KeyRegistryFileName: registryHeaderSize,
	} {
		path := filepath.Join(db.Opts().Dir, file)
		sound := must.Get(os.ReadFile(path))
		expectDamage := func(name string) {
			guarded, verified := readWithNewGuard(db), VerifyFile(db, table)
			if !errors.Is(guarded, fs.ErrCorrupt) || !errors.Is(verified, fs.ErrCorrupt) {
				t.Errorf("%s, %s: the guard says %v, and VerifyFile %v", file, name, guarded, verified)
			}
		}
		damaged := map[string][]byte{
			"empty":                    nil,
			"garbage":                  slices.Concat(sound[:first], bytes.Repeat([]byte{0xa5}, len(sound)-first)),
			"a record that seems torn": slices.Concat(sound[:first+2], bytes.Repeat([]byte{0xa5}, 6), sound[first+recordHead:]),
		}
		for bit := range 8 * len(sound) {
			flipped := slices.Clone(sound)
			flipped[bit/8] ^= 1 << (bit % 8)
			damaged[fmt.Sprint("bit ", bit)] = flipped
		}
		for name, content := range damaged {
			must.Do(os.WriteFile(path, content, 0o600))
			expectDamage(name)
		}
		must.Do(os.Remove(path))
		expectDamage("missing")
		must.Do(os.WriteFile(path, sound, 0o600))
	}
}

func TestVerifyFile_SkipsAReplacedTableDuringTheNextAppend(t *testing.T) {
	db, table := openEncrypted(t)
	deletion := manifestRecord(&pb.ManifestChange{Id: db.Tables()[0].ID, Op: pb.ManifestChange_DELETE})
	appendTo(filepath.Join(db.Opts().Dir, badger.ManifestFilename), slices.Concat(deletion, creation(100, 130)[:20]))
	must.Succeed(t, errors.Join(readWithNewGuard(db), VerifyFile(db, table)))
}

func TestCheck_RefusesAKeyRegistryThatEndsInZerosOrInPartOfAKey(t *testing.T) {
	key := testKeys["encrypted"]
	dir, _, _ := databaseWithTable(t, key)
	path := filepath.Join(dir, badger.KeyRegistryFileName)
	sound := must.Get(os.ReadFile(path))
	for name, end := range map[string][]byte{"zeros": make([]byte, 64), "part of a key": sound[registryHeaderSize:][:20]} {
		must.Do(os.WriteFile(path, slices.Concat(sound, end), 0o600))
		if err := Check(dir, key); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestReadListing_AgreesWithBadgerAfterCompactionsAndNewKeys(t *testing.T) {
	dir, key := t.TempDir(), testKeys["encrypted"]
	for round := range 12 {
		db := must.Get(badger.Open(smallOptions(dir, key).WithEncryptionKeyRotationDuration(0).WithCompactL0OnClose(round%5 == 4)))
		must.Do(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte{byte(round % 3)}, nil) }))
		must.Do(db.Close())
	}
	file := must.Get(os.Open(filepath.Join(dir, badger.ManifestFilename)))
	defer file.Close()
	manifest, _, err := badger.ReplayManifestFile(file, 0, badger.DefaultOptions(dir))
	must.Succeed(t, err)
	registry := must.Get(badger.OpenKeyRegistry(badger.KeyRegistryOptions{Dir: dir, ReadOnly: true, EncryptionKey: key}))
	got := must.Get(readListing(dir, key)).keys
	if len(got) != len(manifest.Tables) || len(got) < 2 || manifest.Deletions == 0 {
		t.Fatalf("%d tables; Badger has %d, after %d deletions", len(got), len(manifest.Tables), manifest.Deletions)
	}
	for id, table := range manifest.Tables {
		if !proto.Equal(got[id], must.Get(registry.DataKey(table.KeyID))) {
			t.Errorf("the table %d does not have the key %d", id, table.KeyID)
		}
	}
}

// openEncrypted returns an open database, and the path of its only table.
func openEncrypted(t *testing.T) (*badger.DB, string) {
	key := testKeys["encrypted"]
	dir, table, _ := databaseWithTable(t, key)
	db := must.Get(badger.OpenManaged(smallOptions(dir, key)))
	t.Cleanup(func() { must.Succeed(t, db.Close()) })
	return db, table
}

// readWithNewGuard checks a look-up with a Guard that has to read the manifest first.
func readWithNewGuard(db *badger.DB) error {
	guard := NewGuard(db)
	return errors.Join(guard.Key([]byte("key-0001"), math.MaxUint64), guard.Close())
}

func smallOptions(dir string, key []byte) badger.Options {
	return badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20).
		WithCompression(options.None).WithEncryptionKey(key).WithIndexCacheSize(1 << 20)
}

// newManifest creates an empty Badger database, closes it, and returns the path of its MANIFEST file.
func newManifest(t *testing.T) string {
	dir := t.TempDir()
	db := must.Get(badger.Open(smallOptions(dir, nil)))
	must.Do(db.Close())
	return filepath.Join(dir, badger.ManifestFilename)
}

// creation returns a record of the manifest that adds the tables from first to last.
func creation(first, last uint64) []byte {
	var changes []*pb.ManifestChange
	for id := first; id <= last; id++ {
		changes = append(changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_CREATE})
	}
	return manifestRecord(changes...)
}

func manifestRecord(changes ...*pb.ManifestChange) []byte {
	body := must.Get(proto.Marshal(&pb.ManifestChangeSet{Changes: changes}))
	head := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	head = binary.BigEndian.AppendUint32(head, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(head, body...)
}

func appendTo(path string, data []byte) {
	f := must.Get(os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0))
	must.Get(f.Write(data))
	must.Do(f.Close())
}
