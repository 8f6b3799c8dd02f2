package tables

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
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
	const whenCreated = manifestHeaderSize + recordHead // a new manifest has one empty record
	for length := range len(sound) + 1 {
		if err := read(sound[:length]); (err == nil) != (length >= whenCreated) || err != nil && !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("the first %d bytes: %v", length, err)
		}
	}
}

func TestCheck_RefusesTablesWithoutAManifest(t *testing.T) {
	dir, table, _ := databaseWithTable(t, nil)
	must.Do(os.Remove(filepath.Join(dir, badger.ManifestFilename)))
	if err := Check(dir, nil); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("with a table: %v", err)
	}
	must.Succeed(t, os.Remove(table), Check(dir, nil))
}

// Linux shows a write in pieces, and the writer may stall between two of them for any time.
func TestGuard_TakesNoPartOfAnAppendForDamage(t *testing.T) {
	db, table := openEncrypted(t)
	path := filepath.Join(db.Opts().Dir, badger.KeyRegistryFileName)
	record := must.Get(os.ReadFile(path))[registryHeaderSize:]
	for i := range record {
		appendTo(path, record[i:i+1])
		if err := errors.Join(readWithNewGuard(db), VerifyFile(db, table)); err != nil {
			t.Fatalf("with %d of %d new bytes: %v", i+1, len(record), err)
		}
	}
}

func TestGuard_FindsDamageInTheKeyRegistryOfAnOpenDatabase(t *testing.T) {
	db, table := openEncrypted(t)
	path := filepath.Join(db.Opts().Dir, badger.KeyRegistryFileName)
	sound := must.Get(os.ReadFile(path))
	expectDamage := func(name string) {
		guarded, verified := readWithNewGuard(db), VerifyFile(db, table)
		if !errors.Is(guarded, fs.ErrCorrupt) || !errors.Is(verified, fs.ErrCorrupt) {
			t.Errorf("%s: the guard says %v, and VerifyFile %v", name, guarded, verified)
		}
	}
	const first = registryHeaderSize
	damaged := map[string][]byte{
		"empty":                    nil,
		"only the header":          sound[:first],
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
}

func TestGuard_JudgesATableThatTheManifestDoesNotList(t *testing.T) {
	header := []byte("Bdgr\x00\x00\x00\x08")
	deletion := manifestRecord(&pb.ManifestChange{Id: 1, Op: pb.ManifestChange_DELETE})
	for name, manifest := range map[string][]byte{
		"just replaced":                     slices.Concat(header, creation(1, 1), deletion),
		"rewritten, during the next append": slices.Concat(header, manifestRecord(), creation(100, 130)[:20]),
		"cut between two records":           slices.Concat(header, manifestRecord()),
	} {
		db, table := openEncrypted(t)
		must.Do(os.WriteFile(filepath.Join(db.Opts().Dir, badger.ManifestFilename), manifest, 0o600))
		if err := errors.Join(readWithNewGuard(db), VerifyFile(db, table)); err != nil {
			t.Errorf("%s, a sound table: %v", name, err)
		}
		flip(t, table, 10, must.Get(os.ReadFile(table))[10])
		guarded, verified := readWithNewGuard(db), VerifyFile(db, table)
		if !errors.Is(guarded, fs.ErrCorrupt) || !errors.Is(verified, fs.ErrCorrupt) {
			t.Errorf("%s, a damaged table: the guard says %v, and VerifyFile %v", name, guarded, verified)
		}
	}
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

func TestFindDataKey_AgreesWithBadgerAfterCompactionsAndNewKeys(t *testing.T) {
	dir, key := t.TempDir(), testKeys["encrypted"]
	for round := range 12 {
		db := must.Get(badger.Open(smallOptions(dir, key).WithEncryptionKeyRotationDuration(0).WithCompactL0OnClose(round%5 == 4)))
		must.Do(db.Update(func(txn *badger.Txn) error { return txn.Set([]byte{byte(round % 3)}, nil) }))
		must.Do(db.Close())
	}
	want := must.Get(listTables(dir, key))
	db := must.Get(badger.Open(smallOptions(dir, key)))
	defer db.Close()
	used := map[uint64]bool{}
	for i, info := range db.Tables() {
		got := must.Get(findDataKey(Files(db)[i], info.Left, key))
		if !proto.Equal(got, want[info.ID]) {
			t.Errorf("the table %d has the key %d, not %d", info.ID, want[info.ID].KeyId, got.KeyId)
		}
		used[got.KeyId] = true
	}
	if len(used) < 2 {
		t.Fatalf("the tables use %d keys", len(used))
	}
}

func TestTryKey_RefusesGarbageThatBeginsWithAValidOffset(t *testing.T) {
	key, random := &pb.DataKey{Data: make([]byte, 32)}, rand.NewChaCha8([32]byte{})
	plain, nonce := make([]byte, 512), make([]byte, aes.BlockSize)
	for root := range uint32(len(plain)) {
		must.Get(random.Read(plain))
		binary.LittleEndian.PutUint32(plain, root)
		if tryKey(key, append(must.Get(y.XORBlockAllocate(plain, key.Data, nonce)), nonce...), []byte("first key")) != nil {
			t.Errorf("the offset %d passes", root)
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

// readWithNewGuard checks a look-up with a Guard that has to read the key registry first.
func readWithNewGuard(db *badger.DB) error {
	guard := NewGuard(db)
	return errors.Join(guard.Key([]byte("key-0001"), math.MaxUint64), guard.Close())
}

func smallOptions(dir string, key []byte) badger.Options {
	return badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20).
		WithCompression(options.None).WithEncryptionKey(key).WithIndexCacheSize(1 << 20)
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
