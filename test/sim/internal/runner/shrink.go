package runner

import (
	"context"
	"slices"

	"dfs/test/sim/internal/plan"
)

// shrinker has the smallest plan so far that fails a check.
type shrinker struct {
	worker *Worker
	check  string
	best   plan.Plan
	seeds  int // with how many seeds each candidate is tried
}

// seedsMax bounds shrinker.seeds.
const seedsMax = 27

// Shrink removes steps and features from a plan for as long as the same check fails, or until ctx ends.
// A removal shifts the timing of a race, so later rounds try each candidate with more seeds.
func (p *Program) Shrink(ctx context.Context, failing *plan.Plan, check string) *plan.Plan {
	s := shrinker{worker: p.Worker(), check: check, best: *failing, seeds: 1}
	defer s.worker.Close()
	for s.seeds <= seedsMax && ctx.Err() == nil {
		before := len(s.best.Steps) + len(s.best.Features)
		if s.round(ctx); len(s.best.Steps)+len(s.best.Features) == before {
			s.seeds *= 3
		}
	}
	return &s.best
}

func (s *shrinker) round(ctx context.Context) {
	for caller := range plan.Callers {
		s.removeLast(ctx, func(step plan.Step) bool { return step.Caller == caller })
	}
	for _, f := range s.best.Features {
		p := s.best
		p.Features = slices.DeleteFunc(slices.Clone(p.Features), func(other plan.Feature) bool { return other == f })
		s.try(ctx, p)
	}
	tried := map[string]bool{}
	for _, step := range s.best.Steps {
		if !tried[step.Kind] {
			tried[step.Kind] = true
			s.remove(ctx, func(_ int, other plan.Step) bool { return other.Kind == step.Kind })
		}
	}
	for size := len(s.best.Steps) / 2; size > len(s.best.Steps)/40; size /= 2 {
		for end := len(s.best.Steps); end > 0; end -= size {
			s.remove(ctx, func(i int, _ plan.Step) bool { return end-size <= i && i < end })
		}
	}
}

// removeLast finds by bisection how many of some steps can go from the end. That shifts no timing.
func (s *shrinker) removeLast(ctx context.Context, among func(plan.Step) bool) {
	for low, high := 0, len(s.best.Steps); low < high; {
		from := (low + high) / 2
		if s.remove(ctx, func(i int, step plan.Step) bool { return i >= from && among(step) }) {
			high = from
		} else {
			low = from + 1
		}
	}
}

// remove reports whether the plan fails without some steps.
func (s *shrinker) remove(ctx context.Context, goes func(int, plan.Step) bool) bool {
	p := s.best
	p.Steps = nil
	for i, step := range s.best.Steps {
		if !goes(i, step) {
			p.Steps = append(p.Steps, step)
		}
	}
	return len(p.Steps) == len(s.best.Steps) || s.try(ctx, p)
}

func (s *shrinker) try(ctx context.Context, p plan.Plan) bool {
	for i := 0; i < s.seeds && ctx.Err() == nil; i++ {
		if result := s.worker.Run(plan.Request{Plan: &p}); result.Check() == s.check {
			s.best = p
			return true
		}
		p.Seed++
	}
	return false
}
