package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/runner"
	"dfs/test/sim/internal/world"
	"dfs/test/tier"
)

func build(t *testing.T) *runner.Program {
	if planted := os.Getenv(knob.OverlayVariable); planted != "" {
		return must.Get(runner.BuildOnce(planted))
	}
	program, err := runner.Build(t.TempDir(), "")
	if errors.Is(err, runner.ErrNoToolchain) {
		t.Skip(err)
	}
	must.Succeed(t, err)
	return program
}

func TestSimulation_PassesItsFirstSeeds(t *testing.T) { runSeeds(t, build(t), 50) }

func TestSimulation(t *testing.T) {
	tier.Slow.Test(t)
	program := build(t)
	t.Run("FixedSeedsPassAndReachEverything", func(t *testing.T) { testFixedSeeds(t, program) })
	t.Run("OneSeedGivesTheSameSteps", func(t *testing.T) { testRepetition(t, program) })
	t.Run("PlansThatHaveFoundFaultsPass", func(t *testing.T) { testPlans(t, program) })
	for _, d := range plan.Workouts {
		t.Run("Workouts/"+d.Name, func(t *testing.T) { testWorkout(t, program, d) })
	}
}

func runSeeds(t *testing.T, program *runner.Program, seeds int) *runner.Summary {
	s := program.Search(1, runner.WholeSystem, func(s *runner.Summary) bool {
		return s.Seeds < seeds && (knob.Planted == "" || len(s.Failures) == 0)
	})
	t.Log(s)
	for seed, failure := range s.Failures {
		t.Errorf("make sim SEED=%d: %s", seed, failure)
	}
	return s
}

func testWorkout(t *testing.T, program *runner.Program, d plan.Workout) {
	s := program.Search(1, d.Name, func(s *runner.Summary) bool { return s.Workouts < d.Fixed && len(s.Failures) == 0 })
	for seed, failure := range s.Failures {
		t.Errorf("make sim SEED=%d: %s", seed, failure)
	}
}

func testFixedSeeds(t *testing.T, program *runner.Program) {
	s := runSeeds(t, program, 400)
	t.Log("\n" + s.Excuses())
	if missed := s.Unreached(); len(missed) > 0 {
		t.Errorf("reached too seldom: %q", missed)
	}
}

// The second run is as a contributor repeats a failure: in a new process, from text, with a transcript.
func testRepetition(t *testing.T, program *runner.Program) {
	w := program.Worker()
	defer w.Close()
	digests := map[uint64]bool{}
	var seeds []uint64
	for seed := uint64(1001); seed <= 1100; seed++ {
		seeds = append(seeds, seed)
		if workout := plan.DrawWorkout(plan.WorkoutSeeds + seed); seed <= 1030 && !plan.FindWorkout(workout.Workout).IsReal {
			seeds = append(seeds, workout.Seed)
		}
	}
	for _, seed := range seeds {
		p, err := plan.Parse(world.Draw(seed).String())
		if err != nil {
			t.Fatal(err)
		}
		first := w.Run(plan.Request{Seed: seed})
		if second, _ := program.Trace(p); first.Digest != second.Digest || digests[first.Digest] {
			t.Errorf("seed %d has the digests %x and %x; want the same one, and a new one", seed, first.Digest, second.Digest)
		}
		digests[first.Digest] = true
	}
}

// Changes of the product shift the timing, so each plan runs with many seeds.
func testPlans(t *testing.T, program *runner.Program) {
	w := program.Worker()
	defer w.Close()
	paths, _ := filepath.Glob("testdata/*.plan")
	if len(paths) == 0 {
		t.Fatal("testdata has no plans")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".plan"), func(t *testing.T) {
			const seeds = 20
			p, failed := must.Get(readPlan(path)), 0
			for end := p.Seed + seeds; p.Seed < end; p.Seed++ {
				if r := w.Run(plan.Request{Plan: p}); r.Failure != "" {
					failed++
					t.Logf("with seed %d: %s", p.Seed, r.Failure)
				}
			}
			if failed > 0 {
				t.Errorf("%d of %d seeds have failed", failed, seeds)
			}
		})
	}
}
