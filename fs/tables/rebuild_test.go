package tables

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"

	"dfs/fs"
	"dfs/test/must"
)

var noLog = slog.New(slog.DiscardHandler)

func TestRebuild_LeavesWhatACrashHasTornToBadger(t *testing.T) {
	dir, _, sound := databaseWithTable(t, nil)
	half := len(sound) / 2
	for name, content := range map[string][]byte{"empty": nil, "zeros": make([]byte, len(sound)),
		"its beginning": slices.Concat(sound[:half], make([]byte, half)),
		"its end":       slices.Concat(make([]byte, half), sound[half:])} {
		must.Do(os.WriteFile(table.NewFilename(99, dir), content, 0o600))
		before := must.Get(tablesIn(dir))
		if err := errors.Join(Rebuild(dir, noLog), Check(dir, nil)); err != nil || !slices.Equal(must.Get(tablesIn(dir)), before) {
			t.Errorf("%s: %v, with the tables %v", name, err, must.Get(tablesIn(dir)))
		}
	}
	must.Do(os.Remove(filepath.Join(dir, badger.ManifestFilename)))
	if err := errors.Join(Rebuild(dir, noLog), Check(dir, nil)); !errors.Is(err, fs.ErrCorrupt) {
		t.Errorf("a damaged table without a manifest: %v", err)
	}
}

func TestRebuild_DoesNotReviveAReplacedTable(t *testing.T) {
	dir := t.TempDir()
	update := func(change func(*badger.Txn) error) {
		db := must.Get(badger.Open(smallOptions(dir, nil).WithCompactL0OnClose(true)))
		must.Succeed(t, db.Update(change), db.Close())
	}
	update(func(txn *badger.Txn) error { return errors.Join(txn.Set([]byte("a"), nil), txn.Set([]byte("b"), nil)) })
	path := table.NewFilename(must.Get(tablesIn(dir))[0], dir)
	replaced := must.Get(os.ReadFile(path))
	update(func(txn *badger.Txn) error { return txn.Delete([]byte("a")) })
	if _, err := os.Stat(path); err == nil {
		t.Fatal("no compaction has replaced the table")
	}
	must.Do(os.WriteFile(path, replaced, 0o600))
	before := must.Get(tablesIn(dir))
	if err := Rebuild(dir, noLog); err != nil || !slices.Equal(must.Get(tablesIn(dir)), before) {
		t.Errorf("%v, with the tables %v", err, must.Get(tablesIn(dir)))
	}
}

func TestMergeTables_TakesTheNewestPointerAndKeepsAKeyInOneTable(t *testing.T) {
	const keys = 60_000
	dir := t.TempDir()
	w := &tableWriter{dir: dir, nextID: 1}
	for _, in := range []struct {
		version uint64
		file    uint32
	}{{1, 3}, {1, 300}, {1, 4}, {2, 300}} {
		pointer := append(binary.NativeEndian.AppendUint32(nil, in.file), make([]byte, 8)...)
		for n := range keys {
			must.Do(w.add(y.KeyWithTs(fmt.Appendf(nil, "%09d", n), in.version), y.ValueStruct{Meta: inValueLog, Value: pointer}))
		}
		must.Do(w.finishTable())
	}
	merged, records := must.Get(mergeTables(dir, w.written, w.nextID)), 0
	for _, id := range merged {
		file := must.Get(z.OpenMmapFile(table.NewFilename(id, dir), os.O_RDONLY, 0))
		it := must.Get(table.OpenTable(file, table.Options{ReadOnly: true})).NewIterator(table.NOCACHE)
		for it.Rewind(); it.Valid(); it.Next() {
			if number, _ := pointerOf(it.Value()); number != 300 {
				t.Fatalf("%q points into the file %d", it.Key(), number)
			}
			records++
		}
		must.Do(file.Close(-1))
		if records%2 != 0 {
			t.Errorf("table %d ends between two versions of a key", id)
		}
	}
	if records != 2*keys || len(merged) < 2 {
		t.Errorf("%d records in %d tables", records, len(merged))
	}
}
