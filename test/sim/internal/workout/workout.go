// Package workout is the frame of the runs that drive one part of the product with many random steps,
// and compare each result with a plain model. A workout sets its subject up, adds its kinds of steps,
// and calls Repeat. See DESIGN.md.
package workout

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
)

// Run is one run of a workout.
type Run struct {
	*rand.Rand // seeded anew for each step, so that shrinking leaves the choices of other steps alone
	Env        *cluster.Env
	Ctx        context.Context // ends with the run
	Dir        string          // is empty at the start

	plan   *plan.Plan
	abort  func(plan.Result)
	source *rand.PCG
	urn    []kind
}

type kind struct {
	name string
	take func()
}

// Do carries out a plan. abort is called at the first failure, and must end the process.
func Do(workout func(*Run), p *plan.Plan, env *cluster.Env, dir string, abort func(plan.Result)) plan.Result {
	ctx, end := context.WithCancel(context.Background())
	defer end()
	source := rand.NewPCG(p.Seed, 2)
	r := &Run{Rand: rand.New(source), Env: env, Ctx: ctx, Dir: dir, plan: p, abort: abort, source: source}
	defer time.AfterFunc(3*time.Hour, func() { r.Failf("hang: the workout %s does not end", p.Workout) }).Stop()
	workout(r)
	return plan.Result{Digest: env.Digest}
}

// Add adds a kind of step. Each run draws its frequency around weight.
func (r *Run) Add(name string, weight int, take func()) {
	r.urn = append(r.urn, slices.Repeat([]kind{{name, take}}, 1+r.IntN(2*weight))...)
}

// MayAdd is Add in two thirds of the runs. Some states last only if a kind of step is missing.
func (r *Run) MayAdd(name string, weight int, take func()) {
	if !r.OneIn(3) {
		r.Add(name, weight, take)
	}
}

// Repeat takes the steps of the plan, and runs the checks after each.
func (r *Run) Repeat(checks ...func()) {
	for _, s := range r.plan.Steps {
		r.source.Seed(uint64(s.Args[0]), 3)
		k := Pick(r, r.urn...)
		r.Env.Digest += uint64(s.Args[0])
		r.Notef("STEP %s", k.name)
		k.take()
		for _, check := range checks {
			check()
		}
	}
}

// Pick returns one of some values.
func Pick[T any](r *Run, among ...T) T { return among[r.IntN(len(among))] }

// OneIn returns true for one of n calls, on average.
func (r *Run) OneIn(n int) bool { return r.IntN(n) == 0 }

// Bytes returns random bytes.
func (r *Run) Bytes(n int) []byte {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(r.Uint64()))
	data := make([]byte, n)
	_, _ = rand.NewChaCha8(seed).Read(data) // it never fails
	return data
}

// Pause sleeps for a random time.
func (r *Run) Pause(most time.Duration) { time.Sleep(cluster.Between(r.Rand, most/1000, most)) }

// Notef adds a line to the transcript.
func (r *Run) Notef(format string, args ...any) { r.Env.Notef("", format, args...) }

// Failf ends the run. The text begins with the name of a check and a colon.
func (r *Run) Failf(format string, args ...any) {
	r.abort(plan.Result{Failure: fmt.Sprintf(format, args...), Digest: r.Env.Digest})
}

// Must fails the run after an error.
func (r *Run) Must(check string, err error) {
	if err != nil {
		r.Failf("%s: %v", check, err)
	}
}
