package statedb

import (
	"errors"
	"fmt"
	"testing"

	badger "github.com/dgraph-io/badger/v4"
)

// scanned returns the keys and values that Scan finds.
func scanned(t *testing.T, r *txnReader, from, to string) (keys []string) {
	t.Helper()
	err := r.Scan([]byte(from), []byte(to), func(key, value []byte) bool {
		keys = append(keys, string(key)+"="+string(value))
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestScan_SeesTheNewestVersionOfLiveKeysOnly(t *testing.T) {
	dir := t.TempDir()
	db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	d := &database{db: db, recent: newRecentValues(1 << 20), log: memtableLog{dir: dir}}
	t.Cleanup(func() {
		if err := d.close(); err != nil {
			t.Error(err)
		}
	})
	at := func(ts uint64, fn func(w *batchWriter) error) {
		t.Helper()
		w := newBatchWriter(d, Checkpoint{}, Position{Index: ts}, 0, nil, func() error { return nil })
		defer w.discard()
		if err := fn(w); err != nil {
			t.Fatal(err)
		}
		if err := w.commit(); err != nil {
			t.Fatal(err)
		}
	}
	for ts := uint64(1); ts <= 3; ts++ {
		at(ts, func(w *batchWriter) error {
			for _, k := range []string{"a", "b", "c", "d"} {
				if err := w.Set([]byte(k), fmt.Append(nil, ts)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	at(4, func(w *batchWriter) error { return w.Delete([]byte("b")) })
	at(5, func(w *batchWriter) error { return w.Set([]byte("c"), []byte("5")) })
	at(6, func(w *batchWriter) error { return w.Set([]byte("b"), []byte("6")) })
	for _, c := range []struct {
		ts       uint64
		from, to string
		want     string
	}{
		{2, "a", "z", "[a=2 b=2 c=2 d=2]"},
		{4, "a", "z", "[a=3 c=3 d=3]"},
		{5, "a", "d", "[a=3 c=5]"},
		{6, "b", "d", "[b=6 c=5]"},
		{6, "bb", "c", "[]"},
	} {
		txn := db.NewTransactionAt(c.ts, false)
		r := &txnReader{txn: txn}
		if got := fmt.Sprint(scanned(t, r, c.from, c.to)); got != c.want {
			t.Errorf("at timestamp %d, scan of [%s, %s): got %s, want %s", c.ts, c.from, c.to, got, c.want)
		}
		r.close()
		txn.Discard()
	}
}

// A deleted key must stay deleted when its older versions and the mark are in different tables.
func TestDelete_HidesOlderVersions(t *testing.T) {
	dir := t.TempDir()
	for round := range uint64(3) {
		db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil))
		if err != nil {
			t.Fatal(err)
		}
		d := &database{db: db, recent: newRecentValues(0), log: memtableLog{dir: dir}}
		for ts := 2*round + 1; ts <= 2*round+2; ts++ {
			w := newBatchWriter(d, Checkpoint{Position: Position{Index: ts - 1}}, Position{Index: ts}, 0, nil,
				func() error { return nil })
			if ts%2 == 0 {
				err = w.Delete([]byte("k"))
			} else {
				err = w.Set([]byte("k"), []byte("value"))
			}
			if err = errors.Join(err, w.commit()); err != nil {
				t.Fatal(err)
			}
			w.discard()
		}
		for ts := uint64(1); ts <= 2*round+2; ts++ {
			txn := db.NewTransactionAt(ts, false)
			if got, err := getValue(nil, txn, stateKey([]byte("k"))); err != nil || (got == nil) != (ts%2 == 0) {
				t.Errorf("round %d, timestamp %d: got %q, %v", round, ts, got, err)
			}
			txn.Discard()
		}
		if err := d.close(); err != nil { // writes the memtable to a table
			t.Fatal(err)
		}
	}
}

// BenchmarkScan_BeforeTombstones scans an empty range. Many deleted keys come after it.
func BenchmarkScan_BeforeTombstones(b *testing.B) {
	dir := b.TempDir()
	db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil))
	if err != nil {
		b.Fatal(err)
	}
	d := &database{db: db, recent: newRecentValues(1 << 20), log: memtableLog{dir: dir}}
	defer d.close()
	for _, del := range []bool{false, true} {
		w := newBatchWriter(d, Checkpoint{}, Position{Index: 1}, 0, nil, func() error { return nil })
		for i := range 20000 {
			key := fmt.Appendf(nil, "r%08d", i)
			if del {
				err = w.Delete(key)
			} else {
				err = w.Set(key, []byte("x"))
			}
			if err != nil {
				b.Fatal(err)
			}
		}
		if err := w.commit(); err != nil {
			b.Fatal(err)
		}
	}
	txn := db.NewTransactionAt(2, false)
	defer txn.Discard()
	r := &txnReader{txn: txn}
	defer r.close()
	for b.Loop() {
		if err := r.Scan([]byte("o"), []byte("p"), func(_, _ []byte) bool { return true }); err != nil {
			b.Fatal(err)
		}
	}
}
