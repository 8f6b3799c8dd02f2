package statedb

import (
	"fmt"
	"testing"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/test/dice"
)

func TestEmptyRanges_ContainNoKey(t *testing.T) {
	db, err := badger.OpenManaged(badger.DefaultOptions(t.TempDir()).WithLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	key := func(n int) []byte { return fmt.Appendf(nil, "s%c%04d", 'a'+rune(n%2), n) }
	exists := map[int]bool{}
	for ts := uint64(1); ts <= 3; ts++ { // some keys exist, some were deleted, and some are written later
		txn := db.NewTransactionAt(ts, true)
		for range 40 {
			n := dice.N(1000)
			if ts == 2 {
				err = txn.Delete(key(n))
			} else {
				err = txn.Set(key(n), []byte("x"))
			}
			if err != nil {
				t.Fatal(err)
			}
			if ts < 3 {
				exists[n] = ts == 1
			}
		}
		if err := txn.CommitAt(ts, nil); err != nil {
			t.Fatal(err)
		}
	}
	txn := db.NewTransactionAt(2, false)
	defer txn.Discard()
	r, known := emptyRanges{txn: txn}, 0
	for round := range 100 {
		for n, end := dice.N(1000), 1000+round; n < end; n += 1 + dice.N(5) {
			switch {
			case r.contain(key(n)):
				if known++; exists[n] {
					t.Fatalf("key %d exists", n)
				}
			case !exists[n]:
				r.missed(key(n))
			}
		}
	}
	if known == 0 {
		t.Error("no key was in a range")
	}
}
