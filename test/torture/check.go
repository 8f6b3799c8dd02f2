package torture

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

// Round has the records of one round.
type Round struct {
	Number  int
	Focus   Focus
	Records []Record
	Fault   Fault
	// Outdated has the reads while a mount was away. They lack its unsynced work, so they are in no history.
	Outdated []Record
	Copies   []Copy // at the end of the round
}

// Slowest describes the operation that took longest.
func (round *Round) Slowest() string {
	r := slices.MaxFunc(round.Records, func(a, b Record) int { return cmp.Compare(a.Return-a.Call, b.Return-b.Call) })
	return fmt.Sprintf("%s, %s", &r, time.Duration(r.Return-r.Call).Round(time.Millisecond))
}

// Fault is the fault that was injected in a round.
type Fault struct {
	Name string
	// Ends is the mount whose session or worker ended at some time between From and To; -1: none.
	// Only its calls may fail without a definite answer. Its unsynced changes may be lost, unless
	// Late or Resumed is set.
	Ends     int
	From, To int64 // times as in a Record
	Crashed  bool  // that mount has died, and a new one has taken its place before To
	Late     bool  // it has delivered these changes after Back, under its next session
	Back     int64
	Locks    bool // it may have had a lock in the directory of the round
	Resumed  bool // only its worker process has died, and the next one went on with the session before To
	// Reopened is set instead of Resumed if the worker had no redo log. At this time, the programs
	// of the mount have opened their files again.
	Reopened int64
}

// excuses reports whether r may fail without a definite answer.
func (round *Round) excuses(r *Record) bool {
	switch f := round.Fault; {
	case r.Mount != f.Ends || r.Return < f.From:
		return false
	case f.Resumed:
		return round.wasInFlight(r)
	case f.Reopened == 0:
		return !f.Crashed || r.Call < f.To
	case r.Errno != syscall.EIO && r.Path == "":
		return false
	case r.Errno == syscall.EIO && (round.closeMayReportLoss(r) || round.mayTellJob(r)):
		return true
	case r.Path != "": // the step may use a descriptor of a file or directory that is lost
		return r.Call < f.To || r.onContent() && r.Call < f.Reopened
	case r.Kind == Stat, r.Kind == List, r.Kind == Peek, r.Kind == ReadMap, r.Kind == Read && r.Cached:
		return false
	case r.onContent(), r.Kind == SyncDir: // a descriptor for writing, or an error that is reported once
		return r.Call < f.Reopened
	default: // also renames and links: their files are empty, and have no data to lose
		return r.Call < f.To
	}
}

// checkMax limits the time to check one history. checkAgainMax is the limit for the second attempt.
const (
	checkMax      = 20 * time.Second
	checkAgainMax = 3 * time.Minute
)

// Result is the result of checks.
type Result struct {
	Ops        map[Kind]int // number of operations
	Steps      int          // of the operations on trees
	Stale      int          // calls that returned ESTALE, see DESIGN.md
	InDoubt    int          // failed operations that may or may not have taken effect
	Copies     int          // conflict copies
	Violations []string

	undecided []history
}

// Add adds other to t.
func (t *Result) Add(other Result) {
	if t.Ops == nil {
		t.Ops = map[Kind]int{}
	}
	for k, n := range other.Ops {
		t.Ops[k] += n
	}
	t.Steps += other.Steps
	t.Stale += other.Stale
	t.InDoubt += other.InDoubt
	t.Copies += other.Copies
	t.undecided = append(t.undecided, other.undecided...)
	t.Violations = append(t.Violations, other.Violations...)
}

// Total returns the number of operations.
func (t *Result) Total() int {
	sum := 0
	for _, n := range t.Ops {
		sum += n
	}
	return sum
}

// Check compares a round with the models.
func Check(round *Round) Result {
	t := Result{Ops: map[Kind]int{}, Copies: len(round.Copies)}
	title := fmt.Sprintf("round %d (%s; fault: %s): ", round.Number, round.Focus, round.Fault.Name)
	for _, records := range [][]Record{round.Records, round.Outdated} {
		for i := range records {
			r := &records[i]
			t.Ops[r.Kind]++
			t.Steps += len(r.Steps)
			t.checkAnswer(title, r, round)
			for k := range r.Steps {
				t.checkAnswer(title, &r.Steps[k], round)
			}
		}
	}
	if len(round.Copies) > 0 && !round.Fault.Late {
		t.Violations = append(t.Violations, fmt.Sprintf("%sconflict copies without late work: %v", title, round.Copies))
	}
	for _, h := range round.histories() {
		h.of = title + h.of
		t.judge(h, checkMax)
	}
	return t
}

// checkAnswer checks what can be said of a record without the others.
func (t *Result) checkAnswer(title string, r *Record, round *Round) {
	switch {
	case r.Wrong != "":
		t.Violations = append(t.Violations, fmt.Sprintf("%s%s: %s", title, r, r.Wrong))
	case !r.outcomeKnown() && !round.excuses(r):
		t.Violations = append(t.Violations, fmt.Sprintf("%s%s failed", title, r))
	case !r.outcomeKnown():
		t.InDoubt++
	case r.Errno == syscall.ESTALE && (r.Mount != round.Fault.Ends || round.Fault.Resumed):
		t.Violations = append(t.Violations, fmt.Sprintf("%s%s: a local disk has no such error", title, r))
	case r.Errno == syscall.ESTALE:
		t.Stale++
	}
}

// Undecided describes the histories that could not be checked in time.
func (t *Result) Undecided() []string {
	var all []string
	for _, h := range t.undecided {
		all = append(all, fmt.Sprintf("%s, %d operations", h.of, len(h.ops)))
	}
	return all
}

// CheckAgain checks these histories again with more time, one after the other.
func (t *Result) CheckAgain() {
	left := t.undecided
	t.undecided = nil
	for _, h := range left {
		t.judge(h, checkAgainMax)
	}
}

// judge checks a history and adds the result, or adds the history to undecided if the time is not
// enough.
func (t *Result) judge(h history, most time.Duration) {
	switch h.check(most) {
	case porcupine.Unknown:
		t.undecided = append(t.undecided, h)
	case porcupine.Illegal:
		_, info := porcupine.CheckOperationsVerbose(h.model, h.ops, checkMax)
		t.Violations = append(t.Violations, fmt.Sprintf("%s: no order of these operations can produce their results:\n%s%s",
			h.of, explain(h.ops, info), describeCopies(h.copies)))
	}
}

// history lists the operations on one file, on one path in a tree, or on all other names.
type history struct {
	of    string
	model porcupine.Model
	ops   []porcupine.Operation
	// unseen reports whether no read has returned the value of a failed write. The field may be nil.
	unseen func(*Record) bool
	copies []Copy // that the model knows
}

// check first tries without the unseen changes, because each of them doubles the search. An order of
// the other operations is one of all: a failed change may always come last. The reverse is not true,
// because such a change may have altered the size.
func (h *history) check(most time.Duration) porcupine.CheckResult {
	if h.unseen != nil {
		others := slices.DeleteFunc(slices.Clone(h.ops), func(op porcupine.Operation) bool { return h.unseen(op.Input.(*Record)) })
		if len(others) < len(h.ops) && porcupine.CheckOperationsTimeout(h.model, others, most) == porcupine.Ok {
			return porcupine.Ok
		}
	}
	return porcupine.CheckOperationsTimeout(h.model, h.ops, most)
}

// moves reports whether r is a rename that has succeeded.
func (r *Record) moves() bool {
	return (r.Kind == Rename || r.Kind == NoReplace || r.Kind == Exchange) && r.Errno == 0
}

// histories splits a round into parts that can be checked separately.
func (round *Round) histories() []history {
	var names, steps []*Record
	var content [files][]*Record
	for i := range round.Records {
		switch r := &round.Records[i]; {
		case r.onTree():
			for k := range r.Steps {
				steps = append(steps, r.Steps[k].definite())
			}
		case r.onContent():
			content[r.File] = append(content[r.File], r.definite().parts()...)
		default:
			names = append(names, r.parts()...)
		}
	}
	for _, part := range names {
		if part.Kind == linked {
			part.Return = round.linkCountValidUntil(part)
		}
	}
	l := round.lapse()
	all := append(splitTrees(steps, l, round.copiesWith(Copy.isOfTree)), round.historyOfNames(names, l))
	for f, records := range content {
		m := newContentModel(f, l, records, round.copiesWith(func(c Copy) bool { return c.isOf(f) }))
		m.isGuarded = round.Fault.Locks
		h := newHistory(fmt.Sprint("file ", f), m.model(), records)
		h.unseen, h.copies = m.unseen, m.copies
		all = append(all, h)
	}
	if l.fenced >= 0 {
		ended := &Record{Op: Op{Kind: fence}, Mount: l.fenced, Call: round.Fault.From, Return: round.Fault.To}
		for i := range all {
			all[i].add(ended)
		}
	}
	return all
}

func (round *Round) historyOfNames(records []*Record, l lapse) history {
	m := namesModel{lapse: l, copies: round.copiesWith(Copy.isOfName)}
	h := newHistory("names", m.model(), records)
	if l.isLate {
		end := round.Fault.To
		for _, r := range records {
			end = max(end, r.Return)
		}
		h.add(&Record{Op: Op{Kind: collected}, Call: end + 1, Return: end + 1})
		h.copies = m.copies
	}
	return h
}

func newHistory(of string, model porcupine.Model, records []*Record) history {
	h := history{of: of, model: model}
	for _, r := range records {
		h.add(r)
	}
	return h
}

// linkCountValidUntil returns the end of the time in which the link count that r has read must
// match the names. Linux first decrements the count and then removes the name (vfs_unlink,
// vfs_rename). So the time ends when all removals on r's mount that overlap r have returned.
func (round *Round) linkCountValidUntil(r *Record) int64 {
	end := r.Return
	for i := range round.Records {
		o := &round.Records[i]
		if o.Mount == r.Mount && (o.Kind == Unlink || o.moves()) && o.overlaps(r) {
			end = max(end, o.Return)
		}
	}
	return end
}

func (h *history) add(r *Record) {
	op := porcupine.Operation{ClientId: r.Worker, Input: r, Call: r.Call, Return: r.Return}
	if !r.outcomeKnown() { // it may take effect later
		op.Return = math.MaxInt64
	}
	h.ops = append(h.ops, op)
}

// parts returns the parts of r that take effect at separate moments; none if r says nothing.
func (r *Record) parts() []*Record {
	if r.Wrong != "" || !r.outcomeKnown() && !r.Op.changes() {
		return nil
	}
	switch {
	case r.Kind == List:
		return r.listing()
	case r.Kind == Stat && r.Errno == 0 && !r.IsDir:
		links := *r
		links.Kind = linked
		return []*Record{r, &links}
	case r.Kind == ReadAll && r.File != log && r.File != counter:
		return r.scan()
	case r.Kind == Write && r.More >= len(layouts[r.File].starts):
		return r.requests()
	case (r.Kind == Link || r.Kind == Bring) && r.Ino == 0, r.Kind == Reopen, r.Kind == Count && r.Size == notTried:
		return nil
	case r.Kind == ReadMap && r.Errno == syscall.EFAULT:
		// The kernel decides this by the file size that it saw last, which may be old.
		return nil
	}
	return []*Record{r}
}

// requests returns the two requests into which the kernel cuts a write of more than requestMax bytes.
// Other mounts may come between them.
func (r *Record) requests() []*Record {
	period := len(layouts[r.File].starts)
	head, tail := *r, *r
	head.More = period - 1
	tail.Slot, tail.Value, tail.More = r.Slot+period, r.Value+uint32(period), r.More-period
	return []*Record{&head, &tail}
}

// listing returns one part per name, because a listing is not a snapshot.
func (r *Record) listing() []*Record {
	if r.Errno != 0 {
		return nil
	}
	var all []*Record
	for n := range namesPerDir {
		one := *r
		one.Kind, one.Names, one.Name = listed, nil, Name{r.Name.Dir, n}
		if i := slices.IndexFunc(r.Names, func(e Entry) bool { return e.Name == one.Name.base() }); i >= 0 {
			one.There, one.IsDir = true, r.Names[i].IsDir
		}
		all = append(all, &one)
	}
	return all
}

const explainMax = 3000 // operations printed before the first impossible one

// explain prints the longest possible order that was found, and after it the operations that cannot
// follow.
func explain(ops []porcupine.Operation, info porcupine.LinearizationInfo) string {
	var longest []porcupine.Operation
	for _, partition := range info.PartialLinearizationsOperations() {
		for _, order := range partition {
			if len(order) > len(longest) {
				longest = order
			}
		}
	}
	began := slices.MinFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) }).Call
	b := &strings.Builder{}
	for _, op := range longest[max(0, len(longest)-explainMax):] {
		describe(b, "  ", op, began)
	}
	rest := slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
		return slices.ContainsFunc(longest, func(l porcupine.Operation) bool { return l.Input == op.Input })
	})
	slices.SortFunc(rest, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	for _, op := range rest[:min(len(rest), 8)] {
		describe(b, "? ", op, began)
	}
	return b.String()
}

func describeCopies(copies []Copy) (text string) {
	for _, c := range copies {
		text += fmt.Sprintf("  conflict copy %s: ino %d size %d %v\n", c.Path, c.Ino, c.Size, c.Values)
	}
	return text
}

// describe prints one operation with its times.
func describe(b *strings.Builder, mark string, op porcupine.Operation, began int64) {
	end := "never"
	if op.Return < math.MaxInt64 {
		end = time.Duration(op.Return - began).Round(time.Microsecond).String()
	}
	fmt.Fprintf(b, "%s%12s … %-12s %s\n", mark, time.Duration(op.Call-began).Round(time.Microsecond), end, op.Input)
}
