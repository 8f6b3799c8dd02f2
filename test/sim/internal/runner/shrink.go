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
}

// Shrink removes steps, stalls and features from a plan for as long as the same check fails, or until ctx
// ends. It works on the timed form of the plan, so that a removal leaves later races as they are.
func (p *Program) Shrink(ctx context.Context, failing *plan.Plan, check string) *plan.Plan {
	s := shrinker{worker: p.Worker(), check: check, best: *failing}
	defer s.worker.Close()
	if timed := s.worker.Run(plan.Request{Plan: failing}).Timed; timed != nil { // a panic leaves none
		s.try(ctx, *timed)
	}
	for before := 0; before != s.size(); {
		before = s.size()
		s.round(ctx)
	}
	return &s.best
}

func (s *shrinker) size() int { return len(s.best.Steps) + len(s.best.Stalls) + len(s.best.Features) }

func (s *shrinker) round(ctx context.Context) {
	tried := map[string]bool{}
	for _, step := range s.best.Steps {
		if p := s.best; !tried[step.Kind] {
			tried[step.Kind] = true
			p.Steps = slices.DeleteFunc(slices.Clone(p.Steps), func(other plan.Step) bool { return other.Kind == step.Kind })
			s.try(ctx, p)
		}
	}
	thin(ctx, s, func(p *plan.Plan) *[]plan.Step { return &p.Steps })
	thin(ctx, s, func(p *plan.Plan) *[]plan.Stall { return &p.Stalls })
	thin(ctx, s, func(p *plan.Plan) *[]plan.Feature { return &p.Features })
}

// thin tries to remove ever smaller parts from one list of the plan, the last part first.
func thin[T plan.Step | plan.Stall | plan.Feature](ctx context.Context, s *shrinker, list func(*plan.Plan) *[]T) {
	for size := len(*list(&s.best)); size > 0; size /= 2 {
		for end := len(*list(&s.best)); end > 0; end -= size {
			p := s.best
			*list(&p) = slices.Delete(slices.Clone(*list(&p)), max(0, end-size), end)
			s.try(ctx, p)
		}
	}
}

func (s *shrinker) try(ctx context.Context, p plan.Plan) {
	if ctx.Err() != nil {
		return
	}
	if result := s.worker.Run(plan.Request{Plan: &p}); result.Check() == s.check {
		s.best = p
	}
}
