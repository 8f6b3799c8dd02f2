package runner

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/world"
)

// Summary adds up many runs.
type Summary struct {
	Seeds, Calls int
	CPU          time.Duration
	Reached      map[string]int
	Failures     map[uint64]string // by seed
}

// Search runs the seeds from first on, on all processors, for as long as more returns true. Unless with
// is empty, it runs only the seeds that have this feature.
func (p *Program) Search(first uint64, with plan.Feature, more func(*Summary) bool) *Summary {
	s := &Summary{Reached: map[string]int{}, Failures: map[uint64]string{}}
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			w := p.Worker()
			mu.Lock()
			defer mu.Unlock()
			for more(s) {
				for with != "" && !world.Draw(first).Has(with) {
					first++
				}
				seed := first
				first++
				s.Seeds++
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
	}
	if r.Failure != "" {
		s.Failures[seed] = r.Failure
	}
}

// Unreached lists the calls, features, faults and routes that no run has reached.
func (s *Summary) Unreached() (list []string) {
	for _, what := range world.Expected() {
		if s.Reached[what] == 0 {
			list = append(list, what)
		}
	}
	return list
}

func (s *Summary) String() string {
	return fmt.Sprintf("%d seeds, %d failed; %d operations, %.0f a second on one core", s.Seeds, len(s.Failures), s.Calls,
		float64(s.Calls)/s.CPU.Seconds())
}
