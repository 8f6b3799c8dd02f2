package main

// healthFaults make the judgement of health untrue, and harm no copy. The simulation finds them only because it
// compares that judgement with the disks.
var healthFaults = []fault{
	{"health: a node still vouches for its copies after a disk has failed", fixedSeeds, []edit{
		{"cmd/internal/diagnosis/safety.go", "case n.Status.Upkeep.Whole == 0:", "case false:"},
	}},
	{"health: nodes that stop together rely on each other's copies", fixedSeeds, []edit{
		{"cmd/internal/diagnosis/safety.go", "slices.Concat(losing, ", "slices.Concat(losing[:0], "},
	}},
	{"health: copies count as missing after they were restored", fixedSeeds, []edit{
		{"blob/replica/keeper.go", "max(all.Missing, ", "max(all.Missing, all.Healed, "},
	}},
}
