package ledger

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

func ok[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// next opens a ledger as the next process does.
func next(t *testing.T, l *Ledger) *Ledger {
	t.Helper()
	n := ok(Open(ok(unix.Dup(l.Descriptor()))))
	t.Cleanup(n.Close)
	if err := n.Load(); err != nil {
		t.Fatal(err)
	}
	return n
}

func addLease(l *Ledger, ino fs.Ino) *Lease {
	record := l.Leases.Reserve()
	l.Leases.Publish(record, uint64(ino))
	return record
}

func inheritedLeases(l *Ledger) (inos []fs.Ino) {
	for _, record := range l.Leases.Inherited() {
		inos = append(inos, record.Ino)
	}
	slices.Sort(inos)
	return inos
}

func TestTables_KeepExactlyThePublishedRecords(t *testing.T) {
	l := ok(New())
	defer l.Close()
	var want []fs.Ino
	for ino := fs.Ino(1); ino < 30_000; ino++ { // several chunks, between those of another table
		if record := addLease(l, ino); ino%3 == 0 {
			l.Leases.Remove(record)
		} else {
			want = append(want, ino)
		}
		if ino%100 == 0 {
			l.AddChange(ino, false)
		}
	}
	l.Leases.Reserve()
	second := next(t, l)
	if got := inheritedLeases(second); !slices.Equal(got, want) || len(second.Changes.Inherited()) != 299 {
		t.Fatalf("%d leases, want %d", len(got), len(want))
	}
	addLease(second, 40_000)
	if third := next(t, second); !slices.Equal(inheritedLeases(third), append(want, 40_000)) || third.Process.Load() != 2 {
		t.Error("the third process has other leases")
	}
}

func TestClose_KeepsLaterWritesFromTheNextProcess(t *testing.T) {
	l := ok(New())
	record := addLease(l, 7)
	kept := ok(Open(ok(unix.Dup(l.Descriptor()))))
	defer kept.Close()
	l.Close()
	l.Leases.Remove(record)
	for ino := range fs.Ino(10_000) {
		addLease(l, 8+ino)
	}
	l.LockLosses.Add(1)
	l.Losses.Set(&Losses{Count: 1})
	n := next(t, kept)
	if got := inheritedLeases(n); !slices.Equal(got, []fs.Ino{7}) || n.LockLosses.Load() != 0 || ok(n.Losses.Get()) != nil {
		t.Errorf("leases %v", got)
	}
}

func TestNote_IsReplacedAsAWholeAndFreesItsMemory(t *testing.T) {
	l := ok(New())
	defer l.Close()
	reader, written := next(t, l), make(chan struct{})
	go func() {
		defer close(written)
		for n := range uint64(300) {
			l.Losses.Set(&Losses{Count: n, Paths: []string{strings.Repeat("\xff", int(n)<<10)}})
		}
	}()
	for done := false; !done; {
		select {
		case <-written:
			done = true
		default:
		}
		if got := ok(reader.Losses.Get()); got != nil && len(got.Paths[0]) != int(got.Count)<<10 {
			t.Fatalf("note %d has %d bytes", got.Count, len(got.Paths[0]))
		}
	}
	var st unix.Stat_t
	if err := unix.Fstat(l.Descriptor(), &st); err != nil || st.Blocks*512 > 8<<20 {
		t.Errorf("%d bytes in use, %v", st.Blocks*512, err)
	}
	if l.Losses.Set(nil); ok(reader.Losses.Get()) != nil {
		t.Error("the note is still there")
	}
}

func TestOpen_RefusesOtherFormatsAndFiles(t *testing.T) {
	l := ok(New())
	defer l.Close()
	ok(unix.Pwrite(l.Descriptor(), []byte{Format + 1}, 8))
	if _, err := Open(ok(unix.Dup(l.Descriptor()))); !errors.Is(err, fs.ErrNotSupported) {
		t.Error(err)
	}
	if _, err := Open(ok(unix.MemfdCreate("empty", 0))); !errors.Is(err, fs.ErrInvalid) {
		t.Error(err)
	}
}

// A running mount hands these records to the next release. If you move a field or change its meaning,
// raise the constant Format, and add code that still reads the previous layout.
func TestFormat_HasTheseLayouts(t *testing.T) {
	for typ, want := range map[reflect.Type]string{
		reflect.TypeFor[header](): "360: magic@0 format@8 tables@16 notes@144 counters@272",
		reflect.TypeFor[Counters](): "88: Process@0 LockLosses@8 SyncError@16 Replayed@24 LockedUpto@32 DentriesFor@40 " +
			"LoggedFor@48 LastItem@56 NewestBuffer@64 Deliveries@72 IsLate@76 Halted@80",
		reflect.TypeFor[Base](): "336: Ino@0 Stand@8 Version@16 Size@24 WrittenAt@32 UID@40 GID@44 Mode@48 Type@52 " +
			"IsNew@53 IsLeased@54 IsUnnamed@55 IsForeign@56 IsCopy@57 IsChecked@58 LacksData@59 Name@64",
		reflect.TypeFor[Receipt](): "64: Request@0 Item@8 TxSeq@16 TxSession@24 Ino@32 Replaced@40 Bytes@48 Op@56 IsUnknown@60",
		reflect.TypeFor[piece]():   "16: number@0 offset@8 length@12",
		reflect.TypeFor[head]():    "40: piece@0 kind@16 itemLength@20 txSession@24 txSeq@32",
		reflect.TypeFor[Request](): "512: _@0 Bytes@0",
		reflect.TypeFor[Handle](): "328: Ino@0 ID@8 Request@16 LockLosses@24 Until@32 Flags@40 IsDir@44 " +
			"LostStores@45 LossesSeen@46 State@48 Name@56",
		reflect.TypeFor[HandleState](): "8: Locks@0 Failed@4",
		reflect.TypeFor[Lease]():       "8: Ino@0",
		reflect.TypeFor[Change]():      "296: Ino@0 Error@8 Unreported@12 Unsynced@16 Created@20 Content@21 Losses@22 Name@24",
		reflect.TypeFor[Place]():       "304: Node@0 Lookups@8 Parent@16 Unsure@24 Cycle@26 Name@32",
		reflect.TypeFor[Dentry]():      "296: Dir@0 Name@8 Reply@280",
		reflect.TypeFor[Reply]():       "16: Unique@0 Thread@8",
		reflect.TypeFor[Helper]():      "16: PID@0 Start@8",
		reflect.TypeFor[Unclosed]():    "296: Ino@0 Writer@8 IfOpen@16 Name@24",
		reflect.TypeFor[Access]():      "32: Ino@0 Process@8 Mode@16 UID@20 GID@24",
		reflect.TypeFor[Name]():        "272: Dir@0 IsDir@8 len@9 bytes@10",
	} {
		got := fmt.Sprint(typ.Size(), ":")
		for field := range typ.Fields() {
			got += fmt.Sprintf(" %s@%d", field.Name, field.Offset)
		}
		if got != want {
			t.Errorf("%s is %q", typ.Name(), got)
		}
	}
}
