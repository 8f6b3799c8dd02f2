package runner

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/world"
)

// Summary adds up many runs.
type Summary struct {
	Seeds, Calls int // without the workouts
	Workouts     int
	CPU          time.Duration
	Reached      map[string]int
	Runs         map[string]int    // how many have reached each key of Reached
	Failures     map[uint64]string // by seed
}

// These select the seeds of a search, as the name of a feature or of a workout does.
const (
	WholeSystem = "whole-system"
	AllWorkouts = "workouts"
)

// seedsFrom returns a source of the seeds that with selects, or of all if it is empty. A workout follows
// each run of the whole system.
func seedsFrom(first uint64, with string) (next func() uint64) {
	count := uint64(0)
	return func() uint64 {
		for {
			seed := first%plan.WorkoutSeeds + count/2 + count%2*plan.WorkoutSeeds
			if count++; isSelected(seed, with) {
				return seed
			}
		}
	}
}

func isSelected(seed uint64, with string) bool {
	switch isWorkout := seed >= plan.WorkoutSeeds; {
	case with == "":
		return true
	case with == WholeSystem:
		return !isWorkout
	case with == AllWorkouts:
		return isWorkout
	case plan.FindWorkout(with).Name != "":
		return isWorkout && plan.DrawWorkout(seed).Workout == with
	default:
		return !isWorkout && world.Draw(seed).Has(plan.Feature(with))
	}
}

// SelectsWorkouts reports whether a search runs nothing but workouts, and so counts no operations.
func SelectsWorkouts(with string) bool {
	return with == AllWorkouts || plan.FindWorkout(with).Name != ""
}

// Search runs the seeds from first on that with selects, on all processors, for as long as more returns true.
func (p *Program) Search(first uint64, with string, more func(*Summary) bool) *Summary {
	next := seedsFrom(first, with)
	s := &Summary{Reached: map[string]int{}, Runs: map[string]int{}, Failures: map[uint64]string{}}
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			w := p.Worker()
			mu.Lock()
			defer mu.Unlock()
			for more(s) {
				seed := next()
				if seed < plan.WorkoutSeeds {
					s.Seeds++
				} else {
					s.Workouts++
				}
				mu.Unlock()
				result := w.Run(plan.Request{Seed: seed})
				mu.Lock()
				s.add(seed, &result)
			}
			w.Close()
			s.CPU += w.CPU
		})
	}
	workers.Wait()
	return s
}

func (s *Summary) add(seed uint64, r *plan.Result) {
	s.Calls += r.Calls
	for what, count := range r.Reached {
		s.Reached[what] += count
		s.Runs[what]++
	}
	if r.Failure != "" {
		s.Failures[seed] = r.Failure
	}
}

// Unreached lists the calls, features, faults and routes that too few runs have reached.
func (s *Summary) Unreached() (list []string) {
	for _, what := range world.Expected() {
		if want := world.RunsMin(what, s.Seeds); s.Runs[what] < want {
			list = append(list, fmt.Sprintf("%s (%d runs, want %d)", what, s.Runs[what], want))
		}
	}
	return list
}

// Excuses returns a table of how often a fault has explained an error or switched off a check.
func (s *Summary) Excuses() string {
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(s.Runs)) {
		if strings.HasPrefix(what, world.Excused) {
			fmt.Fprintf(&b, "%10d %s: in %.1f %% of the runs, for %.3f %% of the calls\n", s.Reached[what], what,
				100*float64(s.Runs[what])/float64(s.Seeds), 100*float64(s.Reached[what])/float64(s.Calls))
		}
	}
	return b.String()
}

func (s *Summary) String() string {
	return fmt.Sprintf("%d seeds and %d workouts, %d failed; %d operations, %.0f a second on one core",
		s.Seeds, s.Workouts, len(s.Failures), s.Calls,
		float64(s.Calls)/s.CPU.Seconds())
}
