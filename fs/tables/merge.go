package tables

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"

	"dfs/fs"
	"dfs/fs/durable"
)

// inValueLog is the flag of a record whose value is a pointer: a file's number, a length and an
// offset, each of 32 bits in the machine's byte order.
const inValueLog = 1 << 1

// pointerOf returns the value-log file and the length of a record's value; 0 if it is in the table.
func pointerOf(v y.ValueStruct) (file, length uint32) {
	if v.Meta&inValueLog == 0 {
		return 0, 0
	}
	return binary.NativeEndian.Uint32(v.Value), binary.NativeEndian.Uint32(v.Value[4:])
}

// compareRecords orders tables by their present records. A value keeps its key and version when
// Badger moves it to a newer value-log file, so among equals the newest file comes first. Badger
// itself goes by the levels of the tables, which only the manifest knows.
func compareRecords(a, b *table.Iterator) int {
	if order := y.CompareKeys(a.Key(), b.Key()); order != 0 {
		return order
	}
	fileA, _ := pointerOf(a.Value())
	fileB, _ := pointerOf(b.Value())
	return cmp.Compare(fileB, fileA)
}

// mergeTables writes all versions of all keys of verified tables to new tables, whose ids begin at
// firstID. After an error it removes the new ones.
func mergeTables(dir string, ids []uint64, firstID uint64) (_ []uint64, err error) {
	out := &tableWriter{dir: dir, nextID: firstID}
	defer func() {
		if err != nil {
			err = errors.Join(err, out.discard())
		}
	}()
	var queue []*table.Iterator // sorted by compareRecords
	enqueue := func(it *table.Iterator) {
		if it.Valid() {
			at, _ := slices.BinarySearchFunc(queue, it, compareRecords)
			queue = slices.Insert(queue, at, it)
		}
	}
	unread := 0
	for _, id := range ids {
		path := table.NewFilename(id, dir)
		file, err := z.OpenMmapFile(path, os.O_RDONLY, 0)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close(-1) }() // it was only read; see checkTable
		t, err := table.OpenTable(file, table.Options{ReadOnly: true, ChkMode: options.OnBlockRead})
		if err != nil {
			return nil, unreadable(path, err)
		}
		unread += int(t.KeyCount())
		it := t.NewIterator(table.NOCACHE)
		it.Rewind()
		enqueue(it)
	}
	for ; len(queue) > 0; unread-- {
		it := queue[0]
		queue = slices.Delete(queue, 0, 1)
		if err := out.add(it.Key(), it.Value()); err != nil {
			return nil, err
		}
		it.Next()
		enqueue(it)
	}
	if unread != 0 { // an iterator ends silently at a damaged block
		return nil, fmt.Errorf("%d records of the tables in %s cannot be read: %w", unread, dir, fs.ErrCorrupt)
	}
	err = out.finishTable()
	return out.written, err
}

// tableWriter writes sorted records to tables of Badger's usual size.
type tableWriter struct {
	dir     string
	nextID  uint64
	builder *table.Builder // nil between two tables
	lastKey []byte
	written []uint64
}

// add ignores a second record with the same key and version. It keeps the versions of a key in one
// table: a compaction that got only the deletion would drop it, and the value would return.
func (w *tableWriter) add(key []byte, v y.ValueStruct) error {
	if bytes.Equal(key, w.lastKey) {
		return nil
	}
	if w.builder != nil && w.builder.ReachedCapacity() && !y.SameKey(key, w.lastKey) {
		if err := w.finishTable(); err != nil {
			return err
		}
	}
	if w.builder == nil {
		o := badger.DefaultOptions(w.dir)
		w.builder = table.NewTableBuilder(table.Options{TableSize: uint64(o.BaseTableSize), BlockSize: o.BlockSize,
			BloomFalsePositive: o.BloomFalsePositive})
	}
	_, length := pointerOf(v)
	w.builder.Add(key, v, length)
	w.lastKey = append(w.lastKey[:0], key...)
	return nil
}

func (w *tableWriter) finishTable() error {
	if w.builder == nil {
		return nil
	}
	err := durable.WriteFile(table.NewFilename(w.nextID, w.dir), w.builder.Finish(), 0o600)
	w.builder.Close()
	w.builder = nil
	if err != nil {
		return err
	}
	w.written = append(w.written, w.nextID)
	w.nextID++
	return nil
}

func (w *tableWriter) discard() (err error) {
	if w.builder != nil {
		w.builder.Close()
	}
	for _, id := range w.written {
		err = errors.Join(err, os.Remove(table.NewFilename(id, w.dir)))
	}
	return err
}
