package torture

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// at sets the times and the mount of a record: "2-5" means called at 2, returned at 5.
func at(when string, mount int, r Record) Record {
	if _, err := fmt.Sscanf(when, "%d-%d", &r.Call, &r.Return); err != nil {
		panic(err)
	}
	r.Mount, r.Worker = mount, mount
	return r
}

var (
	a, b = Name{0, 0}, Name{0, 1}
	c    = Name{1, 2}
)

func write(slot int, value uint32) Record {
	return Record{Op: Op{Kind: Write, File: narrow, Slot: slot, Value: value}}
}

func read(slot int, values ...uint32) Record {
	return Record{Op: Op{Kind: Read, File: narrow, Slot: slot}, Values: values}
}

func size(file int, bytes int64) Record { return Record{Op: Op{Kind: Size, File: file}, Size: bytes} }

func add(value uint32) Record { return Record{Op: Op{Kind: Append, File: log, Value: value}} }

func all(values ...uint32) Record {
	return Record{Op: Op{Kind: ReadAll, File: log}, Values: values, Size: 8 * int64(len(values))}
}

func truncate(slot int) Record { return Record{Op: Op{Kind: Truncate, File: narrow, Slot: slot}} }

func mapped(slot int, values ...uint32) Record {
	return Record{Op: Op{Kind: ReadMap, File: narrow, Slot: slot}, Values: values}
}

func synced(r Record) Record { r.Op.Sync = true; return r }

func failed(r Record, errno syscall.Errno) Record { r.Errno = errno; return r }

func on(kind Kind, name Name) Record { return Record{Op: Op{Kind: kind, Name: name}} }

func two(kind Kind, from, to Name) Record { return Record{Op: Op{Kind: kind, Name: from, To: to}} }

func created(name Name, ino uint64) Record { r := on(Create, name); r.Ino = ino; return r }

func opened(name Name, ino uint64) Record { r := on(Open, name); r.Ino = ino; return r }

func stat(name Name, ino, nlink uint64) Record {
	r := on(Stat, name)
	r.Ino, r.Nlink = ino, nlink
	return r
}

func statDir(name Name, ino uint64) Record { r := on(Stat, name); r.Ino, r.IsDir = ino, true; return r }

func link(ino uint64, to Name) Record { r := two(Link, a, to); r.Ino = ino; return r }

func list(dir int, names ...string) Record {
	r := on(List, Name{Dir: dir})
	for _, n := range names {
		r.Names = append(r.Names, Entry{Name: n})
	}
	return r
}

const (
	good = true
	bad  = false
)

// example is a history that the models must accept (good) or reject (bad). If fenced is set, the
// session of mount 1 ends between 50 and 60.
type example struct {
	name   string
	want   bool
	fenced bool
	of     []Record
}

var histories = []example{
	{"operations one after the other", good, false, []Record{at("1-2", 0, write(0, 7)), at("3-4", 1, read(0, 7)),
		at("5-6", 1, size(narrow, 8))}},
	{"a concurrent read returns the old or the new value", good, false, []Record{at("1-9", 0, write(0, 7)),
		at("2-3", 1, read(0)), at("4-5", 1, read(0, 7))}},
	{"a stale read", bad, false, []Record{at("1-2", 0, write(0, 7)), at("3-4", 0, write(0, 8)), at("5-6", 1, read(0, 7))}},
	{"a stale size", bad, false, []Record{at("1-2", 0, write(0, 7)), at("3-4", 1, size(narrow, 0))}},
	{"a read of the old value after one of the new", bad, false, []Record{at("1-9", 0, write(0, 7)),
		at("2-3", 1, read(0, 7)), at("4-5", 0, read(0))}},
	{"a hole reads as zero", good, false, []Record{at("1-2", 0, write(2, 7)), at("3-4", 1, read(1, 0)), at("3-4", 1, read(3))}},
	{"a truncated slot comes back as zero", good, false, []Record{at("1-2", 0, write(1, 7)), at("3-4", 0, truncate(1)),
		at("5-6", 1, write(2, 8)), at("7-8", 1, read(1, 0))}},
	{"a truncated slot comes back", bad, false, []Record{at("1-2", 0, write(1, 7)), at("3-4", 0, truncate(1)),
		at("5-6", 1, write(2, 8)), at("7-8", 1, read(1, 7))}},
	{"a mapping beyond the end", good, false, []Record{at("1-2", 0, failed(mapped(0), syscall.EFAULT)),
		at("3-4", 1, write(0, 7)), at("5-6", 0, mapped(0, 7)), at("5-6", 0, mapped(3, 0))}},
	{"a stale mapping", bad, false, []Record{at("1-2", 0, write(0, 7)), at("3-4", 1, write(0, 8)), at("5-6", 0, mapped(0, 7))}},

	{"a mapping without what was written", bad, false, []Record{at("1-2", 0, write(0, 7)), at("3-4", 1, mapped(0, 0))}},

	{"appends of two", good, false, []Record{at("1-5", 0, add(1)), at("2-4", 1, add(2)), at("6-7", 0, all(2, 1)),
		at("8-9", 1, size(log, 16))}},
	{"a lost append", bad, false, []Record{at("1-2", 0, add(1)), at("3-4", 1, add(2)), at("5-6", 0, all(2))}},
	{"a read of less than there is", bad, false, []Record{at("1-2", 0, add(1)), at("3-4", 1, add(2)),
		at("5-6", 0, Record{Op: all().Op, Values: []uint32{1}, Size: 16})}},
	{"a read of more than there is", bad, false, []Record{at("1-2", 0, add(1)),
		at("3-4", 1, Record{Op: all().Op, Values: []uint32{1, 0}, Size: 16})}},
	{"an append over a truncated file", good, false, []Record{at("1-2", 0, Record{Op: Op{Kind: Append, File: cutLog, Value: 1}}),
		at("3-4", 1, Record{Op: Op{Kind: Truncate, File: cutLog}}),
		at("5-6", 0, Record{Op: Op{Kind: Append, File: cutLog, Value: 2}}), at("7-8", 1, size(cutLog, 8))}},
	{"an append at an old end of the file", bad, false,
		[]Record{at("1-2", 0, Record{Op: Op{Kind: Append, File: cutLog, Value: 1}}),
			at("3-4", 1, Record{Op: Op{Kind: Truncate, File: cutLog}}),
			at("5-6", 0, Record{Op: Op{Kind: Append, File: cutLog, Value: 2}}), at("7-8", 1, size(cutLog, 16))}},

	{"a scan that sees each slot at another moment", good, false, []Record{at("1-2", 0, write(0, 1)),
		at("3-9", 1, scanned(1, 3)), at("4-5", 0, write(0, 2)), at("6-7", 0, write(1, 3))}},
	{"a scan that sees a slot from before its call", bad, false, []Record{at("1-2", 0, write(0, 1)),
		at("6-9", 1, scanned(1, 3)), at("4-5", 0, write(0, 2)), at("6-7", 0, write(1, 3))}},
	{"a scan that sees a slot from after its return", bad, false, []Record{at("1-2", 0, write(0, 1)),
		at("3-5", 1, scanned(1, 3)), at("6-7", 0, write(1, 3))}},
	{"a scan that ends too early", bad, false, []Record{at("1-2", 0, write(1, 1)), at("3-5", 1, scanned(0))}},
	{"what a scan of another mount has seen is lost", bad, true, []Record{at("1-2", 1, write(0, 1)),
		at("3-4", 0, scanned(1)), at("61-62", 0, read(0))}},
	{"a scan that waits until work is lost", good, true, []Record{at("1-2", 1, synced(write(0, 1))),
		at("3-4", 1, write(1, 2)), at("51-62", 0, scanned(1))}},

	{"unsynced work is lost from its end", good, true, []Record{at("1-2", 1, write(0, 1)), at("3-4", 1, write(0, 2)),
		at("55-70", 0, read(0, 1)), at("71-72", 1, read(0, 1))}},
	{"unsynced work is lost from its beginning", bad, true, []Record{at("1-2", 1, write(0, 1)), at("3-4", 1, write(1, 2)),
		at("61-62", 0, read(0, 0)), at("63-64", 0, read(1, 2))}},
	{"synced work is lost", bad, true, []Record{at("1-2", 1, synced(write(0, 1))), at("3-4", 1, write(0, 2)),
		at("61-62", 0, read(0))}},
	{"work before an fsync is lost", bad, true, []Record{at("1-2", 1, write(0, 1)),
		at("3-4", 1, Record{Op: Op{Kind: Sync, File: narrow}}), at("61-62", 0, read(0))}},
	{"what another mount has seen is lost", bad, true, []Record{at("1-2", 1, write(0, 1)), at("3-4", 0, read(0, 1)),
		at("61-62", 0, read(0))}},
	{"a read of a missing mapped page does not make a change durable", good, true, []Record{at("1-2", 1, write(0, 1)),
		at("3-4", 0, failed(mapped(0), syscall.EFAULT)), at("61-62", 0, read(0))}},
	{"another mount's unsynced work is lost", bad, true, []Record{at("1-2", 0, write(0, 1)), at("61-62", 1, read(0))}},
	{"lost work is read by its mount afterwards", bad, true, []Record{at("1-2", 1, write(0, 1)), at("61-62", 0, read(0)),
		at("63-64", 1, read(0, 1))}},
	{"work is lost before the fault", bad, true, []Record{at("1-2", 1, write(0, 1)), at("3-4", 1, read(0)),
		at("61-62", 0, read(0))}},
	{"a failed write happens late", good, true, []Record{at("51-55", 1, failed(write(0, 1), syscall.EIO)),
		at("61-62", 0, read(0)), at("63-64", 0, read(0, 1))}},
	{"a failed write happens twice", bad, true, []Record{at("51-55", 1, failed(write(0, 1), syscall.EIO)),
		at("61-62", 0, read(0, 1)), at("63-64", 0, write(0, 2)), at("65-66", 1, read(0, 1))}},
	{"a call that fails without a fault", bad, false, []Record{at("1-2", 0, failed(read(0), syscall.EIO))}},
	{"a call that fails on the mount without a fault", bad, true, []Record{at("51-52", 0, failed(read(0), syscall.EIO))}},

	{"two creates of which one wins", good, false, []Record{at("1-5", 0, created(a, 11)),
		at("2-4", 1, failed(on(Create, a), syscall.EEXIST)), at("6-7", 1, stat(a, 11, 1))}},
	{"two exclusive creates that both win", bad, false, []Record{at("1-5", 0, created(a, 11)), at("2-4", 1, created(a, 12))}},
	{"two opens of different files", bad, false, []Record{at("1-5", 0, opened(a, 11)), at("2-4", 1, opened(a, 12))}},
	{"two opens of one file", good, false, []Record{at("1-5", 0, opened(a, 11)), at("2-4", 1, opened(a, 11))}},
	{"a stale negative dentry", bad, false, []Record{at("1-2", 0, failed(on(Stat, a), syscall.ENOENT)),
		at("3-4", 1, created(a, 11)), at("5-6", 0, failed(on(Stat, a), syscall.ENOENT))}},
	{"a stale dentry", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, on(Unlink, a)),
		at("5-6", 0, stat(a, 11, 1))}},
	{"a rename over another", good, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, created(c, 12)),
		at("5-6", 1, two(Rename, a, c)),
		at("7-8", 0, stat(c, 11, 1)), at("7-8", 0, failed(on(Stat, a), syscall.ENOENT))}},
	{"a file that was renamed in both directories", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, two(Rename, a, c)), at("5-6", 0, stat(c, 11, 1)), at("7-8", 0, stat(a, 11, 1))}},
	{"a missing target during a replacing rename", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0,
		created(b, 12)), at("5-9", 1, two(Rename, a, b)), at("6-7", 0, failed(on(Stat, b), syscall.ENOENT))}},
	{"two renames of one file", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-9", 0, two(Rename, a, b)),
		at("4-8", 1, two(Rename, a, c))}},
	{"a NOREPLACE rename that replaces a file", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 0, created(b, 12)), at("5-6", 1, two(NoReplace, a, b))}},
	{"a rename over another name of the same file", good, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 0, link(11, b)), at("5-6", 1, two(Rename, a, b)), at("7-8", 0, stat(a, 11, 2))}},
	{"a rename of a file over a directory", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, on(Mkdir, b)),
		at("5-6", 1, two(Rename, a, b))}},
	{"an exchange", good, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, on(Mkdir, b)),
		at("5-6", 1, two(Exchange, a, b)), at("7-8", 0, statDir(a, 13)), at("7-8", 0, stat(b, 11, 1))}},
	{"half an exchange", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, created(b, 12)),
		at("5-6", 1, two(Exchange, a, b)), at("7-8", 0, stat(a, 12, 1)), at("9-10", 0, stat(b, 12, 1))}},
	{"a link", good, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, link(11, c)),
		at("5-6", 0, stat(a, 11, 2)), at("7-8", 0, on(Unlink, a)), at("9-10", 1, stat(c, 11, 1))}},
	{"a stale number of links", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, link(11, c)),
		at("5-6", 0, stat(a, 11, 1))}},
	{"a link count of 0 during an unlink on the same mount", good, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-9", 0, on(Unlink, a)), at("4-5", 0, stat(a, 11, 0)), at("6-7", 0, stat(a, 11, 0))}},
	{"a link count of 0 during an unlink on the other mount", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-9", 0, on(Unlink, a)), at("4-5", 1, stat(a, 11, 0)), at("6-7", 1, stat(a, 11, 0))}},
	{"a name that still exists after the unlink", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-6", 0, on(Unlink, a)), at("4-5", 0, stat(a, 11, 0)), at("7-8", 0, stat(a, 11, 0))}},
	{"a link of a deleted file", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, on(Unlink, a)),
		at("5-6", 0, link(11, c))}},
	{"a directory removed as a file", bad, false, []Record{at("1-2", 0, on(Mkdir, a)), at("3-4", 1, on(Unlink, a))}},
	{"an exclusive create of an existing file", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, created(a, 12))}},
	{"a directory opened as a file", bad, false, []Record{at("1-2", 0, on(Mkdir, a)), at("3-4", 1, opened(a, 11))}},
	{"a directory that is a file elsewhere", bad, false, []Record{at("1-2", 0, on(Mkdir, a)), at("3-4", 1, stat(a, 11, 1))}},
	{"an exchange with nothing", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, two(Exchange, a, b))}},
	{"too many links", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, stat(a, 11, 2))}},
	{"a link without a source file", good, false, []Record{at("1-2", 0, created(b, 11)), at("3-4", 1, link(0, b)),
		at("5-6", 1, stat(b, 11, 1))}},
	{"a new file with a number that is in use", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 1, created(b, 11))}},
	{"a directory that changes its number", bad, false, []Record{at("1-2", 0, on(Mkdir, a)), at("3-4", 1, statDir(a, 11)),
		at("5-6", 1, statDir(a, 12))}},
	{"listings with and without a file that is being created", good, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-9", 0, created(b, 12)), at("4-5", 1, list(0, "a", "b")), at("6-7", 1, list(0, "b", "a"))}},
	{"a listing without an existing file", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-9", 0, created(b, 12)), at("4-5", 1, list(0, "b"))}},
	{"a listing with a deleted file", bad, false, []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, on(Unlink, a)),
		at("5-6", 1, list(0, "a"))}},
	{"EEXIST without an existing name: create", bad, false, []Record{at("1-2", 0, failed(on(Create, a), syscall.EEXIST))}},
	{"EEXIST without an existing name: rename", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, failed(two(NoReplace, a, b), syscall.EEXIST))}},
	{"EEXIST without an existing name: link", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, failed(link(11, b), syscall.EEXIST))}},
	{"EISDIR for a file: unlink", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, failed(on(Unlink, a), syscall.EISDIR))}},
	{"EISDIR for a file: rename", bad, false, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, failed(two(Rename, a, b), syscall.EISDIR))}},
	{"ENOTDIR for a directory: rmdir", bad, false, []Record{at("1-2", 0, on(Mkdir, a)),
		at("3-4", 1, failed(on(Rmdir, a), syscall.ENOTDIR))}},
	{"ENOTDIR for a directory: rename", bad, false, []Record{at("1-2", 0, on(Mkdir, a)),
		at("3-4", 1, failed(two(Rename, a, b), syscall.ENOTDIR))}},
	{"an error that the call cannot return", bad, false, []Record{at("1-2", 0, failed(on(Mkdir, a), syscall.ENOENT))}},

	{"unsynced names are lost from their end", good, true, []Record{at("1-2", 1, created(a, 11)), at("3-4", 1,
		two(Rename, a, c)), at("61-62", 0, stat(a, 11, 1)), at("63-64", 1, failed(on(Stat, c), syscall.ENOENT))}},
	{"half a rename is lost", bad, true, []Record{at("1-2", 1, created(a, 11)), at("3-4", 1, on(SyncDir, a)),
		at("5-6", 1, two(Rename, a, c)), at("61-62", 0, failed(on(Stat, a), syscall.ENOENT)),
		at("63-64", 1, failed(on(Stat, c), syscall.ENOENT))}},
	{"a synced name is lost", bad, true, []Record{at("1-2", 1, created(a, 11)), at("3-4", 1, on(SyncDir, a)),
		at("61-62", 0, failed(on(Stat, a), syscall.ENOENT))}},
	{"a link is lost after a sync of another directory", good, true, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, link(11, b)), at("5-6", 1, on(SyncDir, c)), at("61-62", 0, failed(on(Stat, b), syscall.ENOENT))}},
	{"a synced link is lost", bad, true, []Record{at("1-2", 0, created(a, 11)),
		at("3-4", 1, link(11, c)), at("5-6", 1, on(SyncDir, c)), at("61-62", 0, failed(on(Stat, c), syscall.ENOENT))}},
	{"a file that another mount has linked is lost", bad, true, []Record{at("1-2", 1, created(a, 11)),
		at("3-4", 0, link(11, c)), at("61-62", 0, failed(on(Stat, a), syscall.ENOENT))}},
	{"a name that another mount has seen is lost", bad, true, []Record{at("1-2", 1, created(a, 11)),
		at("3-4", 0, stat(a, 11, 1)), at("61-62", 0, failed(on(Stat, a), syscall.ENOENT))}},
	{"the other mount's names stay", good, true, []Record{at("1-2", 1, created(a, 11)), at("3-4", 0, created(c, 12)),
		at("61-62", 0, failed(on(Stat, a), syscall.ENOENT)), at("63-64", 1, stat(c, 12, 1))}},
	{"the other mount's names go as well", bad, true, []Record{at("1-2", 1, created(a, 11)), at("3-4", 0, created(c, 12)),
		at("61-62", 1, failed(on(Stat, c), syscall.ENOENT))}},
	{"a failed create that has taken effect", good, true,
		[]Record{at("51-55", 1, failed(on(Create, a), syscall.EHOSTUNREACH)), at("61-62", 0, stat(a, 11, 1)),
			at("63-64", 0, link(11, c)), at("65-66", 1, stat(c, 11, 2))}},
	{"a failed create that never takes effect", good, true,
		[]Record{at("61-62", 1, failed(on(Create, a), syscall.EHOSTUNREACH)), at("63-64", 0, created(a, 12))}},
	{"a failed create that has created another file's inode", bad, true,
		[]Record{at("51-55", 1, failed(on(Create, a), syscall.EHOSTUNREACH)), at("61-62", 0, created(c, 11)),
			at("63-64", 0, stat(a, 11, 1))}},
	{"a failed create that has created two inodes", bad, true,
		[]Record{at("51-55", 1, failed(on(Create, a), syscall.EHOSTUNREACH)), at("61-62", 0, stat(a, 11, 1)),
			at("63-64", 0, stat(a, 12, 1))}},
}

func scanned(values ...uint32) Record {
	return Record{Op: Op{Kind: ReadAll, File: narrow}, Values: values, Size: int64(8 * len(values))}
}

func TestModels_AcceptGoodAndRejectBadHistories(t *testing.T) { judgeAll(t, histories) }

func judgeAll(t *testing.T, examples []example) {
	t.Helper()
	for _, h := range examples {
		round := &Round{Records: h.of, Fault: Fault{Ends: -1}}
		if h.fenced {
			round.Fault = Fault{Ends: 1, From: 50, To: 60}
		}
		result := Check(round)
		if got := len(result.Violations) == 0; got != h.want || len(result.undecided) > 0 {
			t.Errorf("%s: %v, want %v; %s", h.name, got, h.want, strings.Join(result.Violations, "\n"))
		}
	}
}

func TestSettle_ChecksUndecidedHistoriesAgain(t *testing.T) {
	result := Result{}
	for _, h := range histories[:3] { // good, good, bad
		round := &Round{Records: h.of, Fault: Fault{Ends: -1}}
		result.undecided = append(result.undecided, round.histories()...)
	}
	result.CheckAgain()
	if len(result.Violations) != 1 || len(result.Undecided()) != 0 {
		t.Errorf("undecided %v, violations %v", result.Undecided(), result.Violations)
	}
}

// After a crash of a mount, its programs get errors until they have opened their files again.
func TestManyFailedWrites_AreCheckedInTime(t *testing.T) {
	round := &Round{Fault: Fault{Ends: 1, From: 0, To: 1}}
	for i := range 40 {
		round.Records = append(round.Records, at(fmt.Sprintf("%d-%d", 2*i+2, 2*i+3), 1, failed(write(0, uint32(i+1)), syscall.EIO)))
	}
	round.Records = append(round.Records, at("100-101", 0, size(narrow, 0)))
	if got := Check(round); len(got.Violations)+len(got.Undecided()) > 0 {
		t.Errorf("%q, undecided: %q", got.Violations, got.Undecided())
	}
}

func TestTwoRenamesOfOneName_AreAViolation(t *testing.T) {
	onto := func(second Name) Result {
		return Check(&Round{Fault: Fault{Ends: -1}, Records: []Record{
			at("1-2", 0, created(a, 11)), at("3-9", 0, two(Rename, a, b)), at("4-8", 1, two(Rename, a, second))}})
	}
	if result := onto(b); len(result.Violations) != 1 {
		t.Errorf("two renames to the same name: %+v", result)
	}
	if result := onto(c); len(result.Violations) != 1 {
		t.Errorf("two renames to different names: %+v", result)
	}
}

func TestContent_CutRemovesTheRest(t *testing.T) {
	l := layouts[narrow]
	c := content{}.with(0, 1, l).with(2, 3, l).cut(2, l)
	if c.size != 16 || c.values != string([]byte{1, 0, 0, 0}) {
		t.Errorf("%+v", c)
	}
	if c := c.with(1, 256, l).cut(2, l); !slices.Equal([]uint32{c.at(0), c.at(1), c.at(2)}, []uint32{1, 256, 0}) {
		t.Errorf("%+v", c)
	}
}
