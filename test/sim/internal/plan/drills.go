package plan

import (
	"math/rand/v2"
	"slices"
)

// Drill is a kind of run that drives one part of the product hard; see ../drill/DESIGN.md.
type Drill struct {
	Name   string
	IsReal bool // it needs Badger or gRPC, and runs in real time
	Fixed  int  // how many of its seeds "make test-slow" runs
	share  int  // of the drills' seeds
	steps  int  // on average
}

// Drills lists all drills.
var Drills = []Drill{
	{Name: "upkeep", Fixed: 25, share: 6, steps: 40},
	{Name: "blobs", Fixed: 100, share: 4, steps: 250},
	{Name: "commands", Fixed: 5, share: 1, steps: 250},
	{Name: "leases", Fixed: 20, share: 1, steps: 8000},
	{Name: "locks", Fixed: 80, share: 3, steps: 400},
	{Name: "data", Fixed: 25, share: 3, steps: 200},
	{Name: "names", Fixed: 10, share: 1, steps: 300},
	{Name: "losses", Fixed: 15, share: 2, steps: 120},
	{Name: "rights", Fixed: 25, share: 3, steps: 250},
	{Name: "badger", IsReal: true, Fixed: 5, share: 1, steps: 150},
	{Name: "network", IsReal: true, Fixed: 10, share: 1, steps: 40},
	{Name: "catalog", IsReal: true, Fixed: 5, share: 1, steps: 60},
}

// DrillSeeds is the first seed of a drill. All smaller seeds run the whole system.
const DrillSeeds = 1_000_000_000_000_000

// DrillStep is the kind of all steps of a drill. The first number of a step seeds its choices.
const DrillStep = "step"

// DrawDrill returns the plan of a seed from DrillSeeds on. The drills take turns by their shares.
func DrawDrill(seed uint64) *Plan {
	var rota []Drill
	for _, drill := range Drills {
		rota = append(rota, slices.Repeat([]Drill{drill}, drill.share)...)
	}
	d, drill := rand.New(rand.NewPCG(seed, 0)), rota[seed%uint64(len(rota))]
	p := &Plan{Seed: seed, Drill: drill.Name, Steps: make([]Step, drill.steps/2+d.IntN(drill.steps))}
	for i := range p.Steps {
		p.Steps[i] = Step{Kind: DrillStep, Args: Args{d.IntN(1 << 30)}}
	}
	if d.IntN(2) == 0 && !drill.IsReal {
		p.Features = []Feature{Stalls}
	}
	return p
}

// FindDrill returns the zero value for an unknown name.
func FindDrill(name string) Drill {
	if i := slices.IndexFunc(Drills, func(d Drill) bool { return d.Name == name }); i >= 0 {
		return Drills[i]
	}
	return Drill{}
}
