package torture

import (
	"syscall"
	"testing"
)

func big(kind Kind, slot, more int, value uint32) Record {
	return Record{Op: Op{Kind: kind, File: large, Slot: slot, More: more, Value: value}}
}

func readBig(slot int, values ...uint32) Record {
	return Record{Op: Op{Kind: Read, File: large, Slot: slot}, Values: values}
}

func TestModel_OfLargeWrites(t *testing.T) {
	judgeAll(t, []example{
		{"overlapping writes", good, false, []Record{at("1-5", 0, big(Write, 1, 2, 10)), at("2-6", 1, big(Write, 2, 2, 20)),
			at("7-8", 2, readBig(2, 11)), at("7-8", 2, readBig(3, 12)), at("7-8", 2, readBig(4, 22))}},
		{"overlapping writes that are mixed", bad, false, []Record{at("1-5", 0, big(Write, 1, 2, 10)),
			at("2-6", 1, big(Write, 2, 2, 20)), at("7-8", 2, readBig(2, 11)), at("7-8", 2, readBig(3, 21))}},
		{"a write between the two requests of another", good, false, []Record{at("1-9", 0, big(Write, 0, 6, 10)),
			at("2-6", 1, big(Write, 5, 1, 20)), at("10-11", 2, readBig(5, 20)), at("10-11", 2, readBig(6, 16))}},
		{"a write without its second request", bad, false, []Record{at("1-2", 0, big(Write, 0, 6, 10)),
			at("3-4", 2, size(large, requestMax))}},
		{"a write that undoes a disjoint one", bad, false, []Record{at("1-5", 0, big(Write, 4, 0, 10)),
			at("2-6", 1, big(Write, 5, 0, 20)), at("7-8", 2, readBig(4, 0))}},
		{"appends one behind the other", good, false, []Record{at("1-2", 2, big(Write, 1, 0, 1)),
			at("3-6", 0, big(Append, 0, 5, 10)), at("4-7", 1, big(Append, 0, 5, 20)), at("8-9", 2, readBig(2, 20)),
			at("8-9", 2, readBig(9, 11)), at("8-9", 2, size(large, 2*requestMax+64))}},
		{"appends on top of each other", bad, false, []Record{at("3-6", 0, big(Append, 0, 5, 10)),
			at("4-7", 1, big(Append, 0, 5, 20)), at("8-9", 2, size(large, requestMax))}},
		{"half a request is lost", bad, true, []Record{at("1-2", 1, big(Write, 3, 1, 10)), at("61-62", 0, readBig(3, 10)),
			at("63-64", 2, readBig(4))}},
		{"a third mount reads what the second has overwritten", bad, false, []Record{at("1-2", 0, big(Write, 5, 0, 10)),
			at("3-4", 1, big(Write, 5, 0, 20)), at("5-6", 2, readBig(5, 10))}},
	})
}

// counted returns a Count that has found these values, and has written the last one behind the others.
func counted(values ...uint32) Record {
	found := len(values) - 1
	return Record{Op: Op{Kind: Count, File: counter, Value: values[found]}, Size: 8 * int64(found),
		Values: values[max(0, found-1):found]}
}

func counterHas(values ...uint32) Record { r := all(values...); r.File = counter; return r }

func TestModel_OfTheCounter(t *testing.T) {
	judgeAll(t, []example{
		{"one after the other", good, false, []Record{at("1-9", 0, counted(7, 8)), at("2-5", 1, counted(7)),
			at("10-11", 2, counterHas(7, 8))}},
		{"two holders of the lock", bad, false, []Record{at("1-9", 0, counted(8)), at("2-5", 1, counted(7))}},
		{"a holder reads old data", bad, false, []Record{at("1-2", 0, counted(7)), at("3-4", 1, counted(0, 8))}},
		{"a holder that has lost the lock fails", good, true, []Record{at("49-70", 1, failed(counted(7), syscall.EIO)),
			at("51-58", 0, counted(8)), at("71-72", 2, counterHas(8))}},
		{"a holder that has lost the lock overwrites", bad, true, []Record{at("49-70", 1, failed(counted(7), syscall.EIO)),
			at("51-58", 0, counted(8)), at("71-72", 2, counterHas(7))}},
		{"a holder that has lost the lock succeeds", bad, true, []Record{at("49-70", 1, synced(counted(7))),
			at("51-58", 0, counted(8))}},
	})
}

// step returns an operation on a tree with one step.
func step(when string, mount int, name string, r Record) Record {
	r.Path, r.File = name, log
	return at(when, mount, Record{Op: Op{Kind: Walk}, Steps: []Record{at(when, mount, r)}})
}

// inTree returns a history in which mount 1 first makes the directory t/0, and in it the file f with
// the value 7.
func inTree(rest ...Record) []Record {
	return append([]Record{step("1-2", 1, "t/0", on(Mkdir, a)), step("3-4", 1, "t/0/f", on(Create, a)),
		step("5-6", 1, "t/0/f", add(7))}, rest...)
}

func TestModel_OfTrees(t *testing.T) {
	const dir, file = "t/0", "t/0/f"
	sized := func(bytes int64) Record { r := stat(a, 11, 1); r.Size = bytes; return r }
	missing := func(kind Kind) Record { return failed(on(kind, a), syscall.ENOENT) }
	judgeAll(t, []example{
		{"a walk and a removal", good, false, inTree(step("7-8", 0, dir, list(0, "f")), step("9-10", 0, file, sized(8)),
			step("11-12", 2, dir, failed(on(Rmdir, a), syscall.ENOTEMPTY)), step("13-14", 2, file, on(Unlink, a)),
			step("15-16", 2, dir, on(Rmdir, a)), step("17-18", 0, dir, missing(List)),
			step("19-20", 1, dir+"/g", missing(Create)))},
		{"a listing lacks a file", bad, false, inTree(step("7-8", 0, dir, list(0)))},
		{"a listing has a file that nobody made", bad, false, inTree(step("7-8", 0, dir, list(0, "f", "g")))},
		{"a listing has a removed file", bad, false, inTree(step("7-8", 2, file, on(Unlink, a)),
			step("9-10", 0, dir, list(0, "f")))},
		{"a removed file is opened", bad, false, inTree(step("7-8", 2, file, on(Unlink, a)),
			step("9-10", 0, file, on(lookup, a)))},
		{"a file is removed twice", bad, false, inTree(step("7-9", 2, file, on(Unlink, a)), step("8-10", 0, file, on(Unlink, a)))},
		{"a directory with a file is removed", bad, false, inTree(step("7-8", 2, dir, on(Rmdir, a)))},
		{"a file is made in a removed directory", bad, false, inTree(step("7-8", 2, file, on(Unlink, a)),
			step("9-10", 2, dir, on(Rmdir, a)), step("11-12", 0, dir+"/g", on(Create, a)))},
		{"a directory is not found", bad, false, inTree(step("7-8", 0, dir+"/g", missing(Create)))},
		{"an old size", bad, false, inTree(step("7-8", 2, file, add(8)), step("9-10", 0, file, sized(8)))},
		{"an old size during a change on the same mount", good, false, inTree(step("7-8", 2, file, add(8)),
			step("9-12", 0, file, add(9)), step("10-11", 0, file, sized(8)))},
		{"an old size during a change on another mount", bad, false, inTree(step("7-8", 2, file, add(8)),
			step("9-12", 1, file, add(9)), step("10-11", 0, file, sized(8)))},
		{"the content of another file", bad, false, inTree(step("7-8", 0, file, all(8)))},
		{"a tree that nobody has seen is lost", good, true, inTree(step("61-62", 0, dir, missing(List)))},
		{"a file that was listed is lost", bad, true, inTree(step("7-8", 2, dir, list(0, "f")),
			step("61-62", 0, file, missing(Stat)))},
	})
}

func TestCrash_ExcusesNoCallOfTheNewMount(t *testing.T) {
	for when, want := range map[string]int{"51-52": 0, "61-62": 1} {
		result := Check(&Round{Fault: Fault{Ends: 1, From: 50, To: 60, Crashed: true},
			Records: []Record{at(when, 1, failed(write(0, 1), syscall.ENOTCONN))}})
		if len(result.Violations) != want {
			t.Errorf("a call that fails at %s: violations %q, want %d", when, result.Violations, want)
		}
	}
}

func TestRestart_ExcusesOnlyWhatACrashMayFail(t *testing.T) {
	stat, mkdir := Record{Op: Op{Kind: Stat}}, Record{Op: Op{Kind: Mkdir}}
	for _, c := range []struct {
		name    string
		call    Record
		excused bool
	}{
		{"a write before the crash", at("41-42", 1, failed(write(0, 1), syscall.EIO)), false},
		{"a write in flight", at("41-52", 1, failed(write(0, 1), syscall.EIO)), true},
		{"a lost connection", at("41-52", 1, failed(write(0, 1), syscall.ENOTCONN)), false},
		{"a write on another mount", at("41-52", 0, failed(write(0, 1), syscall.EIO)), false},
		{"a write through an old descriptor", at("61-62", 1, failed(write(0, 1), syscall.EIO)), true},
		{"a write through a new descriptor", at("71-72", 1, failed(write(0, 1), syscall.EIO)), false},
		{"a stat in flight", at("41-52", 1, failed(stat, syscall.EIO)), false},
		{"a mkdir in flight", at("41-52", 1, failed(mkdir, syscall.EIO)), true},
		{"a rename in flight", at("41-52", 1, failed(two(Rename, a, b), syscall.EIO)), true},
		{"a later rename", at("61-62", 1, failed(two(Rename, a, b), syscall.EIO)), false},
		{"a later link", at("61-62", 1, failed(link(7, b), syscall.EIO)), false},
		{"a later mkdir", at("61-62", 1, failed(mkdir, syscall.EIO)), false},
	} {
		result := Check(&Round{Fault: Fault{Ends: 1, From: 50, To: 60, Reopened: 70}, Records: []Record{c.call}})
		if excused := len(result.Violations) == 0; excused != c.excused {
			t.Errorf("%s: violations %q", c.name, result.Violations)
		}
	}
}

func TestRestart_ExcusesOnlyTheFirstChangeOfAJobThatMayHaveLostWork(t *testing.T) {
	mkdir := Record{Op: Op{Kind: Mkdir}}
	unsynced, refused := at("1-2", 1, mkdir), failed(mkdir, syscall.EIO)
	for _, c := range []struct {
		name    string
		before  []Record
		excused bool
	}{
		{"the first change", []Record{unsynced}, true},
		{"nothing to lose", []Record{at("1-2", 0, mkdir)}, false},
		{"told already", []Record{unsynced, at("61-62", 1, refused)}, false},
		{"told too late", []Record{unsynced, at("61-62", 1, mkdir)}, false},
	} {
		round := Round{Fault: Fault{Ends: 1, From: 50, To: 60, Reopened: 70}, Records: c.before}
		if got := round.excuses(new(at("63-64", 1, refused))); got != c.excused {
			t.Errorf("%s: excused is %v", c.name, got)
		}
	}
}

func TestRestart_ExcusesCloseOnlyForAFileWithUnsyncedChanges(t *testing.T) {
	appendTo := func(path string) Record { return Record{Op: Op{Kind: Append, Path: path}} }
	grown := func(when string, mount int, path string) []Record {
		step := at(when, mount, appendTo(path))
		return []Record{at(when, mount, Record{Op: Op{Kind: Grow, Path: path}, Steps: []Record{step}})}
	}
	renamed := at("3-4", 1, two(Rename, b, a))
	for _, c := range []struct {
		name    string
		before  []Record
		call    Record
		excused bool
	}{
		{"unsynced data", grown("1-2", 1, "t/f"), appendTo("t/f"), true},
		{"data of another file", grown("1-2", 1, "t/g"), appendTo("t/f"), false},
		{"data of another mount", grown("1-2", 0, "t/f"), appendTo("t/f"), false},
		{"data from after the crash", grown("61-62", 1, "t/f"), appendTo("t/f"), false},
		{"an unsynced rename", []Record{renamed}, opened(a, 7), true},
		{"a refused rename", []Record{failed(renamed, syscall.ENOENT)}, opened(a, 7), false},
		{"a synced rename", []Record{renamed, at("5-6", 1, on(SyncDir, a))}, opened(a, 7), false},
		{"a rename of an older file", []Record{renamed, at("5-6", 0, created(b, 7))}, opened(b, 7), false},
		{"an unsynced link", []Record{at("1-2", 1, link(7, b))}, opened(a, 7), true},
		{"a link of another file", []Record{at("1-2", 1, link(8, b))}, opened(a, 7), false},
	} {
		round := Round{Fault: Fault{Ends: 1, From: 50, To: 60, Reopened: 70}, Records: c.before}
		if got := round.excuses(new(at("71-72", 1, failed(c.call, syscall.EIO)))); got != c.excused {
			t.Errorf("%s: excused is %v", c.name, got)
		}
	}
}
