package losses

import (
	"errors"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/test/must"
)

func TestReaders_ClearNothingForEachOther(t *testing.T) {
	for first := range 4 {
		table := New(ledger.Private())
		before := table.Open(7)
		table.Record(7, OfData, fs.ErrFenced)
		if table.ForClose(7, &before) == nil || table.ForClose(7, new(table.Open(7))) == nil {
			t.Fatal("close reports nothing")
		}
		if first == 3 && table.ForRename(7) == nil {
			t.Fatal("the file can be renamed")
		}
		readers := []func() error{table.ForSync,
			func() error { return table.ForFsync(7, &before) }, func() error { return table.ForFsync(7, new(table.Open(7))) }}
		for i := range readers {
			i = (first + i) % len(readers)
			if once, twice := readers[i](), readers[i](); once == nil || twice != nil {
				t.Errorf("reader %d after reader %d: got %v, and then %v", i, first, once, twice)
			}
		}
		table.Closed(7)
		if table.AnyIncomplete() || len(table.entries) > 0 {
			t.Error("the table is not empty")
		}
	}
}

func TestPeek_ReportsALossAndLeavesItForFsync(t *testing.T) {
	table := New(ledger.Private())
	c := table.Open(7)
	table.Record(7, OfData, fs.ErrFenced)
	if table.Peek(7, &c) == nil || table.ForFsync(7, &c) == nil || table.Peek(7, &c) != nil {
		t.Error("Peek must report the loss until an fsync has")
	}
}

func TestCountThatOverflows_FailsEachFsync(t *testing.T) {
	table := New(ledger.Private())
	c := table.Open(7)
	for range countMax + 1 {
		table.Record(7, OfData, fs.ErrNoSpace)
		if table.ForFsync(7, &c) == nil {
			t.Fatal("a loss is not reported")
		}
	}
}

func TestRecordWithoutACount_IsReportedToOpenDescriptors(t *testing.T) {
	l := ledger.Private()
	old := l.AddChange(7, false)
	old.Error.Store(uint32(fs.CodeQuota))
	table := New(l)
	table.Inherit([]*ledger.Change{old})
	if err := table.ForFsync(7, new(CursorOf(&ledger.Handle{}))); !errors.Is(err, fs.ErrQuota) {
		t.Errorf("got %v", err)
	}
}

func TestLossOfData_OutlivesACloseAndACrash(t *testing.T) {
	l := must.Get(ledger.New())
	defer l.Close()
	table := New(l)
	c := table.Open(7)
	table.Record(7, OfData, fs.ErrQuota)
	if once, twice := table.ForClose(7, &c), table.ForClose(7, &c); once == nil || twice != nil || table.Peek(7, &c) == nil {
		t.Errorf("close reports %v, and then %v; Peek reports %v", once, twice, table.Peek(7, &c))
	}
	table.Closed(7)

	next := must.Get(ledger.Open(must.Get(syscall.Dup(l.Descriptor()))))
	defer next.Close()
	must.Succeed(t, next.Load())
	table = New(next)
	table.Inherit(next.Changes.Inherited())
	for call, err := range map[string]error{
		"rename": table.ForRename(7), "fsync": table.ForFsync(7, new(table.Open(7))), "sync": table.ForSync(),
	} {
		if !errors.Is(err, fs.ErrQuota) {
			t.Errorf("%s: %v", call, err)
		}
	}
}

func TestLossOfAFile_IsReportedByItsDirectoryIfThatIsOpenedLater(t *testing.T) {
	const dir, file = 2, 7
	l := ledger.Private()
	l.SetNamer(func(ino fs.Ino, name *ledger.Name) {
		if ino == file {
			name.Set(dir, "f", false)
		}
	})
	table := New(l)
	table.Record(file, OfData, fs.ErrQuota)
	if err := table.ForFsync(dir, new(table.Open(dir))); !errors.Is(err, fs.ErrQuota) {
		t.Errorf("got %v", err)
	}
}
