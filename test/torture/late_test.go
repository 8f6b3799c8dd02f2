package torture

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// lateExample is a history in which the session of mount 1 ends between 50 and 60, and its work
// arrives late.
type lateExample struct {
	name   string
	want   bool
	of     []Record
	copies []Copy
}

var lateFault = Fault{Ends: 1, From: 50, To: 60, Late: true, Back: 60}

func judgeUnder(t *testing.T, fault Fault, examples []lateExample) {
	t.Helper()
	for _, h := range examples {
		result := Check(&Round{Records: h.of, Copies: h.copies, Fault: fault})
		if got := len(result.Violations) == 0; got != h.want || len(result.undecided) > 0 {
			t.Errorf("%s: %v, want %v; %s", h.name, got, h.want, strings.Join(result.Violations, "\n"))
		}
	}
}

func then(first []Record, rest ...Record) []Record { return slices.Concat(first, rest) }

// copyAt returns a conflict copy with slots of eight bytes.
func copyAt(name string, values ...uint32) []Copy {
	return []Copy{{Path: name + conflictMark + "1", Size: 8 * int64(len(values)), Values: values}}
}

// unconfirmed returns a change that has succeeded, and whose fsync has failed.
func unconfirmed(r Record) Record {
	r.Accepted = true
	return failed(synced(r), syscall.EIO)
}

// back is the first call that mount 1 serves after the fault.
var back = at("70-71", 1, size(cutLog, 0))

func TestLateWrites_ArriveInOrderOrInACopy(t *testing.T) {
	unseen := []Record{at("1-2", 1, write(0, 1)), at("3-4", 1, write(1, 2)), at("51-52", 0, read(0))}
	conflict := then(unseen, at("53-54", 0, write(0, 3)), back)
	confirmed := []Record{at("47-65", 1, synced(write(0, 1))), at("48-49", 1, read(0, 1)), at("51-52", 0, read(0))}
	judgeUnder(t, lateFault, []lateExample{
		{"they vanish and arrive", good, then(unseen, at("61-62", 0, scanned(1)), at("63-64", 1, scanned(1, 2))), nil},
		{"they arrive during a scan", good, then(unseen, at("55-64", 0, scanned(1, 2))), nil},
		{"they arrive out of order", bad, then(unseen, at("61-62", 0, scanned(0, 2))), nil},
		{"they arrive while their mount is away", bad, then(unseen, at("53-54", 0, read(0, 1))), nil},
		{"they vanish again", bad, then(unseen, at("61-62", 0, read(0, 1)), at("63-64", 2, read(0))), nil},
		{"their mount reads without them", bad, then(unseen, at("61-62", 1, read(1))), nil},
		{"their mount scans without them", bad, then(unseen, at("61-62", 1, scanned(1))), nil},
		{"their mount serves another file first", bad, then(unseen, back, at("72-73", 0, read(1))), nil},
		{"a copy without a conflict", bad, then(unseen, back, at("72-73", 0, read(0))), copyAt("f0", 1, 2)},

		{"a conflict", good, then(conflict, at("72-73", 1, scanned(3))), copyAt("f0", 1, 2)},
		{"they overwrite another mount", bad, then(conflict, at("72-73", 1, read(0, 1))), copyAt("f0", 1, 2)},
		{"they are merged", bad, then(conflict, at("72-73", 1, scanned(3, 2))), copyAt("f0", 1, 2)},
		{"a conflict without a copy", bad, conflict, nil},
		{"a copy of another file", bad, conflict, copyAt("f2", 1, 2)},
		{"a copy that lacks a write", bad, conflict, copyAt("f0", 0, 2)},
		{"a copy of another size", bad, conflict, copyAt("f0", 1, 2, 0)},
		{"a conflict after the first has arrived", good, then(unseen, at("61-62", 0, read(0, 1)), at("63-64", 0, write(0, 3)),
			at("72-73", 1, scanned(3))), copyAt("f0", 3, 2)},
		{"a truncation undoes another mount", bad, []Record{at("1-2", 0, write(0, 1)), at("3-4", 1, truncate(0)),
			at("51-52", 0, read(0, 1)), at("53-54", 0, write(1, 2)), at("61-62", 1, size(narrow, 0))}, copyAt("f0")},

		{"an fsync waits for the delivery", good, then(confirmed, at("66-67", 0, read(0, 1))), nil},
		{"an fsync returns before it", bad, then(confirmed, at("66-67", 0, read(0))), nil},
		{"an fsync hides a conflict", bad, then(confirmed, at("53-54", 0, write(0, 3)), at("66-67", 0, read(0, 3))),
			copyAt("f0", 1)},
		{"an fsync reports a conflict", good, []Record{at("49-65", 1, unconfirmed(write(0, 1))), at("51-52", 0, read(0)),
			at("53-54", 0, write(0, 3)), at("66-67", 0, read(0, 3))}, copyAt("f0", 1)},
		{"the write before a failed fsync is lost", bad, []Record{at("49-65", 1, unconfirmed(write(0, 1))),
			back, at("72-73", 0, read(0))}, nil},
		{"synced work vanishes", bad, []Record{at("1-2", 1, synced(write(0, 1))), at("51-52", 0, read(0))}, nil},
		{"a call fails before the fault", bad, []Record{at("1-2", 1, failed(read(0), syscall.EIO))}, nil},
	})
	locked := lateFault
	locked.Locks = true
	judgeUnder(t, locked, []lateExample{
		{"a lock sends them to a copy", good, then(unseen, at("72-73", 1, read(0))), copyAt("f0", 1, 2)},
		{"a lock loses them", bad, then(unseen, at("72-73", 1, read(0))), nil},
	})
}

func TestLateNames_ArriveInOrderAndUndoNothing(t *testing.T) {
	missing := func(name Name) Record { return failed(on(Stat, name), syscall.ENOENT) }
	aside := func(ino uint64) []Copy { return []Copy{{Path: "d0/a" + conflictMark + "1", Ino: ino}} }
	made := []Record{at("1-2", 1, created(a, 11)), at("3-4", 1, created(b, 12)), at("51-52", 0, missing(a))}
	taken := then(made, at("53-54", 0, created(a, 13)), back)
	change := func(r Record) []Record {
		return []Record{at("1-2", 0, created(a, 11)), at("3-4", 0, created(b, 12)), at("5-6", 1, r),
			at("51-52", 0, stat(a, 11, 1))}
	}
	unlinked, renamed, exchanged := change(on(Unlink, a)), change(two(Rename, a, b)), change(two(Exchange, a, b))
	replace := func(name Name) []Record {
		return []Record{at("53-54", 0, on(Unlink, name)), at("55-56", 0, created(name, 13)), back}
	}
	judgeUnder(t, lateFault, []lateExample{
		{"they vanish and arrive", good, then(made, at("61-62", 0, stat(a, 11, 1)), at("63-64", 0, missing(b)),
			at("65-66", 1, stat(b, 12, 1))), nil},
		{"they arrive out of order", bad, then(made, at("61-62", 0, stat(b, 12, 1)), at("63-64", 0, missing(a))), nil},
		{"they never arrive", bad, then(made, back, at("72-73", 0, missing(b))), nil},
		{"a conflict name without a conflict", bad, made, aside(11)},

		{"a name is taken", good, then(taken, at("72-73", 1, stat(a, 13, 1)), at("74-75", 1, stat(b, 12, 1))), aside(11)},
		{"it replaces the other file", bad, then(taken, at("72-73", 1, stat(a, 11, 1))), aside(13)},
		{"its file is lost", bad, taken, nil},
		{"another file gets the conflict name", bad, taken, aside(12)},
		{"the conflict costs the next file", bad, then(taken, at("72-73", 1, missing(b))), aside(11)},
		{"a rename follows the conflict name", good, []Record{at("1-2", 1, created(a, 11)), at("3-4", 1, two(Rename, a, b)),
			at("51-52", 0, missing(b)), at("53-54", 0, created(a, 13)), at("72-73", 1, stat(b, 11, 1)),
			at("74-75", 1, stat(a, 13, 1))}, nil},
		{"a conflict name counts as a link", good, []Record{at("1-2", 0, created(c, 11)), at("3-4", 1, link(11, a)),
			at("51-52", 0, created(a, 13)), at("72-73", 1, stat(c, 11, 2))}, aside(11)},

		{"a removal arrives", good, then(unlinked, back, at("72-73", 0, missing(a))), nil},
		{"a removal is lost", bad, then(unlinked, back, at("72-73", 0, stat(a, 11, 1))), nil},
		{"it spares another file", good, then(then(unlinked, replace(a)...), at("72-73", 0, stat(a, 13, 1))), nil},
		{"it removes another file", bad, then(then(unlinked, replace(a)...), at("72-73", 0, missing(a))), nil},
		{"it spares a changed file", good, then(unlinked, at("53-54", 0, link(11, c)), at("72-73", 1, stat(a, 11, 2))), nil},
		{"it removes a changed file", bad, then(unlinked, at("53-54", 0, link(11, c)), at("72-73", 1, missing(a))), nil},

		{"a rename arrives", good, then(renamed, at("72-73", 1, stat(b, 11, 1))), nil},
		{"it avoids another file", good, then(then(renamed, replace(b)...), at("72-73", 1, stat(b, 13, 1))), aside(11)},
		{"it replaces another file", bad, then(then(renamed, replace(b)...), at("72-73", 1, stat(b, 11, 1))), nil},
		{"it moves another file", bad, then(then(renamed, replace(a)...), at("72-73", 1, stat(b, 13, 1))), nil},
		{"an exchange arrives", good, then(exchanged, at("72-73", 1, stat(a, 12, 1))), nil},
		{"it is left out", good, then(then(exchanged, replace(b)...), at("72-73", 1, stat(a, 11, 1))), nil},
		{"it exchanges another file", bad, then(then(exchanged, replace(b)...), at("72-73", 1, stat(a, 13, 1))), nil},

		{"a directory arrives with another number", bad, []Record{at("1-2", 1, on(Mkdir, a)), at("3-4", 1, statDir(a, 11)),
			at("51-52", 0, missing(a)), at("72-73", 1, statDir(a, 12))}, nil},
	})
}

func TestLateWorkOnTrees_ArrivesOrIsInACopy(t *testing.T) {
	const dir, file, added = "t/0", "t/0/f", "t/0/g"
	missing := failed(on(lookup, a), syscall.ENOENT)
	found, unlink, rmdir := on(lookup, a), on(Unlink, a), on(Rmdir, a)
	seen := inTree(step("7-8", 0, file, found), step("9-10", 0, file, all(7)), back)
	removed := then(seen, step("11-12", 1, file, unlink), step("13-14", 1, dir, rmdir), step("51-52", 0, file, found))
	grown := then(seen, step("11-12", 1, file, add(8)), step("51-52", 0, file, all(7)))
	homeless := then(seen, step("11-12", 1, added, on(Create, a)), step("13-14", 1, added, add(8)),
		step("51-52", 0, dir, list(0, "f")), step("72-73", 0, added, missing))
	gone := then(homeless, step("53-54", 0, file, unlink), step("55-56", 0, dir, rmdir))
	standIn := copyAt("removed-directory"+conflictMark+"1/g", 8)
	judgeUnder(t, lateFault, []lateExample{
		{"a removal arrives", good, then(removed, step("72-73", 0, dir, missing)), nil},
		{"an unlink is lost", bad, then(removed, step("72-73", 0, file, found)), nil},
		{"a rmdir is lost", bad, then(removed, step("72-73", 0, dir, list(0))), nil},
		{"it spares a file that has grown", good, then(removed, step("53-54", 0, file, add(8)),
			step("72-73", 0, dir, list(0, "f"))), nil},
		{"it removes a file that has grown", bad, then(removed, step("53-54", 0, file, add(8)),
			step("72-73", 0, file, missing)), nil},

		{"appends conflict", good, then(grown, step("53-54", 0, file, add(9)), step("72-73", 0, file, all(7, 9)),
			step("74-75", 0, dir, list(0, "f", "f"+conflictMark+"1"))), copyAt(file, 7, 8)},
		{"appends conflict without a copy", bad, then(grown, step("53-54", 0, file, add(9))), nil},
		{"the file was removed", good, then(grown, step("53-54", 0, file, unlink)), copyAt(file, 7, 8)},
		{"the file was removed, and there is no copy", bad, then(grown, step("53-54", 0, file, unlink)), nil},
		{"both have removed the file", good, then(grown, step("13-14", 1, file, unlink), step("53-54", 0, file, unlink)), nil},

		{"the directory is gone", good, gone, standIn},
		{"the directory is gone, and so is the file", bad, gone, nil},
		{"the directory is there", bad, homeless, standIn},
	})
}

func TestKilledWorker_MayBeAwayOnlyIfItsSuccessorIsSlow(t *testing.T) {
	vanished := []Record{at("1-2", 1, write(0, 1)), at("51-52", 0, read(0))}
	for timeout, isSlow := range map[time.Duration]bool{20: true, 30: false} {
		fault := Fault{Ends: 1, From: 50, To: 60, Resumed: true}
		fault.allowAbsence(timeout)
		judgeUnder(t, fault, []lateExample{
			{"a write vanishes for a while", isSlow, then(vanished, at("53-54", 0, read(0, 1))), nil},
			{"a write is lost", bad, then(vanished, at("61-62", 1, read(0))), nil},
		})
	}
}

func TestKilledWorker_LosesNothingAndFailsOnlyChangesInFlight(t *testing.T) {
	broken := func(when string, r Record) Record { return at(when, 1, failed(r, syscall.EIO)) }
	judgeUnder(t, Fault{Ends: 1, From: 50, To: 60, Resumed: true}, []lateExample{
		{"a write stays", good, []Record{at("1-2", 1, write(0, 1)), at("61-62", 0, read(0, 1))}, nil},
		{"a write is lost", bad, []Record{at("1-2", 1, write(0, 1)), at("61-62", 0, read(0))}, nil},
		{"a write vanishes for a while", bad, []Record{at("1-2", 1, write(0, 1)), at("51-52", 0, read(0)),
			at("61-62", 0, read(0, 1))}, nil},
		{"a name is lost", bad, []Record{at("1-2", 1, created(a, 11)), at("61-62", 0, list(0))}, nil},
		{"a tree is lost", bad, inTree(step("61-62", 0, "t/0", list(0))), nil},
		{"a conflict copy", bad, []Record{at("1-2", 1, write(0, 1))}, copyAt("f0", 1)},

		{"a write in flight is lost", good, []Record{broken("49-52", write(0, 1)), at("61-62", 0, read(0))}, nil},
		{"a write in flight stays", good, []Record{broken("49-52", write(0, 1)), at("61-62", 0, read(0, 1))}, nil},
		{"the write before an fsync in flight is lost", bad, []Record{at("49-52", 1, unconfirmed(write(0, 1))),
			at("61-62", 0, read(0))}, nil},
		{"an fsync in flight fails", good, []Record{broken("49-52", on(SyncDir, a))}, nil},
		{"a read in flight fails", bad, []Record{broken("49-52", read(0))}, nil},
		{"a process has two calls in flight", bad, []Record{broken("49-52", write(0, 1)), broken("53-54", write(0, 2))}, nil},
		{"a later write fails", bad, []Record{broken("61-62", write(0, 1))}, nil},
		{"a name is stale", bad, []Record{at("49-52", 1, failed(on(Stat, a), syscall.ESTALE))}, nil},
	})
}
