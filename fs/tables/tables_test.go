package tables

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"dfs/fs"
	"dfs/test/tier"
)

// testKeys are the encryption keys with which damage must be found.
var testKeys = map[string][]byte{"plain": nil, "encrypted": bytes.Repeat([]byte{7}, 32)}

func open(t *testing.T, dir string, key []byte) *badger.DB {
	t.Helper()
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithCompression(options.None).
		WithEncryptionKey(key).WithBlockCacheSize(int64(len(key))).WithIndexCacheSize(int64(len(key)) << 20).
		WithChecksumVerificationMode(options.OnBlockRead))
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// databaseWithTable returns a closed database that has one table with many blocks.
func databaseWithTable(t *testing.T, key []byte) (dir, path string, content []byte) {
	t.Helper()
	dir = t.TempDir()
	db := open(t, dir, key)
	err := db.Update(func(txn *badger.Txn) error {
		for i := range 500 {
			if err := txn.Set(fmt.Appendf(nil, "key-%04d", i), bytes.Repeat([]byte{byte(i)}, 60)); err != nil {
				return err
			}
		}
		return nil
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	list, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(list) != 1 {
		t.Fatalf("tables %v, %v", list, err)
	}
	content, err = os.ReadFile(list[0])
	if err != nil {
		t.Fatal(err)
	}
	return dir, list[0], content
}

func flip(t *testing.T, path string, at int, old byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{old ^ 4}, int64(at))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestCheck_FindsAFlippedBitAnywhereInATable(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	for name, key := range testKeys {
		t.Run(name, func(t *testing.T) {
			dir, path, content := databaseWithTable(t, key)
			if err := Check(dir, key); err != nil {
				t.Fatalf("check of an intact database: %v", err)
			}
			for at := range content {
				if at%37 != 0 && at < len(content)-200 {
					continue
				}
				flip(t, path, at, content[at])
				if err := Check(dir, key); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("byte %d of %d flipped: %v", at, len(content), err)
				}
				flip(t, path, at, content[at]^4)
			}
			if err := Check(dir, key); err != nil {
				t.Fatalf("check after the repair: %v", err)
			}
		})
	}
}

func TestCheck_RefusesAnotherKey(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		dir, _, _ := databaseWithTable(t, key)
		for other, wrong := range map[string][]byte{"plain": nil, "encrypted": testKeys["encrypted"],
			"another": make([]byte, 32)} {
			if err := Check(dir, wrong); other != name && !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("%s, with the key %s: %v", name, other, err)
			}
		}
	}
}

func TestCheck_FindsAMissingTableAndIgnoresUnlistedOnes(t *testing.T) {
	t.Parallel()
	dir, path, content := databaseWithTable(t, nil)
	leftover := filepath.Join(dir, "000099.sst") // as an interrupted compaction leaves it
	if err := os.WriteFile(leftover, content[:100], 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Check(dir, nil); err != nil {
		t.Errorf("check with a table that is not in the manifest: %v", err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := Check(dir, nil); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("check with a missing table: %v", err)
	}
	if err := Check(t.TempDir(), nil); err != nil {
		t.Errorf("check of an empty directory: %v", err)
	}
}

// The database is open and mapped when the bit is flipped. Badger itself does not report it.
func TestVerify_FindsAFlippedBitInAnOpenDatabase(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		t.Run(name, func(t *testing.T) {
			dir, path, content := databaseWithTable(t, key)
			for _, at := range []int{100, len(content) / 2} { // in the first block, and in a later one
				db := open(t, dir, key)
				if err := Verify(db); err != nil {
					t.Fatalf("check of an intact database: %v", err)
				}
				flip(t, path, at, content[at])
				if err := Verify(db); !errors.Is(err, fs.ErrCorrupt) {
					t.Errorf("verify: %v", err)
				}
				flip(t, path, at, content[at]^4)
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestVerifyFile_FindsDamageUnlessTheTableWasRemoved(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		t.Run(name, func(t *testing.T) {
			dir, path, content := databaseWithTable(t, key)
			db := open(t, dir, key)
			defer func() { _ = db.Close() }()
			if files := Files(db); len(files) != 1 || files[0] != path {
				t.Fatalf("the tables are %v, want %s", files, path)
			}
			if err := VerifyFile(db, path); err != nil {
				t.Fatalf("verify an intact table: %v", err)
			}
			flip(t, path, 10, content[10])
			if err := VerifyFile(db, path); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("verify a damaged table: %v", err)
			}
			if err := db.DropAll(); err != nil {
				t.Fatal(err)
			}
			if err := VerifyFile(db, path); err != nil {
				t.Errorf("verify a table that the database has removed: %v", err)
			}
		})
	}
}
