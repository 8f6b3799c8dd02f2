package plan

import (
	"math/rand/v2"
	"slices"
)

// Workout is a kind of run that drives one part of the product hard; see ../workout/DESIGN.md.
type Workout struct {
	Name   string
	IsReal bool // it needs Badger or gRPC, and runs in real time
	Fixed  int  // how many of its seeds "make test-slow" runs
	share  int  // of the workouts' seeds
	steps  int  // on average
}

// Workouts lists all workouts.
var Workouts = []Workout{
	{Name: "upkeep", Fixed: 25, share: 6, steps: 40},
	{Name: "witness", Fixed: 15, share: 2, steps: 25},
	{Name: "blobs", Fixed: 100, share: 4, steps: 250},
	{Name: "commands", Fixed: 5, share: 1, steps: 250},
	{Name: "leases", Fixed: 20, share: 1, steps: 8000},
	{Name: "locks", Fixed: 80, share: 3, steps: 400},
	{Name: "data", Fixed: 25, share: 3, steps: 200},
	{Name: "names", Fixed: 10, share: 1, steps: 300},
	{Name: "losses", Fixed: 15, share: 2, steps: 120},
	{Name: "accepted", Fixed: 60, share: 4, steps: 120},
	{Name: "writers", Fixed: 15, share: 1, steps: 150},
	{Name: "rights", Fixed: 25, share: 3, steps: 250},
	{Name: "badger", IsReal: true, Fixed: 5, share: 1, steps: 150},
	{Name: "network", IsReal: true, Fixed: 10, share: 1, steps: 40},
	{Name: "catalog", IsReal: true, Fixed: 5, share: 1, steps: 60},
}

// WorkoutSeeds is the first seed of a workout. All smaller seeds run the whole system.
const WorkoutSeeds = 1_000_000_000_000_000

// WorkoutStep is the kind of all steps of a workout. The first number of a step seeds its choices.
const WorkoutStep = "step"

// DrawWorkout returns the plan of a seed from WorkoutSeeds on. The workouts take turns by their shares.
func DrawWorkout(seed uint64) *Plan {
	var rota []Workout
	for _, workout := range Workouts {
		rota = append(rota, slices.Repeat([]Workout{workout}, workout.share)...)
	}
	d, workout := rand.New(rand.NewPCG(seed, 0)), rota[seed%uint64(len(rota))]
	p := &Plan{Seed: seed, Workout: workout.Name, Steps: make([]Step, workout.steps/2+d.IntN(workout.steps))}
	for i := range p.Steps {
		p.Steps[i] = Step{Kind: WorkoutStep, Args: Args{d.IntN(1 << 30)}}
	}
	if d.IntN(2) == 0 && !workout.IsReal {
		p.Features = []Feature{Stalls}
	}
	return p
}

// FindWorkout returns the zero value for an unknown name.
func FindWorkout(name string) Workout {
	if i := slices.IndexFunc(Workouts, func(d Workout) bool { return d.Name == name }); i >= 0 {
		return Workouts[i]
	}
	return Workout{}
}
