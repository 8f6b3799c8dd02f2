package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of "go test -json"; see "go doc test2json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// result is what the events say about a test, a subtest or a package.
type result struct {
	verdict string // "pass", "fail" or "skip"; empty before the end
	seconds float64
	output  []byte
}

// message matches the first line of what a test has logged.
var message = regexp.MustCompile(`(?m)^ +\w+\.go:\d+: (.*)`)

// messages leaves out the logs of nodes and mounts, which the harness adds to a failure.
func (r *result) messages() (list []string) {
	for _, m := range message.FindAllSubmatch(r.output, -1) {
		if text := string(m[1]); !strings.HasPrefix(text, "--- ") {
			list = append(list, fmt.Sprintf("%.300s", text))
		}
	}
	return list
}

// report collects the results of one tier.
type report struct {
	out     io.Writer
	inTier  map[test]bool
	results map[test]*result
}

func newReport(out io.Writer, tests []test) *report {
	r := &report{out: out, inTier: map[test]bool{}, results: map[test]*result{}}
	for _, t := range tests {
		r.inTier[t], r.results[t] = true, &result{}
	}
	return r
}

// read prints a line for each package, and the output of each failure, until the events end.
func (r *report) read(events io.Reader) error {
	for lines := json.NewDecoder(events); ; {
		var e event
		switch err := lines.Decode(&e); {
		case err == io.EOF:
			return nil
		case err != nil:
			return fmt.Errorf("read the output of go test: %w", err)
		case e.Package == "": // from the compiler
			fmt.Fprint(r.out, e.Output)
		default:
			r.add(e)
		}
	}
}

func (r *report) add(e event) {
	t := test{strings.TrimPrefix(e.Package, "dfs/"), e.Test}
	res := cmp.Or(r.results[t], &result{})
	r.results[t], res.output = res, append(res.output, e.Output...)
	if e.Action != "pass" && e.Action != "fail" && e.Action != "skip" {
		return
	}
	res.verdict, res.seconds = e.Action, e.Elapsed
	switch top, _, _ := strings.Cut(t.name, "/"); {
	case e.Action == "fail":
		fmt.Fprintf(r.out, "%s", res.output)
	case t.name == "":
		fmt.Fprintf(r.out, "ok  %6.1f s  %s\n", e.Elapsed, t.pkg)
		delete(r.results, t)
	case !r.inTier[test{t.pkg, top}]:
		delete(r.results, t)
	}
}

// summarize prints the summary, and returns an error unless the run is green.
func (r *report) summarize(strict bool) error {
	by := map[string][]test{}
	for _, t := range slices.SortedFunc(maps.Keys(r.results), func(a, b test) int { return cmp.Compare(a.String(), b.String()) }) {
		by[r.results[t].verdict] = append(by[r.results[t].verdict], t)
	}
	for _, t := range by[""] { // one of them has the stacks of a time-out
		fmt.Fprintf(r.out, "%s", r.results[t].output)
	}
	passed, skipped, failed := by["pass"], by["skip"], append(by[""], by["fail"]...)
	r.printSlowest(passed)
	r.printSkipped(skipped)
	r.printFailed(failed)
	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", len(passed), len(failed), len(skipped))
	switch {
	case len(failed) > 0:
		return errors.New("tests have failed")
	case strict && len(skipped) > 0:
		return errors.New("STRICT=1 allows no skipped test")
	}
	return nil
}

func (r *report) printSlowest(tests []test) {
	slices.SortFunc(tests, func(a, b test) int { return cmp.Compare(r.results[b].seconds, r.results[a].seconds) })
	fmt.Fprintln(r.out, "\nSlowest:")
	for _, t := range tests[:min(5, len(tests))] {
		fmt.Fprintf(r.out, "    %6.1f s  %s\n", r.results[t].seconds, t)
	}
}

func (r *report) printSkipped(tests []test) {
	byReason := map[string][]string{}
	for _, t := range tests {
		said := append([]string{"no reason given"}, r.results[t].messages()...)
		reason := said[len(said)-1]
		byReason[reason] = append(byReason[reason], t.String())
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		fmt.Fprintf(r.out, "Skipped: %s\n    %s\n", reason, strings.Join(byReason[reason], "\n    "))
	}
}

func (r *report) printFailed(tests []test) {
	for _, t := range tests {
		if r.results[t].verdict == "" {
			fmt.Fprintln(r.out, "No result:", t)
			continue
		}
		fmt.Fprintln(r.out, "Failed:", t)
		said := r.results[t].messages()
		for _, text := range said[max(0, len(said)-3):] {
			fmt.Fprintln(r.out, "   ", text)
		}
	}
}
