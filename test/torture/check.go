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
	Records []Record
	Fault   Fault
}

// Fault is the fault that was injected in a round.
type Fault struct {
	Name string
	// Ends is the mount whose session ended at some time between From and To; -1: none. Only its
	// calls may fail without a definite answer, and only its unsynced changes may be lost.
	Ends     int
	From, To int64 // times as returned by Now
}

// checkMax limits the time to check one history. checkAgainMax is the limit for the second attempt.
const (
	checkMax      = 20 * time.Second
	checkAgainMax = 3 * time.Minute
)

// Result is the result of checks.
type Result struct {
	Ops        map[Kind]int // number of operations
	Stale      int          // calls that returned ESTALE, see DESIGN.md
	InDoubt    int          // failed operations that may or may not have taken effect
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
	t.Stale += other.Stale
	t.InDoubt += other.InDoubt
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
func Check(promise Promise, round *Round) Result {
	t := Result{Ops: map[Kind]int{}}
	violation := func(format string, args ...any) {
		t.Violations = append(t.Violations, fmt.Sprintf("round %d (%s): ", round.Number,
			round.Fault.Name)+fmt.Sprintf(format, args...))
	}
	for i := range round.Records {
		r := &round.Records[i]
		t.Ops[r.Kind]++
		switch {
		case r.Wrong != "":
			violation("%s: %s", r, r.Wrong)
		case !r.outcomeKnown() && r.Mount != round.Fault.Ends:
			violation("%s failed", r)
		case !r.outcomeKnown():
			t.InDoubt++
		case r.Errno == syscall.ESTALE:
			t.Stale++
		}
	}
	for _, h := range round.histories(promise) {
		h.of = fmt.Sprintf("round %d (%s): %s", round.Number, round.Fault.Name, h.of)
		t.judge(h, checkMax)
	}
	return t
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
		t.Violations = append(t.Violations, fmt.Sprintf("%s: no order of these operations can produce their results:\n%s",
			h.of, explain(h.ops, info)))
	}
}

// history lists the operations on one file, or on all names.
type history struct {
	of    string
	model porcupine.Model
	ops   []porcupine.Operation
}

func (h *history) check(most time.Duration) porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(h.model, h.ops, most)
}

// moves reports whether r is a rename that has succeeded.
func (r *Record) moves() bool {
	return (r.Kind == Rename || r.Kind == NoReplace || r.Kind == Exchange) && r.Errno == 0
}

// histories splits a round into parts that can be checked separately.
func (round *Round) histories(promise Promise) []history {
	namesFenced := round.Fault.Ends
	if promise == Published { // changes of names are durable immediately
		namesFenced = -1
	}
	all := []history{{of: "names", model: namesModel{namesFenced}.model()}}
	for f := range files {
		all = append(all, history{of: fmt.Sprintf("file %d", f), model: contentModel{stride(f), round.Fault.Ends}.model()})
	}
	for i := range round.Records {
		r := &round.Records[i]
		h := &all[0]
		if r.onContent() {
			h = &all[1+r.File]
		}
		for _, part := range r.parts() {
			if part.Kind == linked {
				part.Return = round.linkCountValidUntil(part)
			}
			h.add(part)
		}
	}
	if round.Fault.Ends >= 0 {
		ended := &Record{Op: Op{Kind: fence}, Mount: round.Fault.Ends, Call: round.Fault.From, Return: round.Fault.To}
		for i := range all {
			all[i].add(ended)
		}
	}
	return all
}

// linkCountValidUntil returns the end of the time in which the link count that r has read must
// match the names. Linux first decrements the count and then removes the name (vfs_unlink,
// vfs_rename). So the time ends when all removals on r's mount that overlap r have returned.
func (round *Round) linkCountValidUntil(r *Record) int64 {
	end := r.Return
	for i := range round.Records {
		o := &round.Records[i]
		if o.Mount == r.Mount && (o.Kind == Unlink || o.moves()) && o.Call <= r.Return && r.Call <= o.Return {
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
	case r.Kind == ReadAll && r.File != log:
		return r.scan()
	case r.Kind == Link && r.Ino == 0, r.Kind == Reopen:
		return nil
	case r.Kind == ReadMap && r.Errno == syscall.EFAULT:
		// The kernel decides this by the file size that it saw last, which may be old.
		return nil
	}
	return []*Record{r}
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

// describe prints one operation with its times.
func describe(b *strings.Builder, mark string, op porcupine.Operation, began int64) {
	end := "never"
	if op.Return < math.MaxInt64 {
		end = time.Duration(op.Return - began).Round(time.Microsecond).String()
	}
	fmt.Fprintf(b, "%s%12s … %-12s %s\n", mark, time.Duration(op.Call-began).Round(time.Microsecond), end, op.Input)
}
