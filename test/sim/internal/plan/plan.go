// Package plan has the input and the result of one run of the simulation, and their text form.
package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The simulation has so many mounts and callers. Caller n uses mount n/2.
const (
	Mounts  = 3
	Callers = 2 * Mounts
)

// Plan determines a run completely.
type Plan struct {
	Seed     uint64 // chooses all delays, and so the order of messages and goroutines
	Workout  string // empty: the whole system runs
	Features []Feature
	Steps    []Step
	Stalls   []Stall // these happen even without the feature that draws stalls
}

// Stall identifies the delay of a goroutine, at one place and instant.
type Stall uint32

// Timed is the feature of a plan in which each Pause counts from the start of the run. The removal of a
// step then shifts no other one.
const Timed Feature = "timed"

// Stalls is the feature that delays goroutines before they lock a mutex.
const Stalls Feature = "stalls"

// Feature is a setting that is on or off for a whole run.
type Feature string

// Step is a call or a fault. Each caller takes its steps in order.
type Step struct {
	Caller int
	Pause  time.Duration // before the step
	Kind   string
	Args   Args
}

// Args select among the names, files and handles that exist when a step begins. Any values are
// valid, so a plan stays valid when steps are removed.
type Args [5]int

// Request asks a worker for a run.
type Request struct {
	Seed  uint64
	Plan  *Plan // nil: the plan is drawn from Seed
	Trace bool  // write the transcript to standard error
}

// Result is the outcome of a run.
type Result struct {
	Failure string // "CHECK: details"; empty if all checks have passed
	Calls   int
	Digest  uint64         // of all events and their times
	Reached map[string]int // features, steps, faults and routes
	Timed   *Plan          // after a failure: the steps and stalls of this run, at their times
}

// Check returns the name of the check that has failed.
func (r *Result) Check() string {
	name, _, _ := strings.Cut(r.Failure, ":")
	return name
}

// Has reports whether a feature is on.
func (p *Plan) Has(f Feature) bool { return slices.Contains(p.Features, f) }

// CallerName returns "a1" for the first caller of the first mount, and so on.
func CallerName(caller int) string { return fmt.Sprintf("%c%d", 'a'+caller/2, 1+caller%2) }

// String returns the text that Parse reads.
func (p *Plan) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, "seed", p.Seed)
	if p.Workout != "" {
		fmt.Fprintln(&b, "workout", p.Workout)
	}
	for _, f := range p.Features {
		fmt.Fprintln(&b, "with", f)
	}
	for _, s := range p.Steps {
		fmt.Fprintln(&b, CallerName(s.Caller), s.Pause, s.Kind, strings.Trim(fmt.Sprint(s.Args), "[]"))
	}
	for _, s := range p.Stalls {
		fmt.Fprintln(&b, "stall", s)
	}
	return b.String()
}

// Parse reads a plan. A comment begins with "#".
func Parse(text string) (*Plan, error) {
	p := &Plan{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		var err error
		switch words := strings.Fields(line); {
		case len(words) == 0:
		case len(words) == 2 && words[0] == "seed":
			_, err = fmt.Sscan(words[1], &p.Seed)
		case len(words) == 2 && words[0] == "workout":
			p.Workout = words[1]
		case len(words) == 2 && words[0] == "with":
			p.Features = append(p.Features, Feature(words[1]))
		case len(words) == 2 && words[0] == "stall":
			p.Stalls = append(p.Stalls, 0)
			_, err = fmt.Sscan(words[1], &p.Stalls[len(p.Stalls)-1])
		default:
			err = p.parseStep(line)
		}
		if err != nil {
			return nil, fmt.Errorf(`line %d is not like "seed 7", "with trash" or "a1 2ms write 0 1 2 3 4": %w`, i+1, err)
		}
	}
	return p, nil
}

func (p *Plan) parseStep(line string) (err error) {
	var s Step
	var caller, pause string
	a := &s.Args
	if _, err := fmt.Sscan(line, &caller, &pause, &s.Kind, &a[0], &a[1], &a[2], &a[3], &a[4]); err != nil {
		return err
	}
	if least := slices.Min(a[:]); least < 0 {
		return fmt.Errorf("%d is negative", least)
	}
	for CallerName(s.Caller) != caller {
		if s.Caller++; s.Caller == Callers {
			return fmt.Errorf("there is no caller %q", caller)
		}
	}
	s.Pause, err = time.ParseDuration(pause)
	p.Steps = append(p.Steps, s)
	return err
}
