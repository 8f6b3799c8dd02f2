package tables

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"

	"dfs/fs"
	"dfs/test/tier"
)

const guardedKeys = 500

func guardedKey(i int) []byte { return fmt.Appendf(nil, "key-%04d", i) }

// openGuarded returns a database with one table in level 0 for each of the timestamps 1 to
// versions. Each table has all keys. Only Flatten compacts them.
func openGuarded(t *testing.T, key []byte, versions uint64) *badger.DB {
	t.Helper()
	o := badger.DefaultOptions(t.TempDir()).WithLogger(nil).WithCompression(options.None).WithNumCompactors(0).WithNumLevelZeroTables(2).
		WithMemTableSize(8 << 20).WithEncryptionKey(key).WithBlockCacheSize(int64(len(key))).WithIndexCacheSize(int64(len(key)) << 20).
		WithChecksumVerificationMode(options.OnBlockRead)
	for ts := uint64(1); ; ts++ {
		db, err := badger.OpenManaged(o)
		if err != nil {
			t.Fatal(err)
		}
		if ts > versions {
			t.Cleanup(func() { _ = db.Close() })
			return db
		}
		txn := db.NewTransactionAt(ts, true)
		for i := range guardedKeys {
			err = errors.Join(err, txn.Set(guardedKey(i), bytes.Repeat([]byte{byte(ts)}, 60)))
		}
		if err := errors.Join(err, txn.CommitAt(ts, nil), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

func closeGuard(t *testing.T, g *Guard) {
	if err := g.Close(); err != nil {
		t.Error(err)
	}
}

// hasNewest reports whether Badger finds the version of a key at a timestamp.
func hasNewest(db *badger.DB, key []byte, ts uint64) (ok bool) {
	defer func() { _ = recover() }() // at damaged lengths
	txn := db.NewTransactionAt(ts, false)
	defer txn.Discard()
	item, err := txn.Get(key)
	return err == nil && item.Version() == ts
}

func TestGuard_RefusesEachResultThatAFlippedBitInABlockMakesWrong(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		t.Run(name, func(t *testing.T) {
			db := openGuarded(t, key, 2)
			path := Files(db)[1]
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			wrong := 0
			for at := 3900; at < 4200; at += 3 { // around the end of the first block
				flip(t, path, at, content[at])
				for i := 0; i < 120; i += 7 {
					if hasNewest(db, guardedKey(i), 2) {
						continue
					}
					wrong++
					g := NewGuard(db)
					if err := g.Key(guardedKey(i), 2); !errors.Is(err, fs.ErrCorrupt) {
						t.Errorf("byte %d flipped, key %d: %v", at, i, err)
					}
					closeGuard(t, g)
				}
				flip(t, path, at, content[at]^4)
			}
			if wrong == 0 {
				t.Error("Badger has returned no wrong result")
			}
		})
	}
}

func TestGuard_RefusesEachResultThatADamagedIndexMakesWrong(t *testing.T) {
	tier.Slow.Test(t)
	t.Parallel()
	db := openGuarded(t, nil, 2)
	path := Files(db)[1]
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	intact, err := openBlocks(path, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	places := map[string][]int{}
	add := func(name string, part []byte) {
		for i := range part {
			places[name] = append(places[name], bytes.LastIndex(content, part)+i)
		}
	}
	add("filter", intact.index.BloomFilterBytes())
	for i := range intact.count {
		var block fb.BlockOffset
		intact.index.Offsets(&block, i)
		add("first keys", block.KeyBytes())
	}
	if err := intact.close(); err != nil {
		t.Fatal(err)
	}
	for name, list := range places {
		wrong := 0
		for _, at := range list[len(list)-100:] {
			g := NewGuard(db)
			if err := g.Key(guardedKey(0), 2); err != nil { // which verifies the whole index
				t.Fatal(err)
			}
			flip(t, path, at, content[at])
			for i := range guardedKeys {
				if !hasNewest(db, guardedKey(i), 2) {
					if wrong++; !errors.Is(g.Key(guardedKey(i), 2), fs.ErrCorrupt) {
						t.Errorf("%s: byte %d flipped, and key %d is accepted", name, at, i)
					}
				}
			}
			flip(t, path, at, content[at]^4)
			closeGuard(t, g)
		}
		if wrong == 0 {
			t.Errorf("%s: Badger has returned no wrong result", name)
		}
	}
}

func TestGuard_AcceptsKeysThatAnIntactDatabaseLacks(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		g := NewGuard(openGuarded(t, key, 2))
		for i := range 10 * guardedKeys {
			if err := g.Key(fmt.Appendf(guardedKey(i/8), "-%d", i), 2); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		closeGuard(t, g)
	}
}

func TestGuard_NoticesThatACompactionHasReadADamagedBlock(t *testing.T) {
	t.Parallel()
	for name, key := range testKeys {
		for _, damaged := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", damaged: ", damaged), func(t *testing.T) {
				db := openGuarded(t, key, 3)
				g := NewGuard(db)
				defer closeGuard(t, g)
				last := guardedKey(guardedKeys - 1)
				if err := g.Key(last, 3); err != nil {
					t.Fatal(err)
				}
				path := Files(db)[2]
				if content, err := os.ReadFile(path); err != nil {
					t.Fatal(err)
				} else if damaged {
					flip(t, path, 5000, content[5000])
				}
				if err := errors.Join(db.Flatten(1), Verify(db)); err != nil || hasNewest(db, last, 3) == damaged {
					t.Fatalf("the compaction has not dropped just what follows damage: %v", err)
				}
				if err := g.Key(last, 3); errors.Is(err, fs.ErrCorrupt) != damaged || err != nil && !damaged {
					t.Errorf("got %v", err)
				}
				if _, err := os.Stat(path); !damaged && !errors.Is(err, os.ErrNotExist) {
					t.Errorf("the replaced table was not deleted: %v", err)
				}
				if err := g.Range(guardedKey(0), 3, last, math.MaxUint64); (err != nil) != damaged {
					t.Errorf("a later read: %v", err)
				}
			})
		}
	}
}
