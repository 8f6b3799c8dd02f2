package savedlog

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func tempRoot(t *testing.T) *os.Root {
	root := must.Get(os.OpenRoot(t.TempDir()))
	t.Cleanup(func() { _ = root.Close() })
	return root
}

// write returns the work of one write to a file of Version 1.
func write(number uint64, ino fs.Ino) Work {
	return Work{Entries: []Entry{{Number: number, Bytes: []byte("content"), Inos: []fs.Ino{ino}, Subject: ino}},
		Bases: []Base{{Ino: ino, Version: 1, Type: fs.TypeRegular}}}
}

// fill returns the content of a log with some records, and where each of them ends.
func fill(t *testing.T, records ...Record) (content []byte, ends []int) {
	dir := tempRoot(t)
	l := must.Get(Create(dir, &records[0]))
	for i := range records {
		if i > 0 {
			must.Succeed(t, l.Append(&records[i]))
		}
		ends = append(ends, int(must.Get(dir.Stat(Name)).Size()))
	}
	must.Succeed(t, l.Close())
	return must.Get(dir.ReadFile(Name)), ends
}

func open(t *testing.T, dir *os.Root, content []byte) (*Log, error) {
	must.Succeed(t, dir.WriteFile(Name, content, 0o600))
	return Open(dir)
}

func numbersIn(l *Log) (numbers []uint64) {
	for _, e := range must.Get(l.Read()).Work().Entries {
		numbers = append(numbers, e.Number)
	}
	return numbers
}

func TestTornEnd_CostsOnlyItsRecord(t *testing.T) {
	content, ends := fill(t, Record{Work: write(1, 7)}, Record{Work: write(2, 7)})
	dir := tempRoot(t)
	for size := ends[0]; size < ends[1]; size++ {
		l := must.Get(open(t, dir, content[:size]))
		must.Succeed(t, l.Append(&Record{Work: write(3, 7)}))
		if got := numbersIn(l); !slices.Equal(got, []uint64{1, 3}) {
			t.Fatalf("cut at %d, the log has the entries %v", size, got)
		}
		must.Succeed(t, l.Close())
	}
}

func TestDamagedByte_IsFoundAndNothingIsCutOff(t *testing.T) {
	content, _ := fill(t, Record{Work: write(1, 7)}, Record{Work: write(2, 7)})
	dir := tempRoot(t)
	for i := range content {
		damaged := bytes.Clone(content)
		damaged[i] ^= 0x10
		if _, err := open(t, dir, damaged); !errors.Is(err, fs.ErrCorrupt) || !bytes.Equal(must.Get(dir.ReadFile(Name)), damaged) {
			t.Fatalf("with byte %d damaged: %v", i, err)
		}
	}
}

func TestManyAttempts_DoNotMakeTheFileGrow(t *testing.T) {
	dir := tempRoot(t)
	l := must.Get(Create(dir, &Record{Origin: Origin{Time: 5}, Work: write(1, 7), Deaths: 1}))
	defer l.Close()
	for seq := range uint64(2000) {
		must.Succeed(t, l.Append(&Record{Progress: Progress{Tx: fs.TxID{Seq: seq}, Sent: []uint64{1}}}))
	}
	before := must.Get(l.Read())
	if size := must.Get(dir.Stat(Name)).Size(); size > wasteMin {
		t.Errorf("the file has %d bytes", size)
	}
	if after := must.Get(l.Read()); !reflect.DeepEqual(before, after) || after.Work().Entries[0].Tx.Seq != 1999 {
		t.Errorf("the state is %+v, and was %+v", after, before)
	}
}

func TestProgress_CountsAlthoughTheDiskRefusesIt(t *testing.T) {
	dir := tempRoot(t)
	l := must.Get(Create(dir, &Record{Work: write(1, 7)}))
	defer l.Close()
	must.Succeed(t, l.Append(&Record{Work: write(2, 7)}), l.file.Close())
	l.file = must.Get(dir.Open(Name)) // only for reading
	tx := fs.TxID{Seq: 5}
	if l.Advance(Progress{Done: []uint64{1}, Bases: []Base{{Ino: 7, Stand: 8}}, Tx: tx, Sent: []uint64{2}}) == nil {
		t.Fatal("the disk has taken the record")
	}
	if w := must.Get(l.Read()).Work(); len(w.Entries) != 1 || w.Entries[0].Tx != tx || w.Bases[0].Stand != 8 {
		t.Errorf("the work is %+v", w)
	}
}

func TestLaterWorkOnAnotherVersion_MakesTheFileAConflict(t *testing.T) {
	later := write(2, 7)
	later.Bases[0].Version++
	content, _ := fill(t, Record{Work: write(1, 7)}, Record{Work: later}, Record{Work: write(3, 8)}, Record{Work: write(4, 8)})
	l := must.Get(open(t, tempRoot(t), content))
	defer l.Close()
	if bases := must.Get(l.Read()).Work().Bases; !bases[0].IsForeign || bases[1].IsForeign {
		t.Errorf("the bases are %+v", bases)
	}
}

func TestClosedLog_TakesNoWork(t *testing.T) {
	l := must.Get(Create(tempRoot(t), &Record{Work: write(1, 7)}))
	if l.CloseIfEmpty() {
		t.Fatal("a log with an entry is closed")
	}
	must.Succeed(t, l.Append(&Record{Removed: 7}))
	if l.Has(7) || !l.CloseIfEmpty() {
		t.Fatal("the entry of a removed file stays")
	}
	if err := l.Append(&Record{Work: write(2, 7)}); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("Append: %v", err)
	}
}

// A later release must read this file. Gob drops a field that has got another name, without an error.
func TestFormat1_IsReadWhole(t *testing.T) {
	blob := fs.BlobID{Session: 3, Counter: 4}
	session := fs.Session{ID: 3, Epoch: 2, Cluster: "c", Root: 5, Squash: fs.Squash{All: true, UID: 6, GID: 7}}
	base := Base{Ino: 7, Stand: 8, Version: 9, Size: 10, WrittenAt: 11, UID: 12, GID: 13, Mode: 0o640, Type: fs.TypeRegular,
		IsNew: true, IsUnnamed: true, IsForeign: true, IsCopy: true, Name: fs.Name{Dir: 5, Name: "f"}, LacksData: true,
		Layouts: []*fs.Layout{{Attr: fs.Attr{Ino: 7, Version: 9, Size: 10}, More: 1, Index: 14,
			Extents: []fs.Extent{{Off: 1, Len: 2, Blob: blob, BlobOff: 3}, {Off: 4, Len: 1, Data: []byte("x")}},
			Blobs:   []fs.BlobInfo{{ID: blob, Length: 5, Sum: 6, Replicas: []fs.NodeID{"n1"}}}}}}
	want := Record{Origin: Origin{Session: session, Time: 15}, Removed: 16, Ended: []fs.Session{session}, Deaths: 1,
		Work: Work{Bases: []Base{base}, Paths: map[fs.Ino]string{5: "/d"},
			Entries: []Entry{{Number: 1, Bytes: []byte("entry"), Inos: []fs.Ino{7}, Subject: 7, Tx: fs.TxID{Session: 3, Seq: 17},
				GivesName: true}}},
		Progress: Progress{Done: []uint64{2}, Bases: []Base{base}, Tx: fs.TxID{Session: 4, Seq: 18}, Sent: []uint64{1}}}
	file := must.Get(os.Open("testdata/format1.log"))
	defer file.Close()
	var got []Record
	must.Succeed(t, scan(file, func(r *Record, _ int64) { got = append(got, *r) }))
	if !reflect.DeepEqual(got, []Record{want}) {
		t.Errorf("the records are %+v, want %+v", got, want)
	}
}
