// Command sim runs the product's mounts, leader and state machine in one process and in fake time,
// under calls and faults that a seed chooses. "make sim" runs it, and DESIGN.md explains it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/runner"
	"dfs/test/sim/internal/world"
)

var (
	seed     = flag.Uint64("seed", 0, "run only this seed")
	planFile = flag.String("plan", "", "run only the plan in this `file`")
	first    = flag.Uint64("from", 0, "the first seed of a search; 0: a random one")
	with     = flag.String("with", "", "search only the seeds of this `feature` or workout; also: workouts, whole-system")
	ops      = flag.Int("ops", longRun, "end a search after so many operations")
	limit    = flag.Duration("time", 0, "end a search after this time instead")
	failures = flag.Int("failures", 1, "end a search after so many failures")
	shrink   = flag.Duration("shrink", 30*time.Second, "how long to shrink a failure")
	out      = flag.String("out", "bin/sim", "the `directory` for plans and transcripts")
	overlay  = flag.String("overlay", "", "change the product by this `file`, as go build -overlay does")
)

// longRun is after how many operations a search must have reached everything.
const longRun = 1_000_000

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if flag.NArg() > 0 {
		return fmt.Errorf("%q is no flag; -help lists them", flag.Arg(0))
	}
	if runner.SelectsWorkouts(*with) {
		*limit = cmp.Or(*limit, time.Minute)
	} else if *with != "" && *with != runner.WholeSystem && !slices.Contains(world.Expected(), "feature "+*with) {
		return fmt.Errorf("there is no feature %q; test/sim/internal/world/draw.go lists them", *with)
	}
	dir, err := os.MkdirTemp("", "sim-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err := runner.Build(dir, *overlay)
	switch {
	case err != nil:
		return err
	case *planFile != "":
		p, err := readPlan(*planFile)
		if err != nil {
			return err
		}
		return explain(ctx, program, p)
	case *seed != 0:
		return explain(ctx, program, world.Draw(*seed))
	}
	return search(ctx, program)
}

func readPlan(path string) (*plan.Plan, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	p, err := plan.Parse(string(text))
	if err == nil {
		err = world.Validate(p)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

func search(ctx context.Context, program *runner.Program) error {
	if *first == 0 {
		*first = 1 + rand.Uint64N(1e12)
	}
	fmt.Println("running the seeds from", *first)
	began := time.Now()
	var failed []uint64
	s := program.Search(*first, *with, func(s *runner.Summary) bool {
		for seed, failure := range s.Failures {
			if ctx.Err() == nil && !slices.Contains(failed, seed) {
				failed = append(failed, seed)
				fmt.Printf("--- FAIL: make sim SEED=%d: %s\n", seed, failure)
			}
		}
		return ctx.Err() == nil && len(s.Failures) < *failures && (*limit == 0 && s.Calls < *ops || time.Since(began) < *limit)
	})
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted after %d operations", s.Calls)
	}
	if len(failed) == 0 && s.Seeds > 0 {
		for _, what := range world.Expected() {
			fmt.Printf("%10d %s, in %d runs\n", s.Reached[what], what, s.Runs[what])
		}
		fmt.Print(s.Excuses())
	}
	fmt.Printf("%v; searched for %v\n", s, time.Since(began).Round(100*time.Millisecond))
	if len(failed) > 0 {
		return explain(ctx, program, world.Draw(failed[0]))
	}
	if missed := s.Unreached(); s.Calls >= longRun && *with == "" && len(missed) > 0 {
		return fmt.Errorf("reached too seldom: %s", strings.Join(missed, ", "))
	}
	return nil
}

// explain runs a plan, shrinks it if it fails, and writes it with its transcript.
func explain(ctx context.Context, program *runner.Program, p *plan.Plan) error {
	name := filepath.Join(*out, fmt.Sprint(p.Seed))
	result, transcript := program.Trace(p)
	if result.Failure != "" && *shrink > 0 {
		fmt.Printf("shrinking %d steps, for %v at most\n", len(p.Steps), *shrink)
		ctx, cancel := context.WithTimeout(ctx, *shrink)
		defer cancel()
		p = program.Shrink(ctx, p, result.Check())
		result, transcript = program.Trace(p)
	}
	if err := errors.Join(os.MkdirAll(*out, 0o755), os.WriteFile(name+".plan", []byte(p.String()), 0o644),
		os.WriteFile(name+".txt", []byte(transcript+result.Failure+"\n"), 0o644)); err != nil {
		return err
	}
	fmt.Printf("%s.plan has the %d steps, and %s.txt the transcript\n", name, len(p.Steps), name)
	if result.Failure != "" {
		return errors.New(result.Failure)
	}
	fmt.Println("all checks have passed")
	return nil
}
